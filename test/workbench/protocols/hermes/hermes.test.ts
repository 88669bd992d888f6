/**
 * Tests Hermes cores whose messages and disk syncs are driven by hand. A write sends an INV (invalidation) to
 * all members, and a VAL (validation) once all have acknowledged it. A round is one such exchange, and
 * several read-modify-writes (RMWs) of a key may share it. Section numbers refer to the Hermes paper.
 *
 * A group has the members n1, n2 and n3, each with a lease, unless a test says otherwise.
 * - `group.put(member, value, key)` and `group.get(member, key)` begin a request. The default key is `k`.
 * - `group.resultOf(request)` is null until the request is answered.
 * - `group.settle(isLost)` delivers messages and syncs disks until nothing is left to do.
 * - `group.configure('n1 n2*', told)` begins an epoch. A star marks a member that does not serve yet. `told`
 *   lists the servers that learn of it, by default its members.
 */
import { describe, expect, test } from 'vitest'
import { asKey, type RequestId } from '../../../../protocol/ids.ts'
import { RMWS_PER_ROUND_MAX } from '../../../../workbench/protocols/hermes/core/limits.ts'
import { HermesGroup, type HermesParcel } from './hermes-group.ts'
import { HERMES_STORIES } from './hermes-stories.ts'

describe('ValidMeansSynced, OneValuePerTag: each rule keeps a history linearizable', () => {
  for (const [title, story] of Object.entries(HERMES_STORIES)) test(title, story)
})

const THREE_MEMBERS = ['n1', 'n2', 'n3']

/** Lists the INVs that are in flight. */
const invsOn = ({ wire }: HermesGroup) =>
  wire.flatMap(({ message }) => (message.type === 'batch' ? message.invs : []))

/** Delivers all messages on the wire, and syncs all disks. A write takes three hops: INV, ACK and VAL. */
function hop(group: HermesGroup): void {
  group.deliverLate(group.wire.splice(0))
  group.sync(...group.names)
}

function versionOf(group: HermesGroup, request: RequestId): number {
  const result = group.resultOf(request)
  return result?.type === 'written' ? result.version : expect.fail(`request ${request} did not succeed`)
}

test('§3.2: any member answers a write after one round trip, and a read without a message', () => {
  const group = new HermesGroup()
  for (const name of group.names) {
    const key = name
    const put = group.put(name, 7, key)
    hop(group) // INV
    expect(group.resultOf(put)).toBeNull()
    hop(group) // ACK
    expect(group.resultOf(put)?.type).toBe('written')
    hop(group) // VAL
    for (const reader of group.names) expect(group.valueOf(group.get(reader, key))).toBe('7')
    expect(group.wire).toEqual([])
  }
})

test('waiting reads are answered at the VAL, although the next INV is in the same batch', () => {
  const group = new HermesGroup()
  group.put('n1', 1)
  group.put('n1', 2)
  hop(group) // the INV of the first write
  const read = group.get('n2')
  hop(group) // its ACK
  expect(group.resultOf(read)).toBeNull()
  // One batch carries both the VAL of the first write and the INV of the second.
  expect(group.wire.filter(({ to }) => to === 'n2')).toHaveLength(1)
  hop(group)
  expect(group.valueOf(read)).toBe('1')
  expect(group.core('n2').keys.get(asKey('k'))?.isValid, 'the second INV has arrived').toBe(false)
})

test('the waiting writes of a hot key share one INV, and each gets a version of its own', () => {
  const group = new HermesGroup()
  const puts = Array.from({ length: 200 }, (_, i) => group.put('n1', i))
  hop(group)
  hop(group)
  // The first write has ended. The other 199 share one INV, which goes to each of the two peers.
  expect(invsOn(group)).toHaveLength(2)
  hop(group)
  hop(group)
  const versions = puts.map((put) => versionOf(group, put))
  expect(versions).toEqual(versions.toSorted((a, b) => a - b))
  expect(new Set(versions).size).toBe(puts.length)
  expect(versions[0]).toBeGreaterThan(0)
  expect(group.valueOf(group.get('n1'))).toBe('199')
})

test('an aborted increment succeeds soon, although another member keeps sending full rounds of increments', () => {
  const group = new HermesGroup()
  const backlog = Array.from({ length: 20 * RMWS_PER_ROUND_MAX }, () =>
    group.call({ f: 'increment', key: 'k', by: 1 }),
  )
  group.iterate('n3', ...backlog)
  const competingIncrement = group.increment('n1', 1)
  // The increment of n1 races with a round of n3, is aborted, and is tried again. A VAL travels with the next
  // INV, so six hops are three rounds, and n3 is still far from the end of its twenty rounds.
  for (let i = 0; i < 6; i++) hop(group)
  expect(group.resultOf(competingIncrement)?.type).toBe('written')
  group.settle()
  expect(group.valueOf(group.get('n2'))).toBe(String(backlog.length + 1))
})

test('§8: without a lease, a read and a failed condition are answered once all peers confirm the epoch', () => {
  const group = new HermesGroup()
  group.endLease('n1')
  const read = group.get('n1')
  // The key is absent, so this condition fails.
  const cas = group.ask('n1', { f: 'cas', key: 'k', expect: { value: 'a' }, value: 'b' })
  group.roundTrip('n1', 'n2')
  expect(group.resultOf(read)).toBeNull()
  expect(group.resultOf(cas)).toBeNull()
  group.roundTrip('n1', 'n3')
  expect(group.resultOf(read)?.type).toBe('values')
  expect(group.resultOf(cas)?.type).toBe('unmatched')
})

test('§3.4: a slow link gets no INV twice, and nobody replays while the writing member is alive', () => {
  const group = new HermesGroup()
  const put = group.put('n1', 1)
  const heldBack = group.take('n1', 'n3')
  const holdBackIfToN3 = (parcel: HermesParcel) => {
    if (parcel.to !== 'n3') return false
    heldBack.push(parcel)
    return true
  }
  for (let i = 0; i < 5; i++) {
    group.settle(holdBackIfToN3)
    for (const name of group.names) group.tick(name)
  }

  // The slow link now delivers. A repetition by n1, or a replay by n2, would be a second INV.
  group.wire.unshift(...heldBack)
  expect(invsOn(group)).toHaveLength(1)
  group.settle()
  expect(group.resultOf(put)?.type).toBe('written')
})

test('a peer that does not answer is reported, and the writes that wait for it are bounded', () => {
  const group = new HermesGroup(THREE_MEMBERS, { dirtyEntriesMax: 2 })
  const [first, second, third] = [group.put('n1', 1, 'a'), group.put('n1', 1, 'b'), group.put('n1', 1, 'c')]
  expect(group.resultOf(first), 'the first write waits').toBeNull()
  expect(group.resultOf(second), 'the second write waits').toBeNull()
  expect(group.resultOf(third)).toMatchObject({ code: 'OVERLOADED' })

  // All messages to n3 are lost. Each tick takes `retryMs`, and the first two may pass before n3 is probed.
  const { stallMs, retryMs } = group.core('n1').limits
  for (let i = 0; i < 2 + stallMs / retryMs; i++) {
    group.settle(({ to }) => to === 'n3')
    group.tick('n1')
  }
  expect(group.core('n1').lastReport?.suspects).toBe('n3')
})

test('a new member copies in bounded pages while writes go on, and keeps tombstones', () => {
  const group = new HermesGroup(THREE_MEMBERS, { snapshotPageBytes: 100 })
  // Drop n3, so that it can join later.
  group.configure('n1 n2', group.names)
  const keys = Array.from({ length: 100 }, (_, i) => `key ${i}`)
  for (const key of keys) group.put('n1', 0, key)
  group.settle()
  group.ask('n2', { f: 'delete', key: 'key 50' })

  group.configure('n1 n2 n3*')
  const pageSizes: number[] = []
  for (let i = 1; group.core('n3').lastReport?.state !== 'serving' && i < 100; i++) {
    expect(group.resultOf(group.get('n3'))).toMatchObject({ code: 'NOT_SERVING' })
    // Overwrite scattered keys below the deleted key 50.
    group.put('n1', i, `key ${(i * 7) % 50}`)
    for (const { message } of group.wire)
      if (message.type === 'copy-page') pageSizes.push(message.items.length)
    hop(group)
  }
  // The 100 keys have come in many small pages.
  expect(pageSizes.length).toBeGreaterThan(10)
  expect(Math.max(...pageSizes)).toBeLessThan(20)

  group.configure('n1 n2 n3')
  group.settle()
  const storeOf = (name: string) => keys.map((key) => group.core(name).registers.synced(asKey(key)))
  expect(storeOf('n3')).toEqual(storeOf('n1'))
  expect(group.core('n3').keys.size, 'no write is left unfinished').toBe(0)
})

test('if an operator resets the group to a joining member, that member serves although its copy is incomplete', () => {
  const group = new HermesGroup(['n1', 'n2'])
  // n2 is dropped, and joins again. No message is delivered, so it has copied nothing at the reset.
  group.configure('n1', group.names)
  group.configure('n1 n2*')
  group.configure('n2', ['n2'])
  group.sync('n2')
  const put = group.put('n2', 1)
  group.sync('n2')
  expect(group.resultOf(put)?.type).toBe('written')
  expect(group.core('n2').lastReport?.state).toBe('member')
})
