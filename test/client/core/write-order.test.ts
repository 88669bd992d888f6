/**
 * `n1 put 100/4 after 2` is a put sent to n1, as request 4 of session 100, which must be applied after
 * request 2. `Driver.inSession` opens session 100 and uses request number 1, so a test's first write has
 * number 2. `put2` is the attempt of a put with request number 2. `driver.put()` writes the key `k`.
 *
 * A lane is a sequence of writes that keep their order. By default, each slot is a lane. A `settle` asks a
 * chain for the outcome of an earlier attempt.
 */

import { describe, expect, test } from 'vitest'
import { DEFAULT_CLIENT_LIMITS } from '../../../client/core/limits.ts'
import type { WriteResult } from '../../../protocol/commands.ts'
import { asKey } from '../../../protocol/ids.ts'
import { SLOT_COUNT } from '../../../protocol/slots.ts'
import { fakeChain, fakeMap } from '../../support/fake-server.ts'
import { Driver, type Sent } from './driver.ts'

const map = fakeMap([fakeChain({ chain: 'c0', servers: ['n1', 'n2'] })])
/** Returns a map in which `owner` has all slots. The chain c0 is at n1, and c1 is at n2. */
const mapWith = (owner: 'c0' | 'c1', epoch: number) =>
  fakeMap(
    [
      fakeChain({ chain: 'c0', servers: ['n1'], epoch }),
      fakeChain({ chain: 'c1', servers: ['n2'], epoch }),
    ].map((config) => (config.chain === owner ? config : { ...config, slots: [] })),
  )
const TIMEOUT_MS = 10_000
const { backoffFirstMs, tryTimeoutMs } = DEFAULT_CLIENT_LIMITS
const SESSION_ID = 100
/** The answer to a `settle` if the earlier attempt was not applied, and never will be. */
const NEVER_APPLIED = { type: 'refused', code: 'WRONG_CHAIN', message: 'never' } as const

/** Describes a sent write: its server, command, session and number, and the write that must precede it. */
function textOf({ to, message }: Sent): string {
  if (message.type !== 'write') return message.type
  const { command, identity } = message
  const sessionAndNumber = identity === null ? '' : ` ${identity.session}/${identity.requestNumber}`
  const after = identity?.after === undefined ? '' : ` after ${identity.after}`
  return `${to} ${command.type}${sessionAndNumber}${after}`
}

/** Takes the sent requests, compares them with the expected texts, and returns them. */
function expectSent(driver: Driver, ...texts: string[]): [Sent, Sent, Sent] {
  const all = driver.takeRequests()
  expect(all.map(textOf)).toEqual(texts)
  return all as [Sent, Sent, Sent]
}

function answer(driver: Driver, { to, message }: Sent, result: WriteResult): void {
  driver.reply(to, { type: 'write-reply', call: message.call, result })
}

/** Answers the only sent message, a write whose version does not matter, and returns that message. */
const acknowledge = (driver: Driver): Sent => driver.written(200)

/** Answers the only sent message, which must ask `server` to open a session. */
function openSession(driver: Driver, server: string, { id }: { id: number }): void {
  expect(textOf(driver.written(id))).toBe(`${server} open-session`)
}

describe('WriteOrder: the client names the writes that a write follows', () => {
  test('writes to one slot are sent at once, and each names the unfinished one before it', () => {
    const driver = Driver.inSession(map)
    // All keys with the tag `{a}` share a slot. The key `b` has another one. The transaction writes to both.
    for (const key of ['{a}1', 'b', '{a}2']) driver.put(key)
    const writes = ['{a}3', '{a}4', 'b'].map((key) => ({ type: 'delete', key: asKey(key) }) as const)
    driver.write({ type: 'transaction', compares: [], reads: [], writes })
    driver.put('b')
    expectSent(
      driver,
      'n1 put 100/2',
      'n1 put 100/3',
      'n1 put 100/4 after 2',
      'n1 transaction 100/5 after 4,3',
      'n1 put 100/6 after 5',
    )
  })

  test('a lane that the caller names orders writes to different keys, and waits for no other lane', () => {
    const driver = Driver.inSession(map)
    const remove = (key: string) => ({ type: 'delete', key: asKey(key), condition: null }) as const
    // The numbers below `SLOT_COUNT` are the lanes of the slots.
    const [lane, otherLane] = [SLOT_COUNT, SLOT_COUNT + 1]
    driver.write(remove('a'), TIMEOUT_MS, [lane])
    driver.write(remove('a'), TIMEOUT_MS, [otherLane])
    driver.write(remove('b'), TIMEOUT_MS, [lane])
    expectSent(driver, 'n1 delete 100/2', 'n1 delete 100/3', 'n1 delete 100/4 after 2')
  })

  test('while a write backs off, later writes to its slot wait and are sent with it; others go on', () => {
    const driver = Driver.inSession(map)
    driver.put()
    driver.put()
    const [put2, put3] = expectSent(driver, 'n1 put 100/2', 'n1 put 100/3 after 2')
    driver.fails(put2, 'OVERLOADED')
    driver.fails(put3, 'OUT_OF_ORDER')
    driver.put()
    driver.put('other')
    expectSent(driver, 'n1 put 100/5')
    driver.after(backoffFirstMs)
    expectSent(driver, 'n1 put 100/2', 'n1 put 100/3 after 2', 'n1 put 100/4 after 3')
  })

  test('a write that is refused as OUT_OF_ORDER is resent at once if the earlier write was resent', () => {
    const driver = Driver.inSession(map)
    driver.put()
    driver.put()
    const [put2, put3] = driver.take() as [Sent, Sent]
    driver.fails(put2, 'OVERLOADED')
    driver.after(backoffFirstMs)
    driver.fails(put3, 'OUT_OF_ORDER')
    expectSent(driver, 'n1 put 100/2', 'n1 put 100/3 after 2')
  })

  test('if a write in the middle fails for good, the next one follows the one before it', () => {
    const driver = Driver.inSession(map)
    for (let i = 0; i < 3; i++) driver.put()
    const [put2, put3, put4] = driver.take() as [Sent, Sent, Sent]
    driver.fails(put2, 'OVERLOADED')
    driver.fails(put3, 'TOO_LARGE')
    driver.fails(put4, 'OUT_OF_ORDER')
    driver.after(backoffFirstMs)
    expectSent(driver, 'n1 put 100/2', 'n1 put 100/4 after 2')
  })

  test('a write that has only waited for an earlier one ends as definite', () => {
    const driver = Driver.inSession(map)
    driver.put()
    const timeoutMs = 500
    const id = driver.put('k', timeoutMs)
    const [, put3] = driver.take() as [Sent, Sent] // the put with number 2 is never answered
    driver.fails(put3, 'OUT_OF_ORDER')
    driver.after(timeoutMs)
    expect(driver.ending(id)).toBe('TIMEOUT definite')
    expect(driver.errors.get(id)?.message).toContain('an earlier write has not ended in 500 ms')
  })

  test('a new session numbers the writes in their order, even if the later one is refused first', () => {
    const driver = Driver.inSession(map)
    driver.put()
    driver.write({ type: 'delete', key: asKey('k'), condition: null })
    const [put2, delete3] = driver.take() as [Sent, Sent]
    driver.fails(delete3, 'SESSION_EXPIRED')
    driver.fails(put2, 'SESSION_EXPIRED')
    openSession(driver, 'n1', { id: 200 })
    expectSent(driver, 'n1 put 200/1', 'n1 delete 200/2 after 1')
  })

  test('an unanswered write that blocks the session window is settled, and takes a new number', () => {
    const driver = Driver.inSession(map, SESSION_ID, { limits: { sessionWindowMax: 4 } })
    // Write 2 gets no answer. Writes 3 to 5 fill the window of four numbers, so the delete must wait.
    driver.put()
    driver.take()
    for (let i = 0; i < 3; i++) {
      driver.put('other')
      acknowledge(driver)
    }
    driver.write({ type: 'delete', key: asKey('other'), condition: null })
    driver.after(tryTimeoutMs)
    driver.after(backoffFirstMs)
    const [settle] = expectSent(driver, 'n1 settle 100/2')
    answer(driver, settle, NEVER_APPLIED)
    expectSent(driver, 'n1 delete 100/6', 'n1 put 100/7')
  })

  test('if a write gives up its request number, the refused write after it takes a new number, too', () => {
    const driver = Driver.inSession(map, SESSION_ID, { limits: { sessionWindowMax: 4 } })
    driver.put()
    driver.put()
    const [put2, put3] = expectSent(driver, 'n1 put 100/2', 'n1 put 100/3 after 2')
    // Two writes to another key take the numbers 4 and 5. The window is now full, so a third one must wait.
    for (let i = 0; i < 2; i++) {
      driver.put('other')
      acknowledge(driver)
    }
    driver.put('other')
    // Write 2 blocks the window, so it gives up its number. That makes room for the waiting write.
    driver.fails(put2, 'OVERLOADED')
    driver.after(backoffFirstMs)
    expectSent(driver, 'n1 put 100/6')
    // Write 3 gives up its number, too. The two writes to `k` are then sent as 7 and 8.
    driver.fails(put3, 'OUT_OF_ORDER')
    expectSent(driver, 'n1 put 100/7', 'n1 put 100/8 after 7')
  })

  test('5,000 writes wait behind one that backs off, and are all sent in one step', () => {
    const driver = Driver.inSession(map)
    driver.put()
    driver.fails(driver.takeOne(), 'OVERLOADED')
    for (let i = 1; i < 5_000; i++) driver.put()
    driver.after(backoffFirstMs)
    expect(driver.take().length).toBe(5_000)
  })
})

describe('WriteOrder: slots that move', () => {
  /** Sends a put and a delete to c0, whose slots move to c1. The put is unanswered, the delete refused. */
  function startSettling(): { driver: Driver; settle: Sent } {
    const driver = Driver.inSession(mapWith('c0', 1))
    driver.put()
    driver.write({ type: 'delete', key: asKey('k'), condition: null })
    const [put2, delete3] = driver.take() as [Sent, Sent]
    driver.fails(delete3, 'WRONG_CHAIN', mapWith('c1', 2))
    driver.fails(put2, 'CONNECTION_LOST')
    return { driver, settle: expectSent(driver, 'n1 settle 100/2')[0] }
  }

  test('nothing goes to the new chain while an earlier write is settled at the old one', () => {
    const { driver, settle } = startSettling()
    answer(driver, settle, NEVER_APPLIED)
    openSession(driver, 'n2', { id: 50 })
    expectSent(driver, 'n2 put 50/1', 'n2 delete 50/2 after 1')
  })

  test('if a slot moves back, an unanswered write is settled, and renumbered after the earlier one', () => {
    const driver = Driver.inSession(mapWith('c0', 1))
    driver.put()
    driver.write({ type: 'delete', key: asKey('k'), condition: null })
    const [put2, delete3] = driver.take() as [Sent, Sent]
    // The slot moves to c1, where the put opens session 50. Then it moves back before the put is applied.
    driver.fails(put2, 'WRONG_CHAIN', mapWith('c1', 2))
    openSession(driver, 'n2', { id: 50 })
    driver.fails(driver.takeOne(), 'WRONG_CHAIN', mapWith('c0', 3))
    expectSent(driver, 'n1 put 100/4')
    // The delete must follow the put, so its number 3 is now too low.
    driver.fails(delete3, 'CONNECTION_LOST')
    const [settle] = expectSent(driver, 'n1 settle 100/3')
    answer(driver, settle, NEVER_APPLIED)
    expectSent(driver, 'n1 delete 100/5 after 4')
  })

  test('writes that wait for room in the window go on when the slots move to another chain', () => {
    const driver = Driver.inSession(mapWith('c0', 1), SESSION_ID, { limits: { sessionWindowMax: 1 } })
    driver.put('a')
    const id = driver.put('b')
    driver.fails(driver.takeOne(), 'WRONG_CHAIN', mapWith('c1', 2))
    openSession(driver, 'n2', { id: 50 })
    expect(textOf(acknowledge(driver))).toBe('n2 put 50/1')
    expect(textOf(acknowledge(driver))).toBe('n2 put 50/2')
    expect(driver.ending(id)).toBe('written')
  })
})

describe('a request that the head refuses as overdue', () => {
  function refuse(driver: Driver, { to, message }: Sent): void {
    const failure = { type: 'failure', code: 'OVERLOADED', message: 'any words', kind: 'overdue' } as const
    driver.reply(to, { type: 'failed', call: message.call, failure, map: null })
  }
  const forwarder = () => Driver.inSession(map, SESSION_ID, { isForwarder: true })

  test('is retried by an application, and fails at once at a forwarder', () => {
    const endings = [Driver.inSession(map), forwarder()].map((driver) => {
      const ids = [driver.put(), driver.get()]
      for (const sent of driver.takeRequests()) refuse(driver, sent)
      return ids.map((id) => driver.ending(id))
    })
    expect(endings).toEqual([
      ['open', 'open'],
      ['OVERLOADED definite', 'OVERLOADED definite'],
    ])
  })

  test('takes the writes behind it along, so that they do not overtake its retry', () => {
    const driver = forwarder()
    const ids = [driver.put(), driver.put(), driver.put()]
    const [put2, put3, put4] = expectSent(
      driver,
      'n1 put 100/2',
      'n1 put 100/3 after 2',
      'n1 put 100/4 after 3',
    )
    refuse(driver, put2)
    driver.fails(put3, 'OUT_OF_ORDER')
    driver.fails(put4, 'OUT_OF_ORDER')
    expect(ids.map((id) => driver.ending(id))).toEqual(ids.map(() => 'OVERLOADED definite'))
    driver.put()
    expectSent(driver, 'n1 put 100/5')
  })

  test.each([
    { overloadSeconds: 25, ending: 'open' },
    { overloadSeconds: 65, ending: 'OVERLOADED definite' },
  ])('is $ending after $overloadSeconds s of refusals if it is unheard', ({ overloadSeconds, ending }) => {
    const driver = forwarder()
    const ids = [driver.put(), driver.put()]
    driver.isUnheard = () => true
    for (let i = 0; i < overloadSeconds; i++) {
      const [first, second] = driver.takeRequests()
      if (first !== undefined) refuse(driver, first)
      if (second !== undefined) driver.fails(second, 'OUT_OF_ORDER')
      driver.after(1000)
    }
    expect(driver.ending(ids[0] as number)).toBe(ending)
    expect(driver.ending(ids[1] as number) === 'open').toBe(ending === 'open')
  })

  test('an unheard write keeps its deadline in an outage', () => {
    const driver = forwarder()
    driver.isUnheard = () => true
    const id = driver.put()
    driver.after(10_000)
    expect(driver.ending(id)).toBe('TIMEOUT indefinite')
  })

  test('is retried by a forwarder if an earlier attempt may have been applied', () => {
    const driver = forwarder()
    const id = driver.put()
    driver.take()
    driver.down('n1')
    driver.after(tryTimeoutMs)
    refuse(driver, expectSent(driver, 'n1 put 100/2')[0])
    expect(driver.ending(id)).toBe('open')
  })
})
