/** Counts what a client sends to servers that cannot serve it, because many clients could overload them. */
import { describe, expect, test } from 'vitest'
import { NO_CALL } from '../../../client/core/events.ts'
import { CLIENT_TICK_MS, DEFAULT_CLIENT_LIMITS } from '../../../client/core/limits.ts'
import { asKey } from '../../../protocol/ids.ts'
import { fakeChain, fakeMap } from '../../support/fake-server.ts'
import { Driver, type Sent } from './driver.ts'

const mapOf = (epoch: number, ...servers: string[]) => fakeMap([fakeChain({ chain: 'c0', servers, epoch })])
const map = mapOf(1, 'n1', 'n2', 'n3')
const SESSION_ID = 100
/** After an outage of this length, the pauses between attempts have reached their maximum. */
const LONG_OUTAGE_SECONDS = 30
const LONG_OUTAGE_MS = LONG_OUTAGE_SECONDS * 1000

/** Returns a client over TCP whose random jitter is always the average. */
const newClient = () => Driver.inSession(map, SESSION_ID, { mayLoseMessages: false, draw: () => 0.5 })

/** How the servers react to a message. */
type Reaction = (driver: Driver, sent: Sent) => void
const silent: Reaction = () => {}
/** The servers refuse each read and write, but answer a request for the map. */
const refusing: Reaction = (driver, sent) => {
  if (sent.message.type !== 'map-request') driver.fails(sent, 'NOT_SERVING', map)
  else driver.reply(sent.to, { type: 'map-reply', call: sent.message.call, map })
}

/** Lets time pass, and returns what the client has sent. */
function passTime(driver: Driver, ms: number, react: Reaction): Sent[] {
  const all: Sent[] = []
  for (let passedMs = 0; passedMs < ms; passedMs += CLIENT_TICK_MS) {
    driver.after(CLIENT_TICK_MS)
    for (const sent of driver.take()) {
      all.push(sent)
      react(driver, sent)
    }
  }
  return all
}

/** Calls `method` once in each second of a long outage, and returns what the client has sent. */
function callDuringOutage(driver: Driver, method: 'get' | 'put', react: Reaction): Sent[] {
  return Array.from({ length: LONG_OUTAGE_SECONDS }).flatMap((_, second) => {
    if (method === 'get') driver.get()
    else driver.put(`key-${second}`)
    return passTime(driver, 1000, react)
  })
}

describe('in a long outage', () => {
  test.each([
    { method: 'get', name: 'refusing', react: refusing, messagesMax: 4 },
    { method: 'put', name: 'refusing', react: refusing, messagesMax: 4 },
    { method: 'get', name: 'silent', react: silent, messagesMax: 2 },
    { method: 'put', name: 'silent', react: silent, messagesMax: 2 },
  ] as const)(
    'a $method sends fewer than $messagesMax messages on average to $name servers',
    ({ method, react, messagesMax }) => {
      const driver = newClient()
      callDuringOutage(driver, method, react) // the pauses grow to their maximum
      const sent = callDuringOutage(driver, method, react)
      expect(sent).not.toEqual([])
      expect(sent.length / LONG_OUTAGE_SECONDS).toBeLessThan(messagesMax)
    },
  )

  test('reads try each replica in turn, although they prefer the head', () => {
    const driver = newClient()
    callDuringOutage(driver, 'get', refusing)
    for (let i = 0; i < 3; i++) driver.get({ policy: 'head' })
    expect(new Set(driver.takeRequests().map(({ to }) => to))).toEqual(new Set(['n1', 'n2', 'n3']))
  })

  test('the first success ends the pauses of all waiting requests', () => {
    const driver = newClient()
    callDuringOutage(driver, 'get', refusing)
    expect(driver.state.outstandingCount).toBeGreaterThan(0)
    // A new read succeeds. Within one tick, all older reads are sent again, and are answered.
    driver.get()
    driver.answerRead(driver.takeOne())
    passTime(driver, CLIENT_TICK_MS, (_, sent) => driver.answerRead(sent))
    expect(driver.state.outstandingCount).toBe(0)
  })

  test('a new head that is not ready yet costs only the shortest pause', () => {
    const driver = newClient()
    const timeoutMs = 2 * LONG_OUTAGE_MS
    driver.put('k', timeoutMs)
    passTime(driver, LONG_OUTAGE_MS, refusing)
    // The client learns that n2 is the head in epoch 2, and sends the write there before n2 knows it.
    driver.reply('n3', { type: 'map-reply', call: NO_CALL, map: mapOf(2, 'n2', 'n3') })
    driver.fails(driver.takeOne(), 'NOT_HEAD')
    driver.after(DEFAULT_CLIENT_LIMITS.backoffFirstMs)
    expect(driver.takeRequests()).toMatchObject([{ to: 'n2' }])
  })
})

test('a scan that is refused for a long time does not change where other reads go', () => {
  const driver = newClient()
  driver.get({
    command: { type: 'scan', prefix: asKey(''), after: null, limit: 100 },
    timeoutMs: 2 * LONG_OUTAGE_MS,
  })
  // The servers refuse the scan as overloaded, and answer requests for the map.
  passTime(driver, LONG_OUTAGE_MS, (_, sent) =>
    sent.message.type === 'read' ? driver.fails(sent, 'OVERLOADED') : refusing(driver, sent),
  )
  for (let i = 0; i < 3; i++) driver.get({ policy: 'head' })
  expect(driver.takeRequests().map(({ to }) => to)).toEqual(['n1', 'n1', 'n1'])
})

test('a write that is as slow as the previous one causes no request for the map', () => {
  const latencyMs = 2000
  const driver = newClient()
  driver.put()
  driver.nowMs += latencyMs
  const version = 200
  driver.written(version)
  driver.put()
  expect(passTime(driver, latencyMs, silent).map(({ message }) => message.type)).toEqual(['write'])
})

test('after a late reply with the map, the client asks no further server or seed address', () => {
  const { mapAgeMaxMs, tryTimeoutMs } = DEFAULT_CLIENT_LIMITS
  const driver = newClient()
  // The idle client asks for a new map at its next slow tick, which comes once a second.
  driver.nowMs += mapAgeMaxMs
  driver.step({ type: 'slow-tick' })
  const first = driver.takeOne()
  // The first request for the map times out, so the client asks a second server.
  expect(passTime(driver, tryTimeoutMs, silent)).toHaveLength(1)
  // The first server answers after all.
  driver.reply(first.to, { type: 'map-reply', call: first.message.call, map })
  expect(passTime(driver, mapAgeMaxMs, silent)).toEqual([])
})
