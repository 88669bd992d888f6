/**
 * Tests the client with a protocol in which any member accepts writes. Such a protocol has no sessions, and
 * its versions are tags that order the writes, not positions in a log. `driver.ending(id)` is the type of an
 * operation's result, its error code and outcome, or `open` while it is pending.
 */
import { expect, test } from 'vitest'
import { NO_CALL } from '../../../client/core/events.ts'
import { CLIENT_TICK_MS, DEFAULT_CLIENT_LIMITS } from '../../../client/core/limits.ts'
import { asSeq } from '../../../protocol/ids.ts'
import { fakeChain, fakeMap } from '../../support/fake-server.ts'
import { Driver, identityOf, type Sent } from './driver.ts'

const MEMBERS = ['n1', 'n2', 'n3']
const map = { ...fakeMap([fakeChain({ chain: 'c0', servers: MEMBERS })]), writers: 'any' } as const
/** The version with which every write is answered. */
const TAG = asSeq(65_536)
/** The client asks a member that has failed for the map at this interval, to see whether it is back. */
const SUSPECT_MS = DEFAULT_CLIENT_LIMITS.suspectMs

function passTime(driver: Driver, ms: number): void {
  for (let passedMs = 0; passedMs < ms; passedMs += CLIENT_TICK_MS) driver.after(CLIENT_TICK_MS)
}

/** Answers the messages that were sent to living members, until none is left. Returns all writes. */
function serve(driver: Driver, alive = MEMBERS): Sent[] {
  const writes: Sent[] = []
  for (let sent = driver.take(); sent.length > 0; sent = driver.take())
    for (const { to, message } of sent) {
      const { call } = message
      if (message.type === 'write') writes.push({ to, message })
      if (!alive.includes(to)) continue
      if (message.type === 'map-request') driver.reply(to, { type: 'map-reply', call, map })
      const result = { type: 'written', version: TAG, number: null } as const
      if (message.type === 'write') driver.reply(to, { type: 'write-reply', call, result })
    }
  return writes
}

/** Makes a write every 100 ms for the time `forMs`, and returns the members that got one. */
function writeRepeatedly(driver: Driver, { forMs, alive = MEMBERS }: { forMs: number; alive?: string[] }) {
  const sent = Array.from({ length: forMs / 100 }, () => {
    driver.after(100)
    driver.put()
    return serve(driver, alive)
  })
  return [...new Set(sent.flat().map(({ to }) => to))].sort()
}

/** Returns a client that has made one write, which was answered with `TAG`. */
function connected(): Driver {
  const driver = Driver.knowing(map)
  writeRepeatedly(driver, { forMs: 100 })
  return driver
}

test('writes are spread over all members, without a session, and do not wait for each other', () => {
  const driver = connected()
  for (let i = 0; i < 3; i++) driver.put()
  const sent = driver.take()
  expect(sent.map(({ to }) => to).sort()).toEqual(MEMBERS)
  for (const write of sent) expect(identityOf(write), 'the write has no session').toBeNull()
})

test('a weak read does not demand the tag of an earlier write as a position in a log', () => {
  const driver = connected()
  driver.get({ consistency: { type: 'eventual' } })
  // `atLeast` is the lowest position that may answer the read, and 0 allows any.
  expect(driver.takeOne().message).toMatchObject({ options: { atLeast: 0 } })
})

test.each([
  ['a broken connection', (driver: Driver, { to }: Sent) => driver.down(to), 'CONNECTION_LOST'],
  ['an indefinite error', (driver: Driver, sent: Sent) => driver.fails(sent, 'TIMEOUT'), 'TIMEOUT'],
  ['silence', () => {}, 'TIMEOUT'],
])('a put is never repeated after %s, because it would get a second tag', (_, lose, code) => {
  const driver = connected()
  const timeoutMs = 3000
  const id = driver.put('k', timeoutMs)
  lose(driver, driver.takeOne())
  passTime(driver, timeoutMs)
  expect(serve(driver)).toEqual([])
  expect(driver.ending(id)).toBe(`${code} indefinite`)
})

test('a refused write goes to another member at once', () => {
  const driver = connected()
  const id = driver.put()
  const first = driver.takeOne()
  driver.fails(first, 'NOT_SERVING')
  const retries = serve(driver)
  expect(retries).toHaveLength(1)
  expect(retries[0]?.to).not.toBe(first.to)
  expect(driver.ending(id)).toBe('written')
})

test('a dead member gets no write until it has answered again', () => {
  const driver = connected()
  driver.down('n2')
  expect(writeRepeatedly(driver, { forMs: 4 * SUSPECT_MS, alive: ['n1', 'n3'] })).toEqual(['n1', 'n3'])
  // n2 is back, and answers the next request for the map.
  expect(writeRepeatedly(driver, { forMs: 1.5 * SUSPECT_MS })).toEqual(MEMBERS)
})

test('a silent member gets no further writes', () => {
  const driver = connected()
  const timeoutMs = 1000
  driver.put('k', timeoutMs)
  const { to: silent } = driver.takeOne()
  const others = MEMBERS.filter((name) => name !== silent)
  passTime(driver, 2 * CLIENT_TICK_MS) // after two ticks without an answer, a member counts as silent
  expect(writeRepeatedly(driver, { forMs: 4 * SUSPECT_MS, alive: others })).toEqual(others)
})

test('if no member has ever answered, a write is not sent, and fails as definite', () => {
  const driver = Driver.knowing(map)
  const timeoutMs = 1000
  const id = driver.put('k', timeoutMs)
  passTime(driver, timeoutMs)
  expect(serve(driver, []), 'no write was sent').toEqual([])
  expect(driver.ending(id)).toBe('TIMEOUT definite')
})

test.each(['head', 'tail'] as const)(
  'a read with the policy %s goes to another member if the first one is dead',
  (policy) => {
    const driver = connected()
    driver.get({ policy })
    const { to } = driver.takeOne()
    driver.down(to)
    const retries = driver.takeRequests()
    expect(retries).toHaveLength(1)
    expect(retries[0]?.to).not.toBe(to)
  },
)

test('a write that waits for the send window is not queued again when a member reconnects', () => {
  const driver = connected()
  driver.down('n3')
  driver.writeBytes = 2 * 1024 * 1024 // more than the initial send window
  driver.put('fills the window')
  driver.put('waits')
  const [session] = driver.state.sessions.values()
  expect(session?.queue).toHaveLength(1)
  // n3 is back, and the client tries its waiting requests again.
  driver.reply('n3', { type: 'map-reply', call: NO_CALL, map })
  expect(session?.queue).toHaveLength(1)
})
