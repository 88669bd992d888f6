/**
 * Each step of background work has a budget in items and in bytes. The tests count what the store reads.
 * Keys with the hash tag `{t}` share one slot.
 *
 * `head.seed` puts a key directly into the store. `head.tick()` delivers a tick and commits the entries that
 * follow, while `head.run({ type: 'tick' })` commits nothing. `source.told` holds the source's messages to
 * other chains, and `target.hear(source)` delivers them.
 */
import { describe, expect, test } from 'vitest'
import { collectionPartKeyPrefix, tombstoneKey } from '../../protocol/collections.ts'
import { entryBytes } from '../../protocol/entry.ts'
import { asChainId, asKey, asSeq, asSessionId, NO_SEQ } from '../../protocol/ids.ts'
import { SLOT_COUNT, slotOfKey } from '../../protocol/slots.ts'
import { LoneHead } from '../support/lone-head.ts'

const limits = { backgroundItemsMax: 200, backgroundBytesMax: 300_000 }
const NO_EXPIRY = 0
/** The clock of a `LoneHead` starts at 1,000 ms. */
const EXPIRED_AT_MS = 500
const COUNT = 3000
/** The seq that has created each set of these tests. It is part of the set's internal keys. */
const CREATED_AT = asSeq(1)
const SLOT = slotOfKey(asKey('{t}'))
/** In a configuration, this says that move 1 between the chains c0 and c1 has ended. */
const MOVED = { number: 1, with: asChainId('c1') }
const OTHER_SLOTS = [[SLOT + 1, SLOT_COUNT - 1]] as const

/** Stores what a deleted set leaves behind: one part for each member, and a tombstone. */
function seedDeletedSet(head: LoneHead, key: string, members: number, value?: Uint8Array): void {
  // The key of a set's part has the letter `s`, four bytes of a hash, and the member.
  for (let i = 0; i < members; i++)
    head.seed(`${collectionPartKeyPrefix(asKey(key), CREATED_AT)}s1234${i}`, NO_EXPIRY, value)
  head.seed(tombstoneKey(asKey(key), CREATED_AT))
}

describe.each([
  ['small items', '{t}', new Uint8Array(1)],
  ['long keys', '{t}'.padEnd(4000, '.'), new Uint8Array(1)],
  ['large values', '{t}', new Uint8Array(100_000)],
])('%s', (_name, prefix, value) => {
  function expectSmallSteps(head: LoneHead, isDone: () => boolean): void {
    for (let tick = 0; tick < 100 && !isDone(); tick++) head.tick()
    expect(isDone()).toBe(true)
    // One step may read up to three times its budget. Each key is read twice, from an index and then
    // directly, and the index is also read one page ahead.
    expect(head.mostRead.items).toBeLessThan(3 * limits.backgroundItemsMax)
    expect(head.mostRead.bytes).toBeLessThan(3 * limits.backgroundBytesMax)
    expect(Math.max(...head.entries.map(({ writes }) => writes.length))).toBeLessThanOrEqual(
      limits.backgroundItemsMax,
    )
    // An entry may exceed the budget a little, by its last item and by its headers.
    expect(Math.max(...head.entries.map(entryBytes))).toBeLessThan(1.1 * limits.backgroundBytesMax)
  }

  test('expire in small steps', () => {
    const head = new LoneHead({ limits })
    for (let i = 0; i < COUNT; i++) head.seed(`${prefix}${i}`, EXPIRED_AT_MS, value)
    expectSmallSteps(head, () => head.store.keyCount === 0)
  })

  test('of a deleted collection are purged in small steps, and its tombstone last', () => {
    const head = new LoneHead({ limits })
    seedDeletedSet(head, prefix, COUNT, value)
    expectSmallSteps(head, () => !head.store.hasParts)
    const deleted = head.entries.flatMap(({ writes }) => writes.map(({ key }) => key))
    expect(deleted.length).toEqual(COUNT + 1)
    expect(deleted.at(-1)).toEqual(tombstoneKey(asKey(prefix), CREATED_AT))
  })

  test('of slots that have moved are deleted in small steps', () => {
    const head = new LoneHead({ limits })
    for (let i = 0; i < COUNT; i++) head.seed(`${prefix}${i}`, NO_EXPIRY, value)
    head.configure({ moved: MOVED, slots: OTHER_SLOTS })
    expectSmallSteps(head, () => head.store.keyCount === 0)
  })
})

test('background work waits while its entries do not commit', () => {
  const head = new LoneHead({ limits })
  for (let i = 0; i < COUNT; i++) head.seed(`k${i}`, EXPIRED_AT_MS)
  for (let tick = 0; tick < 20; tick++) head.run({ type: 'tick' })
  // At most four background steps may be uncommitted (`UNCOMMITTED_STEPS_MAX`).
  expect(head.entries).toHaveLength(4)
})

test('a key expires while the purge of a large collection waits for its entries to commit', () => {
  const head = new LoneHead({ limits })
  seedDeletedSet(head, 'set', COUNT)
  const expiresAtMs = 2000
  head.seed('lock', expiresAtMs)
  // These ticks commit nothing, so the purge of the set reaches its limit of uncommitted steps.
  for (let tick = 0; tick < 20; tick++) head.run({ type: 'tick' })
  head.setClock(expiresAtMs)
  head.run({ type: 'tick' })
  head.commit()
  expect(head.has('lock')).toBe(false)
  expect(head.store.hasParts).toBe(true)
})

test('a deleted collection is purged even if it sorts after many that are copied from another chain', () => {
  const head = new LoneHead({ chain: 'c1', limits })
  const moving = { number: 1, from: asChainId('c0'), to: asChainId('c1'), slots: [[0, SLOT]] } as const
  head.configure({ moving, slots: [[SLOT + 1, SLOT_COUNT - 1]] })
  // These sets are in the moving slots. There are many more of them than one step may read.
  for (let i = 0; i < 1100; i++) seedDeletedSet(head, `{t}${i}`, 1)
  // A longer key sorts later among the tombstones.
  const candidates = Array.from({ length: 1000 }, (_, i) => `own and longer ${i}`)
  const ownKey =
    candidates.find((key) => slotOfKey(asKey(key)) > SLOT) ?? expect.fail('the chain owns none of these keys')
  seedDeletedSet(head, ownKey, 1)
  head.tick()
  // Only the chain's own set is purged: its one part and its tombstone.
  expect(head.entries.flatMap(({ writes }) => writes.map(({ key }) => key))).toHaveLength(2)
  expect(head.has(tombstoneKey(asKey(ownKey), CREATED_AT))).toBe(false)
})

test('idle client sessions are found and ended in small steps', () => {
  const head = new LoneHead({ limits })
  for (let i = 1; i <= COUNT; i++)
    head.store.putSnapshotSession({ session: asSessionId(i), owner: '', lastSeq: NO_SEQ, origins: [] })
  expect(head.store.sessionCount).toBe(COUNT)
  // At the first tick, the head notes which sessions are idle. The second tick is more than an hour later.
  for (const ms of [100_000, 10_000_000]) {
    head.setClock(ms)
    head.tick()
  }
  expect(head.store.sessionCount).toBe(0)
  expect(head.mostRead.items).toBeLessThanOrEqual(limits.backgroundItemsMax)
})

test('the source of a move reads a bounded part of its log per page, even if it skips every entry', () => {
  const moving = { number: 1, from: asChainId('c0'), to: asChainId('c1'), slots: OTHER_SLOTS } as const
  const keyBytes = 4000
  const [source, target] = [new LoneHead({ limits }), new LoneHead({ chain: 'c1' })]
  source.configure({ moving })
  target.configure({ moving, slots: [] })
  source.hear(target) // the target asks for its first page
  // The slot of these keys does not move, so the source will skip their entries.
  const expiry = { type: 'keep' } as const
  for (let i = 0; i < 200; i++) {
    const key = asKey(`{t}${i}`.padEnd(keyBytes, '.'))
    source.write({ type: 'put', key, value: new Uint8Array(1), expiry, condition: null })
  }
  source.commit()
  // The target gets that page, and asks for the entries that were written after it.
  target.hear(source)
  source.hear(target)
  // The page ends at the entry where the keys of the skipped entries have used up the budget of bytes.
  expect(source.told).toMatchObject([{ upTo: { seq: limits.backgroundBytesMax / keyBytes } }])
})
