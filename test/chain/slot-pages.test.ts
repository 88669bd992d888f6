/**
 * Tests how the head of one chain copies the keys of moving slots from the head of another chain, page by
 * page (docs/internals/shards.md).
 *
 * The source is the head of the chain that gives up the slots, and the target is the head of the chain that
 * gets them. `key` and the keys with the hash tag `{k}` are in a slot that moves, and `other` is not. A
 * replica sets `slots.completeMove` once it has all data of the move, and reports `took` to the manager once
 * that data is on its disk.
 */
import { expect, test, vi } from 'vitest'
import { trimLogToBytes } from '../../chain/commit.ts'
import type { ReplicaEvent, ReplicaOutbox } from '../../chain/events.ts'
import { createReplica } from '../../chain/extensions/create-replica.ts'
import { countOwnedKeys } from '../../chain/extensions/slots/slot-owner.ts'
import { SLOT_HANDOVER_KEY } from '../../chain/extensions/slots/slot-records.ts'
import type { ChainLimits } from '../../chain/limits.ts'
import { NO_SNAPSHOT } from '../../chain/recovery/snapshot-state.ts'
import { step } from '../../chain/step.ts'
import { NON_USER_SESSION_OWNER } from '../../protocol/access.ts'
import type { ChainConfig, SlotMove } from '../../protocol/chain-config.ts'
import type { ChainMessage } from '../../protocol/chain-messages.ts'
import {
  asChainId,
  asEpoch,
  asIncarnation,
  asKey,
  asMillis,
  asRequestId,
  asServerId,
  type ChainId,
  type Key,
  NO_SEQ,
} from '../../protocol/ids.ts'
import { ALL_SLOTS, slotOfKey } from '../../protocol/slots.ts'
import { DamageableStore } from '../../workbench/sim/server/damageable-store.ts'
import { progressWithTie } from './scrubbed-chain.ts'

const [self, incarnation, key, other] = [asServerId('n1'), asIncarnation(1), asKey('k'), asKey('other')]
const MOVE: SlotMove = { number: 1, from: asChainId('c0'), to: asChainId('c1'), slots: [[0, slotOfKey(key)]] }

/** One page of the copy holds this many keys, and one background step deletes this many. */
const KEYS_PER_STEP = 512
/** The leases of `headsAfterHandover` end at this time. */
const LEASE_END_MS = 1000
/** The answer to a read of `key` after `headsAfterHandover`, which has written it with entry 1. */
const KEY_ANSWER = { values: [{ version: 1 }] }

const clockAt = (ms: number): ReplicaEvent => ({ type: 'clock', nowMs: asMillis(ms), wallMs: asMillis(0) })

type Head = ReturnType<typeof createHead>

/** Creates the only member of a chain, in epoch 1, in which `MOVE` runs. Its disk writes finish at once. */
function createHead(chain: ChainId, limits: Partial<ChainLimits> = {}) {
  const store = new DamageableStore()
  const replica = createReplica({ chain, self, incarnation, store, limits })
  const damage: string[] = []
  const toOtherChain: ChainMessage[] = []
  /** The types of the messages that this head has sent within its own chain. */
  const sent: string[] = []
  const replies: unknown[] = []
  const out: ReplicaOutbox = {
    persist() {},
    report() {},
    flushStore() {},
    note() {},
    reportDamage: (reason) => damage.push(reason),
    send: (_to, { type }) => sent.push(type),
    reply: (_request, result) => replies.push(result),
    sendToChain: (_chain, _to, message) => toOtherChain.push(message),
  }
  const iterate = (event: ReplicaEvent) => {
    step(replica, event, out)
    step(replica, { type: 'durable', position: replica.log.lastPosition, rewrites: 0 }, out)
    step(replica, { type: 'flush' }, out)
  }
  const configure = ({ epoch, ...more }: { epoch: number } & Partial<Omit<ChainConfig, 'epoch'>>) => {
    const members = [{ server: self, incarnation, serving: true, leaving: false }]
    const slots = chain === MOVE.from ? ALL_SLOTS : []
    iterate({
      type: 'config',
      config: { chain, epoch: asEpoch(epoch), members, joining: null, slots, ...more },
    })
  }
  configure({ epoch: 1, moving: MOVE })
  return {
    replica,
    store,
    damage,
    toOtherChain,
    sent,
    replies,
    iterate,
    configure,
    /** Runs one iteration of the replica's event loop, but does not report its new entries as durable. */
    iterateWithoutCommit(event: ReplicaEvent) {
      step(replica, event, out)
      step(replica, { type: 'flush' }, out)
    },
    /**
     * Receives the other head's messages. If this head then reports that the copy has caught up, it gets the
     * manager's order to hand the slots over, in epoch 2.
     */
    receiveFrom(peer: { toOtherChain: ChainMessage[] }, { hasManager = true } = {}) {
      for (const message of peer.toOtherChain.splice(0)) iterate({ type: 'message', from: self, message })
      if (!hasManager || replica.lastReport?.caughtUp === undefined) return
      configure({ epoch: 2, moving: { ...MOVE, handover: true } })
      iterate({ type: 'flush' })
    },
    /** Empties `replies`, and reads as a caching client. Returns the answer, or `undefined` if it waits. */
    read(keys: Key[], type: 'strong' | 'eventual' = 'strong') {
      const options = { consistency: { type }, atLeast: NO_SEQ }
      const holder = { client: 'ann', call: 1 }
      replies.length = 0
      iterate({ type: 'read', request: asRequestId(2), command: { type: 'get', keys }, options, holder })
      return replies[0]
    },
    /** Adds 1 to `counter` this many times, with one entry for each. */
    increment(times: number, counter = key) {
      const command = { type: 'increment', key: counter, by: 1 } as const
      for (let i = 0; i < times; i++)
        iterate({
          type: 'write',
          request: asRequestId(1),
          owner: NON_USER_SESSION_OWNER,
          identity: null,
          command,
        })
    },
  }
}

test('a copy completes even if the writes between two pages exceed the usual log retention', () => {
  const [source, target] = [createHead(MOVE.from, { retainedBytesMax: 1 }), createHead(MOVE.to)]
  for (let page = 0; page < 5; page++) {
    source.increment(300)
    source.receiveFrom(target)
    target.receiveFrom(source)
  }
  expect(target.replica.slots.completeMove).not.toBeNull()
  expect(target.replica.store.get(key)).toEqual(source.replica.store.get(key))
})

test('the target asks for the next page of keys only after a commit, but for the next page of changes at once', () => {
  const [source, target] = [createHead(MOVE.from), createHead(MOVE.to)]
  const requestsAfterPage = () => {
    source.receiveFrom(target)
    for (const message of source.toOtherChain.splice(0))
      target.iterateWithoutCommit({ type: 'message', from: self, message })
    return target.toOtherChain.length
  }

  // The first page holds the stored keys.
  source.increment(1)
  expect(requestsAfterPage()).toBe(0)
  target.iterate({ type: 'tick' })
  expect(target.toOtherChain).toHaveLength(1)

  // The next page holds changes from the source's log.
  source.increment(3000) // more than fits into one page
  expect(requestsAfterPage()).toBe(1)
})

test('the entries that a head keeps for a silent target chain are bounded, and freed when the move ends', () => {
  const source = createHead(MOVE.from, { retainedBytesMax: 1, uncopiedBytesMax: 1000 })
  source.receiveFrom(createHead(MOVE.to))
  source.increment(300)
  // The log may keep the sum of both limits, and uses more than half of it.
  expect(source.replica.log.retainedBytes).toBeGreaterThan(500)
  expect(source.replica.log.retainedBytes).toBeLessThanOrEqual(1 + 1000)
  source.configure({ epoch: 2, moved: { number: 1, with: MOVE.to } })
  source.increment(1)
  expect(source.replica.log.retainedBytes).toBe(0)
})

test('a copy completes although every answer comes after its request was repeated', () => {
  const [source, target] = [createHead(MOVE.from), createHead(MOVE.to)]
  source.increment(1)
  for (let second = 1; second < 6; second++) {
    source.receiveFrom(target)
    // The answer is still in flight when the target's request times out.
    target.iterate(clockAt(second * 1000))
    target.receiveFrom(source)
  }
  expect(target.replica.slots.completeMove).not.toBeNull()
})

test('HandoverOnOrder: without a manager, the copy follows the writes at the pace of the retries', () => {
  const [source, target] = [createHead(MOVE.from), createHead(MOVE.to)]
  const roundTrip = (ms: number) => {
    for (const { iterate } of [source, target]) iterate(clockAt(ms))
    source.increment(1)
    source.receiveFrom(target, { hasManager: false })
    target.receiveFrom(source)
  }
  for (let i = 0; i < 5; i++) roundTrip(0)

  const { last } = target.replica.log
  for (let ms = 50; ms <= 1000; ms += 50) roundTrip(ms)
  // The target asks again every 250 ms (`retryMs`), which is four times in this second.
  expect(target.replica.log.last - last).toBe(4)
  expect(target.replica.store.get(key)).toEqual(source.replica.store.get(key))
  expect(source.replica.store.get(SLOT_HANDOVER_KEY)).toBeNull()
  expect(source.replica.lastReport?.caughtUp).toBe(MOVE.number)

  source.iterate(clockAt(5000))
  source.iterate({ type: 'tick' })
  expect(source.replica.lastReport?.caughtUp).toBeUndefined() // the other head has fallen silent
})

test('the target reports the bytes that it has copied, but not after each page', () => {
  const [source, target] = [createHead(MOVE.from), createHead(MOVE.to)]
  const keyCount = 2000
  for (let i = 0; i < keyCount; i++) source.increment(1, asKey(`{k}${1000 + i}`))
  const bytesReportedAt = (ms: number) => {
    source.receiveFrom(target)
    target.receiveFrom(source)
    target.iterate(clockAt(ms))
    target.iterate({ type: 'tick' })
    return target.replica.lastReport?.copied?.bytes
  }
  const itemBytes = 8 // each key has 7 bytes, and its value has one
  const pageBytes = KEYS_PER_STEP * itemBytes
  // One page arrives each second, but the target reports only every two seconds (`moveReportMs`).
  expect(bytesReportedAt(1000)).toBeUndefined()
  expect(bytesReportedAt(2000)).toBe(2 * pageBytes)
  expect(bytesReportedAt(3000)).toBe(2 * pageBytes)
  expect(bytesReportedAt(4000)).toBe(keyCount * itemBytes)
})

test('a late page of a move that was taken back does not count for the next move', () => {
  const [source, target] = [createHead(MOVE.from), createHead(MOVE.to)]
  source.increment(1)
  source.receiveFrom(target)
  expect(source.toOtherChain).toMatchObject([{ type: 'slots-page', items: [{ key }] }])
  // That page is still in flight when move 1 ends, and move 2 begins with another slot.
  target.configure({
    epoch: 3,
    moved: { number: 1, with: MOVE.from },
    moving: { ...MOVE, number: 2, slots: [[0, 0]] },
  })
  target.receiveFrom(source)
  expect(target.replica.store.get(key)).toBeNull()
})

/**
 * Sets up a slot move just before its end. The source chain has given up the slot of `key`, and the target
 * chain has copied it.
 */
function headsAfterHandover(limits: Partial<ChainLimits> = {}) {
  const [source, target] = [createHead(MOVE.from, limits), createHead(MOVE.to)]
  const roundTrip = () => {
    target.receiveFrom(source)
    source.receiveFrom(target)
  }
  for (const { iterate } of [source, target]) iterate({ type: 'lease', untilMs: asMillis(LEASE_END_MS) })
  source.increment(1)
  for (let page = 0; page < 6; page++) roundTrip()
  return { source, target, roundTrip }
}

test('the source deletes 512 keys at a time, and waits for ticks only while clients write', () => {
  const { replica, iterate, configure, increment } = createHead(MOVE.from)
  const ownKey = asKey('{other}') // this key sorts after the other keys
  for (let i = 0; i < 2000; i++) increment(1, asKey(`{k}${i}`))
  const ownSlot = slotOfKey(ownKey)
  configure({ epoch: 2, slots: [[ownSlot, ownSlot]], moved: { number: 1, with: MOVE.to } })
  const keyCountAfter = (action: () => void) => {
    action()
    return replica.store.keyCount
  }
  // The keys are deleted in batches. Each iteration of the event loop ends with an entry that deletes one
  // batch, and that entry commits in the next iteration.
  expect(keyCountAfter(() => iterate({ type: 'tick' }))).toBe(2000 - KEYS_PER_STEP)
  expect(keyCountAfter(() => iterate({ type: 'flush' }))).toBe(2000 - 2 * KEYS_PER_STEP)
  // A client now writes a key of its own, so only one more batch is deleted before the next tick.
  expect(keyCountAfter(() => increment(5, ownKey))).toBe(2000 + 1 - 3 * KEYS_PER_STEP)
  expect(keyCountAfter(() => iterate({ type: 'tick' }))).toBe(1)
})

test('a head that yields deletes no moved keys, because it must have no dirty entry', () => {
  const { replica, iterate, configure, increment } = createHead(MOVE.from)
  for (let i = 0; i < 2000; i++) increment(1, asKey(`{k}${i}`))
  const moved = { slots: [], moved: { number: 1, with: MOVE.to } }
  configure({ epoch: 2, ...moved })
  iterate({ type: 'tick' })
  configure({ epoch: 3, ...moved, yielding: true })
  iterate({ type: 'tick' })
  // The second batch was in the log before the head began to yield. No third batch follows.
  expect(replica.store.keyCount).toEqual(2000 - 2 * KEYS_PER_STEP)
  expect(replica.lastReport?.state).toBe('yielded')
})

test('without the durability `sync`, both chains report a move only after a flush of their stores', () => {
  const { source, target } = headsAfterHandover()
  for (const { replica, iterate } of [source, target]) {
    expect(replica.lastReport?.took).toBeUndefined()
    iterate({ type: 'store-flushed' })
    expect(replica.lastReport?.took).toMatchObject({ move: 1, epoch: 2 })
  }
})

const TARGET_OWNS_SLOTS = { slots: MOVE.slots, moved: { number: 1, with: MOVE.from } }

test.each(['strong', 'eventual'] as const)(
  'a %s read of slots that were given up asks the target',
  (type) => {
    const { source, roundTrip } = headsAfterHandover()
    expect(source.read([key], type)).toBeUndefined()
    roundTrip()
    expect(source.replies).toMatchObject([KEY_ANSWER])
  },
)

test.each<[string, (target: Head) => void]>([
  ['owns the slots', ({ configure }) => configure({ epoch: 2, ...TARGET_OWNS_SLOTS })],
  ['works on a later move', ({ configure }) => configure({ epoch: 3, moving: { ...MOVE, number: 2 } })],
  ['has no lease', ({ iterate }) => iterate(clockAt(LEASE_END_MS))],
  [
    'is leaving',
    ({ configure }) =>
      configure({
        epoch: 2,
        moving: MOVE,
        members: [{ server: self, incarnation, serving: true, leaving: true }],
      }),
  ],
])('the target does not let the source answer a read if the target %s', (_, change) => {
  const { source, target, roundTrip } = headsAfterHandover()
  change(target)
  source.read([key])
  expect(source.toOtherChain).toContainEqual(expect.objectContaining({ type: 'slots-query' }))
  roundTrip()
  expect(source.replies).toEqual([])
})

test('an answer of the target counts neither for a read that came after its query, nor in another epoch', () => {
  const { source, target } = headsAfterHandover()
  source.read([key])
  target.receiveFrom(source)

  // The answer to query 1 is in flight when the second read arrives, so it releases only the first read.
  source.read([key])
  source.receiveFrom(target)
  expect(source.replies).toHaveLength(1)

  // The second read waits for query 2. An answer from an older epoch does not release it.
  const staleAnswer = { type: 'slots-unwritten', epoch: asEpoch(0), query: 2 } as const
  source.iterate({ type: 'message', from: self, message: staleAnswer })
  expect(source.replies).toHaveLength(1)
})

test('a query that was lost is repeated at a tick, and its answer counts although the lease has ended since', () => {
  const { source, roundTrip } = headsAfterHandover()
  source.read([key])
  source.toOtherChain.length = 0
  source.iterate(clockAt(LEASE_END_MS))
  source.iterate({ type: 'tick' })
  roundTrip()
  expect(source.replies).toMatchObject([KEY_ANSWER])
})

test('a read whose query is under way is not redirected with the writes that have waited for too long', () => {
  const { source, target } = headsAfterHandover()
  // A write waits from time 0, and a read from 1,400 ms. At 2,200 ms, only the write has waited for too long.
  source.increment(1)
  source.iterate(clockAt(1400))
  source.iterate({ type: 'lease', untilMs: asMillis(5000) })
  source.read([key])
  target.receiveFrom(source)
  source.iterate(clockAt(2200))
  source.iterate({ type: 'tick' })
  source.receiveFrom(target)
  expect(source.replies).toMatchObject([{ code: 'WRONG_CHAIN' }, KEY_ANSWER])
})

test('reads that wait for the target count towards the limit of waiting reads', () => {
  const { source } = headsAfterHandover({ waitingReadsMax: 2 })
  for (let i = 0; i < 2; i++) expect(source.read([key])).toBeUndefined()
  expect(source.read([key])).toMatchObject({ code: 'OVERLOADED' })
})

test('a read of slots that were given up reports the seq before the handover, and may not be cached', () => {
  const { source, roundTrip } = headsAfterHandover()
  source.increment(2, other)
  const handoverSeq = source.replica.store.get(SLOT_HANDOVER_KEY)?.version ?? 0
  expect(source.read([other])).toMatchObject({ at: handoverSeq + 2, delegation: expect.anything() })
  // The first of these reads also has a key that stays, so it waits for the next configuration.
  source.read([key, other])
  source.read([key])
  roundTrip()
  expect(source.replies).toMatchObject([{ at: handoverSeq - 1 }])
  expect(source.replies[0]).not.toHaveProperty('delegation')
})

test('requests that reach the target early wait until it learns that it owns the slots', () => {
  const { target } = headsAfterHandover()
  target.increment(1)
  target.read([key])
  expect(target.replies).toEqual([])
  target.configure({ epoch: 2, ...TARGET_OWNS_SLOTS })
  // The read sees the copied value, and the increment then raises it from 1 to 2.
  expect(target.replies).toMatchObject([KEY_ANSWER, { type: 'written', number: 2 }])
})

test('entries that a successor dropped before it heard of a move are resent without a tick', () => {
  const { replica, sent, iterate, configure, increment } = createHead(MOVE.from)
  const [from, epoch, last] = [asServerId('n2'), asEpoch(2), replica.log.commit]
  const members = [self, from].map((server) => ({ server, incarnation, serving: true, leaving: false }))
  configure({ epoch, members })
  const link = {
    type: 'link-request',
    epoch,
    incarnation,
    attempt: 1,
    last,
    commit: last,
    transfer: NO_SNAPSHOT,
  } as const
  iterate({ type: 'message', from, message: link })
  iterate({ type: 'lease', untilMs: asMillis(1000) })

  configure({ epoch: 3, members, moving: MOVE })
  increment(1)
  const options = { consistency: { type: 'strong' }, atLeast: last.seq } as const
  iterate({ type: 'read', request: asRequestId(2), command: { type: 'get', keys: [key] }, options })

  // The successor is still in epoch 2, so it has dropped the entry and the version query.
  sent.length = 0
  iterate({ type: 'message', from, message: { type: 'config-request', epoch } })
  expect(sent.splice(0)).toEqual(['config'])
  // Now it has reached epoch 3.
  iterate({ type: 'message', from, message: { type: 'config-request', epoch: asEpoch(3) } })
  expect(sent).toEqual(['version-query', 'append'])
})

test("a head keeps the entries that a move needs, also when the server's other chains want the memory", () => {
  const source = createHead(MOVE.from)
  source.receiveFrom(createHead(MOVE.to))
  source.increment(300)
  trimLogToBytes(source.replica, 1)
  expect(source.replica.log.retainedBytes).toBeGreaterThan(500) // far more than the one byte asked for
  source.configure({ epoch: 2, moved: { number: 1, with: MOVE.to } })
  trimLogToBytes(source.replica, 1)
  expect(source.replica.log.retainedBytes).toBe(0)
})

/** Lets two heads exchange requests and pages, with a second between the rounds. */
function exchange(source: Head, target: Head, rounds = 12): void {
  for (let round = 0; round < rounds; round++) {
    source.receiveFrom(target)
    target.receiveFrom(source)
    for (const { replica, iterate } of [source, target]) {
      iterate({ type: 'clock', nowMs: asMillis(replica.nowMs + 1000), wallMs: replica.wallMs })
      iterate({ type: 'tick' })
    }
  }
}

/** Creates a source with keys that all move, and its target. */
function sourceWithKeys(count: number) {
  const [source, target] = [createHead(MOVE.from), createHead(MOVE.to)]
  const keys = Array.from({ length: count }, (_, i) => asKey(`{k}${String(i).padStart(4, '0')}`))
  for (const counter of keys) source.increment(1, counter)
  return { source, target, keys }
}

test('a move waits at a damaged row, and continues once the row is repaired', () => {
  const { source, target } = sourceWithKeys(3)
  source.store.damageRow('item', asKey('{k}0001'))
  exchange(source, target)
  expect(target.store.keyCount).toBe(0)
  source.store.mend()
  exchange(source, target)
  expect(target.store.keyCount).toBe(3)
  expect(target.replica.slots.completeMove?.move).toBe(MOVE.number)
})

test('a target that meets a damaged row asks for the page again after a while, and not at once', () => {
  const { source, target } = sourceWithKeys(3)
  const damaged = asKey('{k}0001')
  source.receiveFrom(target)
  target.receiveFrom(source)
  target.store.damageRow('item', damaged)
  source.increment(1, damaged)
  source.receiveFrom(target)
  target.receiveFrom(source)
  expect(target.toOtherChain).toEqual([])
  target.store.mend()
  exchange(source, target)
  expect(target.replica.slots.completeMove?.move).toBe(MOVE.number)
  expect(target.store.get(damaged)).toEqual(source.store.get(damaged))
})

test('a source that skips a row finds itself damaged, and never gives its slots up', () => {
  const { source, target } = sourceWithKeys(3)
  source.store.damageRow('skipped', asKey('{k}0001'))
  exchange(source, target)
  expect(source.damage).toEqual(['the store should have 3 rows, but 2 can be read'])
  expect(source.store.get(SLOT_HANDOVER_KEY)).toBeNull()
  expect(target.replica.slots.completeMove).toBeNull()
})

test('a copy begins again if an earlier head of the source has skipped a row', () => {
  const { source, target } = sourceWithKeys(1200)
  source.store.damageRow('skipped', asKey('{k}0001'))
  source.receiveFrom(target)
  target.receiveFrom(source)
  // The first page lacks the skipped row.
  expect(target.store.keyCount).toBe(KEYS_PER_STEP - 1)
  // The next head has an undamaged store, and has counted nothing yet.
  source.store.mend()
  source.replica.recounts.clear()
  exchange(source, target, 30)
  expect(target.store.keyCount).toBe(1200)
  expect(target.replica.slots.completeMove?.move).toBe(MOVE.number)
  expect([...source.damage, ...target.damage]).toEqual([])
})

test('the count of the moving rows stays exact while keys are added before and after the position of the copy', () => {
  const { source, target } = sourceWithKeys(1200)
  for (let round = 0; round < 3; round++) {
    // `{k} ` sorts before all keys of `sourceWithKeys`, and `{k}z` sorts after them.
    for (const name of ['{k} ', '{k}z', 'a', 'z']) source.increment(1, asKey(`${name}${round}`))
    exchange(source, target, 1)
  }
  exchange(source, target, 3)
  // A copy that had to begin again would not have come so far.
  expect(source.store.get(SLOT_HANDOVER_KEY)).not.toBeNull()
  expect(source.damage).toEqual([])
})

test('a target that has lost a copied row does not report a negative number of keys', () => {
  const { source, target } = sourceWithKeys(3)
  exchange(source, target)
  expect(countOwnedKeys(target.replica)).toBe(0)
  // The count is the stored keys minus the three copied ones. It would now be -1, so it is unknown.
  vi.spyOn(target.store, 'keyCount', 'get').mockReturnValue(2)
  expect(countOwnedKeys(target.replica)).toBeNull()
})

test('a move discards its copy and does not finish if the source’s members disagree about a copied key', () => {
  const [source, target] = [createHead(MOVE.from), createHead(MOVE.to)]
  source.increment(1)
  source.receiveFrom(target)
  target.receiveFrom(source)
  expect(target.store.get(key)).not.toBeNull()
  source.increment(1, other)
  // A scrub reports that the members disagree about `key`, and that no majority decides.
  source.replica.store.setMeta({ scrub: { ...progressWithTie(key), copiesFrom: source.replica.log.last } })
  for (let page = 0; page < 8; page++) {
    source.receiveFrom(target)
    target.receiveFrom(source)
    target.iterate({ type: 'tick' })
  }
  expect(target.store.get(key)).toBeNull()
  expect(source.store.get(SLOT_HANDOVER_KEY)).toBeNull()
})
