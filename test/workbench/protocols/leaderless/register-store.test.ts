/**
 * Tests the storage of ABD and Hermes. A register is the value of a key with its tag, the logical timestamp
 * that orders the key's writes. The member epoch is the newest epoch in which the replica has served.
 */
import { expect, test } from 'vitest'
import { MemoryStore } from '../../../../chain/store/memory-store.ts'
import { asEpoch, asKey, type Key } from '../../../../protocol/ids.ts'
import {
  decodeStoredRegister,
  encodeStoredRegister,
  type TaggedRegister,
  UNWRITTEN_REGISTER,
} from '../../../../workbench/protocols/leaderless/register.ts'
import {
  type RegisterLogRecord,
  RegisterStore,
} from '../../../../workbench/protocols/leaderless/register-store.ts'
import {
  compareTags,
  type LogicalTimestampTag,
  NO_TAG,
  versionOfTag,
} from '../../../../workbench/protocols/leaderless/tag.ts'
import { Rng } from '../../../../workbench/sim/kernel/rng.ts'
import { CrashableStore } from '../../../../workbench/sim/server/crashable-store.ts'

const KEY = asKey('k')
/** An incarnation as large as a wall-clock time in milliseconds. */
const LARGE_INCARNATION = 1_800_000_000_000

/** Builds a register with a value of one byte, or a tombstone. Odd counters are read-modify-writes. */
const registerOf = ({ counter, value }: { counter: number; value: number | null }): TaggedRegister => ({
  tag: { counter, incarnation: LARGE_INCARNATION, member: 2 },
  value: value === null ? null : Uint8Array.of(value),
  isRmw: counter % 2 === 1,
})

test('different tags never tie, and a higher tag never has a lower version', () => {
  // A version has room for 32 members and 2048 incarnations. These tags lie at and beyond those limits.
  const tags: LogicalTimestampTag[] = [1, 2, 2 ** 36].flatMap((counter) =>
    [1, 2047, 2048, LARGE_INCARNATION].flatMap((incarnation) =>
      [0, 31].map((member) => ({ counter, incarnation, member })),
    ),
  )
  const versions = [NO_TAG, ...tags].sort(compareTags).map(versionOfTag)
  expect(versions).toEqual(versions.toSorted((a, b) => a - b))
  expect(versions.every(Number.isSafeInteger)).toBe(true)
  for (const tag of tags) expect(tags.filter((other) => compareTags(tag, other) === 0)).toEqual([tag])
})

test('the encoding tells an empty value from a tombstone, and keeps large numbers', () => {
  for (const value of [null, new Uint8Array(0), new Uint8Array(5000).fill(7)]) {
    const register = { ...registerOf({ counter: 2 ** 36 + 1, value: null }), value }
    expect(decodeStoredRegister(encodeStoredRegister(register))).toEqual(register)
  }
})

test('a put is accepted only if its tag is higher than the stored one', () => {
  const registers = new RegisterStore(new MemoryStore())
  const acceptsCounter = (counter: number) => registers.put(KEY, registerOf({ counter, value: 1 }))
  expect(acceptsCounter(2)).toBe(true)
  expect(acceptsCounter(3)).toBe(true)
  expect(acceptsCounter(3)).toBe(false)
  expect(acceptsCounter(1)).toBe(false)
})

// Log records are numbered from 1. The sync point of a key is the record that holds its newest write.
test('the writes of an iteration share one record, and count as synced only when that record is durable', () => {
  const registers = new RegisterStore(new MemoryStore())
  registers.put(KEY, registerOf({ counter: 2, value: 1 }))
  registers.put(KEY, registerOf({ counter: 3, value: 1 }))
  registers.put(asKey('other'), registerOf({ counter: 1, value: 1 }))
  expect(registers.takeRecords().map(({ number }) => number)).toEqual([1])
  expect(registers.synced(KEY)).toEqual(UNWRITTEN_REGISTER)
  expect(registers.syncPointOf(KEY)).toBe(1)

  // A newer write belongs to record 2, so the sync of record 1 does not cover it.
  registers.put(KEY, registerOf({ counter: 4, value: 2 }))
  registers.onDurable(1)
  expect(registers.synced(KEY)).toEqual(registerOf({ counter: 3, value: 1 }))
  expect(registers.newest(KEY)).toEqual(registerOf({ counter: 4, value: 2 }))
  expect(registers.durable).toBe(1)
  expect(registers.syncPointOf(KEY)).toBe(2)
})

/** What a `RegisterStore` should hold. */
interface Content {
  readonly keys: ReadonlyMap<Key, TaggedRegister>
  readonly memberEpoch: number
}

/** Reads all registers, in pages that are so small that there are several. */
function allPages(registers: RegisterStore): [Key, TaggedRegister][] {
  const bytesMax = 5
  const found: [Key, TaggedRegister][] = []
  for (let page = registers.page(null, bytesMax); ; page = registers.page(page.next, bytesMax)) {
    for (const { key, register } of page.items) found.push([key, register])
    if (page.next === null) return found
  }
}

test('a member that has lost its store ignores its trimmed log, but recovers what it writes afterwards', () => {
  const log: RegisterLogRecord[] = []
  /** Logs one record, in which this number is the tag's counter, the value and the member epoch. */
  const write = (registers: RegisterStore, counter: number) => {
    registers.put(KEY, registerOf({ counter, value: counter }))
    registers.setMemberEpoch(asEpoch(counter))
    log.push(...registers.takeRecords())
  }
  const restartWithoutStore = () => {
    const registers = new RegisterStore(new MemoryStore())
    // The first record has been trimmed.
    registers.restore(log.slice(1))
    return registers
  }

  const first = new RegisterStore(new MemoryStore())
  write(first, 1)
  write(first, 2)
  const second = restartWithoutStore()
  expect(second.memberEpoch, 'the value of a new store').toBe(0)
  expect(second.newest(KEY)).toEqual(UNWRITTEN_REGISTER)

  write(second, 3)
  const third = restartWithoutStore()
  expect(third.memberEpoch).toBe(3)
  expect(third.synced(KEY)).toEqual(registerOf({ counter: 3, value: 3 }))
})

test.each([1, 2, 3, 4, 5])(
  'registers agree with a map across power cuts and a trimmed log (seed %i)',
  (seed) => {
    const rng = new Rng(seed)
    const store = new CrashableStore()
    let registers = new RegisterStore(store)
    let log: RegisterLogRecord[] = []
    let expected: Content = { keys: new Map(), memberEpoch: 0 }
    /** The content after each record. */
    const contentAfterRecord = new Map([[0, expected]])

    const steps = {
      put() {
        const key = asKey(`k${rng.below(8)}`)
        const counter = (expected.keys.get(key)?.tag.counter ?? 0) + 1
        const register = registerOf({ counter, value: rng.chance(0.4) ? null : rng.below(256) })
        registers.put(key, register)
        expected = { ...expected, keys: new Map(expected.keys).set(key, register) }
      },
      nextEpoch() {
        expected = { ...expected, memberEpoch: expected.memberEpoch + 1 }
        registers.setMemberEpoch(asEpoch(expected.memberEpoch))
      },
      clear() {
        registers.clear()
        expected = { keys: new Map(), memberEpoch: 0 }
      },
      writeLog: () => log.push(...registers.takeRecords()),
      sync: () =>
        registers.onDurable(rng.between(registers.durable, log.at(-1)?.number ?? registers.durable)),
      trim() {
        store.seal()
        store.flushSealed()
        log = log.filter(({ number }) => number > store.meta.applied.seq)
      },
      powerCut() {
        // One record that was not yet synced may survive.
        const lastKept = registers.durable + rng.below(2)
        log = log.filter(({ number }) => number <= lastKept)
        store.forget(0) // the store keeps none of its unflushed writes
        registers = new RegisterStore(store)
        registers.restore(log)
        expect(registers.durable).toBeGreaterThanOrEqual(lastKept - 1)
        expected = contentAfterRecord.get(registers.durable) ?? expected
      },
    }
    const { put, writeLog, sync } = steps
    // A step that is listed more often is drawn more often.
    const weightedSteps = [put, put, put, put, put, writeLog, writeLog, sync, sync, ...Object.values(steps)]

    for (let i = 0; i < 400; i++) {
      const step = rng.pick(weightedSteps)
      step()
      contentAfterRecord.set(registers.syncPoint, expected)

      expect(allPages(registers)).toEqual([...expected.keys].sort(([a], [b]) => (a < b ? -1 : 1)))
      expect(registers.memberEpoch).toBe(expected.memberEpoch)
      // `keyCount` counts only synced keys, and no tombstones.
      const synced = [...(contentAfterRecord.get(registers.durable)?.keys.values() ?? [])]
      expect(registers.keyCount).toBe(synced.filter(({ value }) => value !== null).length)
      if (registers.durable === registers.syncPoint) expect(registers.unsyncedBytes).toBe(0)
    }
  },
)
