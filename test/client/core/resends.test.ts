/**
 * `Driver.inSession` opens session 100 and uses request number 1, so a test's first write has number 2. An
 * attempt times out after 1,000 ms, so the tests look shortly before and after that time.
 */
import { describe, expect, test } from 'vitest'
import { CLIENT_TICK_MS } from '../../../client/core/limits.ts'
import { asSeq } from '../../../protocol/ids.ts'
import { fakeChain, fakeMap } from '../../support/fake-server.ts'
import { Driver, type Sent } from './driver.ts'

const map = fakeMap([fakeChain({ chain: 'c0', servers: ['n1', 'n2', 'n3'] })])

const requestNumberOf = ({ message }: Sent) =>
  message.type === 'write' ? message.identity?.requestNumber : undefined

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

/** Returns a client whose writes 2, 3 and 4 are in flight. */
function clientWithThreeWrites({ mayLoseMessages }: { mayLoseMessages: boolean }) {
  const driver = Driver.inSession(map, 100, { mayLoseMessages })
  for (const key of ['a', 'b', 'c']) driver.put(key)
  const sent = driver.take()
  expect(sent.map(requestNumberOf)).toEqual([2, 3, 4])
  return { driver, sent }
}

test('over TCP, a silent head is only asked for the map, and writes are repeated only when the connection breaks', () => {
  const { driver } = clientWithThreeWrites({ mayLoseMessages: false })
  for (let seconds = 0; seconds < 5; seconds++) {
    driver.after(1000)
    const toHead = driver.take().filter(({ to }) => to === 'n1')
    expect(new Set(toHead.map(({ message }) => message.type))).toEqual(new Set(['map-request']))
  }
  driver.down('n1')
  expect(sentWithin(driver, 100)).toEqual([2, 3, 4])
})

describe('where messages may be lost', () => {
  test('a write is not repeated while earlier ones are being answered', () => {
    const { driver, sent } = clientWithThreeWrites({ mayLoseMessages: true })
    for (const write of sent) {
      expect(sentWithin(driver, 900)).toEqual([])
      answer(driver, write)
    }
  })

  test('an unanswered write is repeated if a later write has been answered', () => {
    const { driver, sent } = clientWithThreeWrites({ mayLoseMessages: true })
    passTime(driver, 900)
    answer(driver, sent[1])
    expect(sentWithin(driver, 200)).toEqual([2])
  })

  test('without any answer one write is repeated, and the others when that repeat is answered', () => {
    const { driver } = clientWithThreeWrites({ mayLoseMessages: true })
    passTime(driver, 1200)
    const repeats = driver.takeRequests()
    expect(repeats.map(requestNumberOf)).toEqual([2])
    answer(driver, repeats[0])
    expect(sentWithin(driver, 100)).toEqual([3, 4])
  })
})

test('a read is repeated only when its server has stopped answering earlier ones', () => {
  const driver = Driver.knowing(map)
  for (let i = 0; i < 3; i++) driver.get({ policy: 'tail' })
  const [first, second] = driver.take() as [Sent, Sent]
  for (const sent of [first, second]) {
    expect(sentWithin(driver, 900)).toEqual([])
    driver.answerRead(sent)
  }
  expect(sentWithin(driver, 1100)).toHaveLength(1)
})

test.each([true, false])(
  'a queued write that is near its deadline fails, and a newer one is sent (sessions: %s)',
  (exactlyOnce) => {
    const driver = exactlyOnce
      ? Driver.inSession(map)
      : Driver.knowing(map, { exactlyOnce, mayLoseMessages: false })
    // Only two writes of this size may be in flight, so the third one waits in the client.
    driver.writeBytes = 600_000
    driver.put('a', 60_000)
    driver.put('b', 60_000)
    const late = driver.put('c')
    const sent = driver.take()
    expect(sent).toHaveLength(2)
    driver.nowMs += 8000 // the third write has used up most of its timeout of 10 s
    driver.put('d', 60_000)
    expect(driver.take()).toEqual([])
    answer(driver, sent[0])
    expect(driver.ending(late)).toBe('OVERLOADED definite')
    expect(driver.takeOne().message).toMatchObject({ command: { key: 'd' } })
  },
)
