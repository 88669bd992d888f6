/**
 * Tests ABD cores whose messages and disk syncs are driven by hand. A to E are the members. An operation
 * first queries a majority for the key's tag (its version), and then stores a value at a majority. A query
 * "widens" when it is sent to further peers. A probe is a query without keys, which measures a peer's delay.
 *
 * A group has the three members A, B and C, unless a test says otherwise.
 * - `group.put(member, value, key)` and `group.get(member, key)` begin an operation. The default key is `k`.
 * - `group.iterate(member, ...events)` gives a member several events in one iteration. `group.reading(key)`
 *   and `group.writing(value, key)` build such events.
 * - `group.tick(member, ms)` lets that time pass, and gives the member a tick.
 * - `group.wire` holds the messages in flight. `group.take(A, B)` removes those from A to B.
 * - `group.ask(A, B)` lets a second pass, and completes a round trip from A to B.
 * - `group.finish(A, B)` carries A's operations to their end with B alone.
 */
import { describe, expect, test } from 'vitest'
import { ABD_LIMITS } from '../../../../workbench/protocols/abd/core/limits.ts'
import { A, AbdGroup, B, C, D, E } from './abd-group.ts'
import { ABD_STORIES, readAfterPartialWrite } from './abd-stories.ts'

/** Describes the requests on the wire, without probes. `query 3 to B` is one query for three keys. */
const requestsOf = ({ wire }: AbdGroup) =>
  wire.flatMap(({ to, message }) =>
    'items' in message && message.items.length > 0
      ? `${message.type} ${message.items.length} to ${'ABCDE'[to]}`
      : [],
  )

/** Delivers and syncs everything at these members, more often than any operation needs. */
function deliverAndSync(group: AbdGroup, members: readonly number[] = [A, B, C]): void {
  for (let i = 0; i < 8; i++) {
    for (const from of members) for (const to of members) group.deliver(from, to)
    for (const member of members) group.sync(member)
  }
}

describe('the rules of ABD', () => {
  test.each(Object.entries(ABD_STORIES))('%s', (_, story) => story())

  test('without the write-back, overlapping quorums do not make reads linearizable', () => {
    expect(() => readAfterPartialWrite(new AbdGroup({ writesBack: false }))).toThrow(/^not-linearizable/)
  })
})

describe('what an operation costs', () => {
  test('the operations of an iteration share one query to one peer, and one store request to each peer', () => {
    const group = new AbdGroup()
    group.iterate(A, group.reading('a'), group.reading('a'), group.writing('1', 'b'), group.writing('2', 'c'))
    // The four operations have three distinct keys.
    expect(requestsOf(group)).toEqual(['query 3 to B'])
    group.roundTrip(A, B)
    expect(requestsOf(group)).toEqual(['store 2 to B', 'store 2 to C'])
    const [storeToB, storeToC] = group.wire.slice(-2)
    expect(storeToC?.message).toEqual(storeToB?.message)
    deliverAndSync(group)
    expect(group.core(A)).toMatchObject({
      counters: { writes: 2, oneRoundReads: 2, writeBackReads: 0 },
      waiting: 0,
      waitingReads: 0,
      waitingBytes: 0,
    })
  })

  test('an answer carries a value only if the reader lacks it, and the reader then needs only its own sync', () => {
    const group = new AbdGroup()
    group.put(B, 'value')
    group.finish(B, C)
    /** Completes a round trip from A to B, and returns how many values B has sent. */
    const valuesSent = () => {
      group.deliver(A, B)
      const registers = group.wire.flatMap(({ message }) =>
        message.type === 'answer' ? message.registers : [],
      )
      group.deliver(B, A)
      return registers.filter(({ value }) => value !== null).length
    }
    // A has missed the write.
    const read = group.get(A)
    expect(valuesSent()).toBe(1)
    // A also writes the value back to C, but need not wait for it: B and A itself are a majority.
    expect(requestsOf(group)).toEqual(['store 1 to C'])
    group.sync(A)
    expect(group.valueOf(read)).toBe('value')

    // Now A has the value.
    group.iterate(A, group.reading(), group.writing('next'))
    expect(valuesSent()).toBe(0)
  })

  test('an answer with large values is cut short, and the other keys are asked for again', () => {
    const group = new AbdGroup({ limits: { roundBytesMax: 10 } })
    const keys = ['a', 'b', 'c']
    for (const key of keys) {
      group.put(B, key.repeat(10), key)
      group.finish(B, C)
    }
    const reads = keys.map((key) => group.reading(key))
    group.iterate(A, ...reads)
    group.roundTrip(A, B)
    // One value of ten bytes has filled the answer.
    expect(requestsOf(group)).toContain('query 2 to B')
    deliverAndSync(group)
    expect(reads.map(({ request }) => group.valueOf(request))).toEqual(keys.map((key) => key.repeat(10)))
  })

  test('a member whose link is congested sends no value, and is asked again later', () => {
    const group = new AbdGroup()
    group.put(B, 'value')
    group.finish(B, C)
    group.queuedBytes = ABD_LIMITS.queuedBytesMax
    const read = group.get(A)
    group.deliver(A, B)
    expect(group.wire.filter(({ from }) => from === B)).toEqual([])
    group.queuedBytes = 0
    group.ask(A, B) // the answer to a probe shows that the query was ignored
    group.finish(A, B)
    expect(group.valueOf(read)).toBe('value')
  })

  test('a group of one needs no message', () => {
    const alone = new AbdGroup({ memberCount: 1 })
    alone.put(A, '1')
    alone.sync(A)
    expect(alone.valueOf(alone.get(A))).toBe('1')
    expect(alone.wire).toEqual([])
  })

  test('a group of two needs both members', () => {
    const pair = new AbdGroup({ memberCount: 2 })
    const read = pair.get(A)
    expect(pair.resultOf(read), 'the read has no result yet').toBeNull()
    pair.roundTrip(A, B)
    expect(pair.valueOf(read), 'the read has found that the key is absent').toBeNull()
  })
})

describe('a slow or dead minority', () => {
  test('a query widens at the first tick after its answer was due, and later ones avoid the silent peer', () => {
    const group = new AbdGroup()
    const read = group.get(A)
    // No delay has been measured yet, so the answer of B is due after a margin of 2 ms.
    group.tick(A, 1)
    expect(requestsOf(group)).toEqual(['query 1 to B'])
    group.tick(A, 10)
    group.roundTrip(A, C)
    expect(group.valueOf(read), 'the read has found that the key is absent').toBeNull()
    group.wire = []
    group.get(A)
    expect(requestsOf(group)).toEqual(['query 1 to C'])
  })

  test('a broken link widens a query at once', () => {
    const group = new AbdGroup()
    group.get(A)
    group.iterate(A, { type: 'peer-down', member: B })
    expect(requestsOf(group)).toEqual(['query 1 to B', 'query 1 to C'])
  })

  test('a distant member is not asked, until probes show that it is near again', () => {
    const group = new AbdGroup({ memberCount: 5 })
    /** Runs a read in which B answers after this delay, and the others at once. Returns its first queries. */
    const queriesOfRead = ({ delayOfBMs }: { delayOfBMs: number }) => {
      group.nowMs += 100 // after this time, the peers that get no query get a probe
      group.get(A)
      const firstQueries = requestsOf(group)
      for (const peer of [C, D, E]) group.roundTrip(A, peer)
      group.nowMs += delayOfBMs
      group.roundTrip(A, B)
      return firstQueries
    }
    queriesOfRead({ delayOfBMs: 20 })
    expect(queriesOfRead({ delayOfBMs: 20 })).toEqual(['query 1 to C', 'query 1 to D'])
    // The estimate of B's delay is an average, so it needs several fast answers to fall.
    for (let i = 0; i < 10; i++) queriesOfRead({ delayOfBMs: 0 })
    expect(queriesOfRead({ delayOfBMs: 0 })).toEqual(['query 1 to B', 'query 1 to C'])
  })

  test('a frozen peer gets one window of requests, and takes part again when it has answered a probe', () => {
    const group = new AbdGroup({ limits: { inFlightBytesMax: 5000 } })
    for (let i = 0; i < 30; i++) {
      group.put(A, `${i}`)
      deliverAndSync(group, [A, B])
    }
    expect(group.core(A).counters.writes).toBe(30)
    // C has answered nothing. A request counts as a little over 1 KiB, so five fill C's window of 5000 bytes.
    expect(requestsOf(group)).toHaveLength(5)
    group.wire = []
    const put = group.put(A, 'last')
    group.ask(A, C)
    deliverAndSync(group, [A, C])
    expect(group.resultOf(put)).toMatchObject({ type: 'written' })
  })

  test('a member whose own disk hangs completes writes with the others, up to its limit of unsynced bytes', () => {
    const group = new AbdGroup({ limits: { unsyncedBytesMax: 100 } })
    const put = group.put(A, '1')
    group.roundTrip(A, B)
    for (const peer of [B, C]) {
      group.deliver(A, peer)
      group.sync(peer)
      group.deliver(peer, A)
    }
    expect(group.resultOf(put)).toMatchObject({ type: 'written' })
    expect(group.core(A).ownAcks.size, 'A no longer waits for its own sync').toBe(0)
    // A has never synced, and that one write has used up its 100 bytes.
    expect(group.resultOf(group.put(A, '2'))).toMatchObject({ code: 'OVERLOADED' })
  })

  test('a store request is repeated if it was lost, but not while the peer syncs its value', () => {
    const group = new AbdGroup()
    group.put(A, '1')
    group.roundTrip(A, B)
    group.deliver(A, B)
    // The store request to C is lost. B has received the value, but has not synced it.
    group.take(A, C)
    group.ask(A, B)
    group.roundTrip(A, C)
    group.tick(A, 10)
    expect(requestsOf(group)).toEqual(['store 1 to C'])
  })
})

describe('without a majority', () => {
  test('only a write that has its tag fails with an indefinite error, and excess operations are refused', () => {
    const group = new AbdGroup({ limits: { waitingMax: 3 } })
    const tagged = group.put(A, '1')
    group.roundTrip(A, B)
    const untagged = group.put(A, '2')
    const read = group.get(A)
    const oneTooMany = group.get(A)
    group.tick(A, ABD_LIMITS.giveUpMs)
    // TIMEOUT is indefinite, because a peer may have stored the value. The other codes are definite.
    expect(group.resultOf(tagged)).toMatchObject({ code: 'TIMEOUT' })
    expect(group.resultOf(untagged)).toMatchObject({ code: 'NOT_SERVING' })
    expect(group.resultOf(read)).toMatchObject({ code: 'NOT_SERVING' })
    expect(group.resultOf(oneTooMany)).toMatchObject({ code: 'OVERLOADED' })
    expect(group.core(A)).toMatchObject({ waiting: 0, waitingBytes: 0 })
  })

  test('a member whose disk has failed ends its operations, and acknowledges nothing more', () => {
    const group = new AbdGroup()
    group.put(A, '1')
    group.roundTrip(A, B)
    group.deliver(A, B)
    const read = group.reading()
    group.iterate(B, read, { type: 'storage-failed', reason: 'EIO' })
    group.sync(B)
    expect(group.resultOf(read.request)).toMatchObject({ code: 'NOT_SERVING' })
    expect(group.take(B, A), 'B does not acknowledge the store request of A').toEqual([])
  })
})
