/** Tests when the client resends a request that has had no answer. The head is n1. */
import { describe, expect, test } from 'vitest'
import { CLIENT_TICK_MS, DEFAULT_CLIENT_LIMITS } from '../../../client/core/limits.ts'
import { asSeq } from '../../../protocol/ids.ts'
import { fakeChain, fakeMap } from '../../support/fake-server.ts'
import { Driver, type Sent } from './driver.ts'

const map = fakeMap([fakeChain({ chain: 'c0', servers: ['n1', 'n2', 'n3'] })])

/** An attempt times out after `tryTimeoutMs`. The tests look one margin before or after that time. */
const { tryTimeoutMs } = DEFAULT_CLIENT_LIMITS
const MARGIN_MS = 100
const ALMOST_TIMEOUT_MS = tryTimeoutMs - MARGIN_MS

/** The request numbers of three writes. `Driver.inSession` has used number 1 for a write of its own. */
const [WRITE_A, WRITE_B, WRITE_C] = [2, 3, 4]

const requestNumberOf = ({ message }: Sent) =>
  message.type === 'write' ? message.identity?.requestNumber : undefined

/** Lets the head answer a write. */
function answer(driver: Driver, sent: Sent | undefined): void {
  const result = { type: 'written', version: asSeq(200), number: null } as const
  driver.reply('n1', { type: 'write-reply', call: sent?.message.call ?? 0, result })
}

function passTime(driver: Driver, ms: number): void {
  for (let passedMs = 0; passedMs < ms; passedMs += CLIENT_TICK_MS) driver.after(CLIENT_TICK_MS)
}

/** Lets time pass. Returns the number of each request that was sent meanwhile, or undefined for a read. */
function sentWithin(driver: Driver, ms: number) {
  passTime(driver, ms)
  return driver.takeRequests().map(requestNumberOf)
}

/** Returns a client whose writes of the keys a, b and c are in flight. */
function clientWithThreeWrites({ mayLoseMessages }: { mayLoseMessages: boolean }) {
  const sessionId = 100
  const driver = Driver.inSession(map, sessionId, { mayLoseMessages })
  for (const key of ['a', 'b', 'c']) driver.put(key)
  const sent = driver.take()
  expect(sent.map(requestNumberOf)).toEqual([WRITE_A, WRITE_B, WRITE_C])
  return { driver, sent }
}

test('over TCP, a silent head is asked for the map, and only a broken connection causes resends', () => {
  const { driver } = clientWithThreeWrites({ mayLoseMessages: false })
  for (let timeouts = 0; timeouts < 5; timeouts++) {
    driver.after(tryTimeoutMs)
    const toHead = driver.take().filter(({ to }) => to === 'n1')
    expect(new Set(toHead.map(({ message }) => message.type))).toEqual(new Set(['map-request']))
  }
  driver.down('n1')
  expect(sentWithin(driver, MARGIN_MS)).toEqual([WRITE_A, WRITE_B, WRITE_C])
})

describe('where messages may be lost', () => {
  test('a write is not resent while earlier ones are being answered', () => {
    const { driver, sent } = clientWithThreeWrites({ mayLoseMessages: true })
    for (const write of sent) {
      expect(sentWithin(driver, ALMOST_TIMEOUT_MS)).toEqual([])
      answer(driver, write)
    }
  })

  test('an unanswered write is resent if a later write has been answered', () => {
    const { driver, sent } = clientWithThreeWrites({ mayLoseMessages: true })
    passTime(driver, ALMOST_TIMEOUT_MS)
    const writeB = sent.find((write) => requestNumberOf(write) === WRITE_B)
    answer(driver, writeB)
    expect(sentWithin(driver, 2 * MARGIN_MS)).toEqual([WRITE_A])
  })

  test('without any answer one write is resent, and the others when that resend is answered', () => {
    const { driver } = clientWithThreeWrites({ mayLoseMessages: true })
    passTime(driver, tryTimeoutMs + 2 * MARGIN_MS)
    const resends = driver.takeRequests()
    expect(resends.map(requestNumberOf)).toEqual([WRITE_A])
    answer(driver, resends[0])
    expect(sentWithin(driver, MARGIN_MS)).toEqual([WRITE_B, WRITE_C])
  })
})

test('a read is resent only when its server has stopped answering earlier ones', () => {
  const driver = Driver.knowing(map)
  for (let i = 0; i < 3; i++) driver.get({ policy: 'tail' })
  const [first, second] = driver.take() as [Sent, Sent]
  for (const sent of [first, second]) {
    expect(sentWithin(driver, ALMOST_TIMEOUT_MS)).toEqual([])
    driver.answerRead(sent)
  }
  expect(sentWithin(driver, tryTimeoutMs + MARGIN_MS), 'the third read is resent').toHaveLength(1)
})

test.each([true, false])(
  'a queued write that is near its deadline fails, and a newer one is sent (sessions: %s)',
  (exactlyOnce) => {
    const driver = exactlyOnce
      ? Driver.inSession(map)
      : Driver.knowing(map, { exactlyOnce, mayLoseMessages: false })
    // Two writes of this size fill the send window of 1 MiB, so further writes wait in the client.
    driver.writeBytes = 600_000
    const timeoutMs = { short: 10_000, long: 60_000 }
    driver.put('a', timeoutMs.long)
    driver.put('b', timeoutMs.long)
    const late = driver.put('late', timeoutMs.short)
    const inFlight = driver.take()
    expect(inFlight).toHaveLength(2)
    driver.nowMs += 0.8 * timeoutMs.short
    driver.put('newer', timeoutMs.long)
    expect(driver.take()).toEqual([])

    // An answer makes room for one write. It has taken longer than the time that `late` has left.
    answer(driver, inFlight[0])
    expect(driver.errors.get(late)).toMatchObject({ code: 'OVERLOADED', outcome: 'definite' })
    expect(driver.takeOne().message).toMatchObject({ command: { key: 'newer' } })
  },
)
