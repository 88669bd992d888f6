/** Every store of committed data must pass these tests: examples first, then random steps against a model. */

import fs from 'node:fs'
import os from 'node:os'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { isDeepStrictEqual } from 'node:util'
import * as fc from 'fast-check'
import { afterEach, beforeEach, describe, expect, test } from 'vitest'
import { SLOT_MOVE_STATE_KEY } from '../../chain/extensions/slots/slot-records.ts'
import type { CleanStore, ClientSessionRecord, StoredItem } from '../../chain/store/clean-store.ts'
import { MemoryStore } from '../../chain/store/memory-store.ts'
import { EntryBatch } from '../../protocol/codec/entry-batch.ts'
import { collectionPartKeyPrefix } from '../../protocol/collections.ts'
import type { Entry, EntryOriginRequest } from '../../protocol/entry.ts'
import { asEpoch, asKey, asMillis, asSeq, asSessionId, asSessionRequestNumber } from '../../protocol/ids.ts'
import { RowRun } from '../../protocol/rows/row-run.ts'
import { DeferredStore } from '../../storage/deferred-store.ts'
import type { DurableStore } from '../../storage/durable-store.ts'
import { DATA_FILE, PAGE_BYTES } from '../../storage/lmdb/file-options.ts'
import { openLmdbStore } from '../../storage/lmdb/lmdb-store.ts'
import { KEY_SEGMENT_BYTES } from '../../storage/lmdb/physical-keys.ts'
import { StoreModel } from '../storage/store-model.ts'

/**
 * A store under test. `disturb` does something that must change no data, such as a background flush, or
 * closing and reopening the store.
 */
interface Subject {
  readonly store: CleanStore
  disturb(how: Disturbance): Promise<void>
  close(): Promise<void>
}
type Disturbance = 'begin-flush' | 'flush' | 'reopen'

/** Keys for generated data. The LMDB store cuts the long ones into segments. */
const KEYS = [
  '',
  'a',
  'aa',
  'ab',
  'b',
  '\0',
  '\xff',
  'l'.repeat(KEY_SEGMENT_BYTES),
  ...['m', 'z', 'a'].map((end) => 'l'.repeat(4000) + end),
]
const NO_LIMIT = 1e9
/** The owner of some client sessions. The store only keeps the name, and counts the sessions that have it. */
const OWNER = 'ann/1'

let root: string
let openSubjects: Subject[]

beforeEach(() => {
  root = fs.mkdtempSync(join(os.tmpdir(), 'catenary-store-'))
  openSubjects = []
})

afterEach(async () => {
  for (const subject of openSubjects) await subject.close()
  fs.rmSync(root, { recursive: true, force: true })
})

const memory = (): Subject => ({
  store: new MemoryStore(),
  disturb: async () => {},
  close: async () => {},
})

let directoryCount = 0
/** Opens an LMDB store, by default in a new directory. `wrap` puts another store in front of it. */
function lmdb(
  wrap: (store: DurableStore) => DurableStore = (store) => store,
  directory = join(root, String(directoryCount++)),
): Subject & { readonly directory: string } {
  const open = () => wrap(openLmdbStore({ path: directory, batchDelayMs: 1 }))
  let store = open()
  return {
    directory,
    get store() {
      return store
    },
    async disturb(how) {
      if (how === 'begin-flush')
        void store.flush() // not awaited, so the next operations overlap with the flush
      else if (how === 'flush') await store.flush()
      else {
        await store.close()
        store = open()
      }
    },
    close: () => store.close(),
  }
}

const bytes = (text: string) => new Uint8Array(Buffer.from(text, 'latin1'))
/** Builds one write of an entry. An expiry of 0 means that the key never expires. */
const put = (key: string, value: string | Uint8Array, { expiresAtWallMs = 0 } = {}) => ({
  key: asKey(key),
  value: typeof value === 'string' ? bytes(value) : value,
  expiresAtWallMs: asMillis(expiresAtWallMs),
})
const del = (key: string) => ({ key: asKey(key), value: null, expiresAtWallMs: asMillis(0) })
const entry = (seq: number, ...writes: Entry['writes'][number][]): Entry => ({
  epoch: asEpoch(1),
  seq: asSeq(seq),
  origin: null,
  writes,
  sessions: null,
})
const item = (
  key: string,
  value: string,
  { version, expiresAtWallMs = 0 }: { version: number; expiresAtWallMs?: number },
): StoredItem => ({
  key: asKey(key),
  value: bytes(value),
  version: asSeq(version),
  expiresAtWallMs: asMillis(expiresAtWallMs),
})
/** Builds the client request that has caused an entry. Its result is arbitrary: the store only keeps it. */
const origin = (
  session: number,
  { requestNumber, answeredBelow }: { requestNumber: number; answeredBelow: number },
): EntryOriginRequest => ({
  session: asSessionId(session),
  requestNumber: asSessionRequestNumber(requestNumber),
  answeredBelow: asSessionRequestNumber(answeredBelow),
  result: {
    type: 'read-back',
    applied: true,
    version: asSeq(9),
    reads: [null, { value: bytes('old'), version: asSeq(3), expiresAtWallMs: asMillis(0) }],
  },
})
const text = (value: Uint8Array | undefined) =>
  value === undefined ? null : Buffer.from(value).toString('latin1')
const allItems = (store: CleanStore) => store.scan({ prefix: asKey(''), after: null, limit: NO_LIMIT })
const keysOf = (items: readonly { key: string }[]) => items.map((found) => found.key)

function edgeCaseKeys(): string[] {
  const everyByte = Array.from({ length: 256 }, (_, i) => String.fromCharCode(i))
  const long = (first: string, last: string) => first.repeat(4096 - last.length) + last
  // The LMDB store cuts long keys into segments. In the expiry index, a time of 8 bytes precedes the key, so
  // a segment ends 8 bytes earlier there.
  const lengthsNearSegmentEnds = [
    ...[-9, -8, -7, -1, 0, 1].map((offset) => KEY_SEGMENT_BYTES + offset),
    ...[-9, -8, -1, 0, 1].map((offset) => 2 * KEY_SEGMENT_BYTES + offset),
  ]
  const keys = [
    '',
    '\0',
    '\0\0',
    '\xff',
    '\xff\xff',
    '\0\xff',
    everyByte.join(''),
    ...everyByte.slice(1, 255),
    ...['\0', 'a', '\xff'].flatMap((first) => [
      long(first, ''),
      long(first, '\0'),
      long(first, '\xff'),
      long(first, 'zz'),
    ]),
    ...lengthsNearSegmentEnds.flatMap((length) => ['a'.repeat(length), `${'a'.repeat(length)}\0`]),
  ]
  return [...new Set(keys)]
}

describe.each([
  { name: 'memory', start: memory },
  { name: 'lmdb', start: () => lmdb() },
  { name: 'lmdb, deferred', start: () => lmdb((store) => new DeferredStore(store)) },
])('a clean store: $name', ({ start }) => {
  function openSubject(): Subject {
    const subject = start()
    openSubjects.push(subject)
    return subject
  }

  /** Runs `check` four times: immediately, during a flush to disk, after the flush, and after reopening. */
  async function checkAtEachStage(subject: Subject, check: (store: CleanStore) => void): Promise<void> {
    check(subject.store)
    for (const how of ['begin-flush', 'flush', 'reopen'] as const) {
      await subject.disturb(how)
      check(subject.store)
    }
  }

  test('a fresh store is empty', async () => {
    await checkAtEachStage(openSubject(), (store) => {
      expect(store.meta).toEqual({ applied: { epoch: 0, seq: 0 }, memberEpoch: 0, receivingSnapshot: false })
      expect(store.keyCount).toBe(0)
      expect(store.sessionCount).toBe(0)
      expect(allItems(store)).toHaveLength(0)
      expect(store.get(asKey('a'))).toBeNull()
    })
  })

  test('the slot records do not count as parts of collections, and do not hide a part', async () => {
    const subject = openSubject()
    subject.store.apply(entry(1, put('a', 'one'), put(SLOT_MOVE_STATE_KEY, '{}')))
    await checkAtEachStage(subject, (store) => expect([store.rowCount, store.hasParts]).toEqual([2, false]))
    subject.store.apply(entry(2, put(collectionPartKeyPrefix(asKey('h'), asSeq(2)), 'field')))
    await checkAtEachStage(subject, (store) => expect([store.rowCount, store.hasParts]).toEqual([3, true]))
  })

  test('an entry’s writes are visible at once and move `applied`', async () => {
    const subject = openSubject()
    subject.store.apply(entry(1, put('a', 'one'), put('b', 'two', { expiresAtWallMs: 500 })))
    subject.store.apply(entry(2, put('a', 'three'), del('nothing')))
    subject.store.setMeta({ memberEpoch: asEpoch(4), receivingSnapshot: true })
    await checkAtEachStage(subject, (store) => {
      expect(store.get(asKey('a'))).toEqual({ value: bytes('three'), version: 2, expiresAtWallMs: 0 })
      expect(store.get(asKey('b'))).toEqual({ value: bytes('two'), version: 1, expiresAtWallMs: 500 })
      expect(store.meta).toEqual({ applied: { epoch: 1, seq: 2 }, memberEpoch: 4, receivingSnapshot: true })
      expect(store.keyCount).toBe(2)
    })
    subject.store.apply(entry(3, del('a')))
    await checkAtEachStage(subject, (store) => {
      expect(store.get(asKey('a'))).toBeNull()
      expect(keysOf(allItems(store))).toEqual(['b'])
      expect(store.keyCount).toBe(1)
    })
  })

  test('several writes of one key in one entry: the last one counts', async () => {
    const subject = openSubject()
    subject.store.apply(entry(1, put('a', 'x'), del('a'), put('b', 'y'), put('b', 'z')))
    await checkAtEachStage(subject, (store) => expect(keysOf(allItems(store))).toEqual(['b']))
    expect(text(subject.store.get(asKey('b'))?.value)).toBe('z')
  })

  test('keys of any bytes, from empty to 4096 bytes long, are stored and listed in byte order', async () => {
    const subject = openSubject()
    const keys = edgeCaseKeys()
    // All keys expire at the same time, so `expired` lists them in byte order, too.
    const expiresAtWallMs = 7
    const valueOfKey = (key: string) => key.slice(-5)
    for (const [i, key] of keys.toReversed().entries())
      subject.store.apply(entry(i + 1, put(key, valueOfKey(key), { expiresAtWallMs })))
    const sorted = keys.toSorted()
    await checkAtEachStage(subject, (store) => {
      expect(keysOf(allItems(store))).toEqual(sorted)
      for (const key of keys) expect(text(store.get(asKey(key))?.value)).toBe(valueOfKey(key))
      expect(keysOf(store.expired(asMillis(expiresAtWallMs), NO_LIMIT))).toEqual(sorted)
      // A page of one key that starts after a key has the next key, or none at the end.
      for (const [i, key] of sorted.entries()) {
        const nextKeyIfAny = sorted.slice(i + 1, i + 2)
        const page = store.scan({ prefix: asKey(''), after: asKey(key), limit: 1 })
        expect(keysOf(page)).toEqual(nextKeyIfAny)
        // `from` is inclusive, and a zero byte makes the smallest key after this one.
        const from = { at: asMillis(expiresAtWallMs), key: asKey(`${key}\0`) }
        expect(keysOf(store.expired(from.at, 1, from))).toEqual(nextKeyIfAny)
      }
      const prefix = 'a'.repeat(KEY_SEGMENT_BYTES + 10)
      const found = store.scan({ prefix: asKey(prefix), after: null, limit: 100 })
      expect(keysOf(found)).toEqual(sorted.filter((key) => key.startsWith(prefix)))
    })
    for (const [i, key] of keys.entries()) subject.store.apply(entry(1000 + i, del(key)))
    await checkAtEachStage(subject, (store) => {
      expect(store.keyCount).toBe(0)
      expect(allItems(store)).toHaveLength(0)
    })
  })

  test('later reads and writes do not change a value that was already returned', async () => {
    const subject = openSubject()
    const sizes = [0, 1, 100, 5000, 40_000, 300_000, 2_000_000]
    for (const [i, size] of sizes.entries())
      subject.store.apply(entry(i + 1, put(`k${i}`, new Uint8Array(size).fill(i + 1))))
    await subject.disturb('reopen')
    const read = sizes.map((_, i) => subject.store.get(asKey(`k${i}`))?.value)
    const scanned = allItems(subject.store)
    for (let i = 0; i < sizes.length; i++)
      subject.store.apply(entry(100 + i, put(`k${i}`, new Uint8Array(3000).fill(99))))
    await subject.disturb('flush')
    // These reads would overwrite the earlier values if the store reused their buffer.
    for (let i = 0; i < sizes.length; i++) subject.store.get(asKey(`k${i}`))
    for (const [i, size] of sizes.entries()) {
      const expected = new Uint8Array(size).fill(i + 1)
      expect(Buffer.compare(read[i] ?? bytes('absent'), expected)).toBe(0)
      expect(Buffer.compare(scanned[i]?.value ?? bytes('absent'), expected)).toBe(0)
    }
  })

  test('scan obeys prefix, after and limit, and skips deleted keys', async () => {
    const subject = openSubject()
    const users = ['user:1', 'user:2', 'user:3', 'user:4']
    // 'use' sorts just before the prefix 'user:', and 'user;' just after it. Each value is its key at first.
    subject.store.apply(entry(1, ...['use', ...users, 'user;', 'v'].map((key) => put(key, key))))
    await subject.disturb('flush')
    subject.store.apply(entry(2, del('user:2'), put('user:25', 'new'), put('user:3', 'changed')))
    await checkAtEachStage(subject, (store) => {
      const scan = (after: string | null, limit: number) =>
        store.scan({ prefix: asKey('user:'), after: after === null ? null : asKey(after), limit })
      expect(keysOf(scan(null, 100))).toEqual(['user:1', 'user:25', 'user:3', 'user:4'])
      expect(scan(null, 3).map((found) => text(found.value))).toEqual(['user:1', 'new', 'changed'])
      expect(keysOf(scan('user:1', 1))).toEqual(['user:25'])
      expect(keysOf(scan('user:2', 10))).toEqual(['user:25', 'user:3', 'user:4'])
      expect(keysOf(scan('a', 1))).toEqual(['user:1'])
      expect(keysOf(scan('user:4', 10))).toEqual([])
      expect(keysOf(scan('z', 10))).toEqual([])
      expect(keysOf(scan(null, 0))).toEqual([])
    })
  })

  test('expired lists due keys soonest first, up to the limit, and follows later writes', async () => {
    const subject = openSubject()
    subject.store.apply(
      entry(
        1,
        put('late', 'x', { expiresAtWallMs: 300 }),
        put('soon', 'x', { expiresAtWallMs: 100 }),
        put('never', 'x'),
        put('mid', 'x', { expiresAtWallMs: 200 }),
      ),
    )
    subject.store.apply(
      entry(
        2,
        put('renewed', 'x', { expiresAtWallMs: 50 }),
        put('deleted', 'x', { expiresAtWallMs: 50 }),
        put('made permanent', 'x', { expiresAtWallMs: 50 }),
      ),
    )
    await subject.disturb('flush')
    subject.store.apply(
      entry(3, put('renewed', 'x', { expiresAtWallMs: 1000 }), del('deleted'), put('made permanent', 'x')),
    )
    await checkAtEachStage(subject, (store) => {
      expect(store.expired(asMillis(99), 10)).toEqual([])
      expect(keysOf(store.expired(asMillis(100), 10))).toEqual(['soon'])
      expect(keysOf(store.expired(asMillis(999), 10))).toEqual(['soon', 'mid', 'late'])
      expect(keysOf(store.expired(asMillis(1000), 2))).toEqual(['soon', 'mid'])
      expect(keysOf(store.expired(asMillis(1000), 9))).toEqual(['soon', 'mid', 'late', 'renewed'])
    })
  })

  test('a snapshot item replaces even a newer version, and does not move `applied`', async () => {
    const subject = openSubject()
    subject.store.apply(entry(5, put('a', 'five')))
    subject.store.putSnapshotItem(item('a', 'four', { version: 4 }))
    subject.store.putSnapshotItem(item('b', 'nine', { version: 9, expiresAtWallMs: 77 }))
    await checkAtEachStage(subject, (store) => {
      expect(text(store.get(asKey('a'))?.value)).toBe('four')
      expect(store.get(asKey('b'))).toEqual({ value: bytes('nine'), version: 9, expiresAtWallMs: 77 })
      expect(store.meta.applied.seq).toBe(5)
      expect(store.keyCount).toBe(2)
    })
    subject.store.putSnapshotItem(item('a', 'six', { version: 6 }))
    expect(text(subject.store.get(asKey('a'))?.value)).toBe('six')
  })

  test('an item’s checksum is the same in memory and on disk, and covers value and expiry', async () => {
    const subject = openSubject()
    const values = ['', 'x', 'y'.repeat(20_000)]
    const items = KEYS.map((key, i) =>
      item(key, values[i % values.length] ?? '', { version: i + 1, expiresAtWallMs: i % 2 }),
    )
    const checksums = (store: CleanStore) => {
      const run = store.readRun({ prefix: asKey(''), after: null, limit: 100, keysOnly: true })
      return [...run].map((row, i) => ({ ...row, checksum: run.checksumAt(i) }))
    }
    for (const one of items) subject.store.putSnapshotItem(one)
    const before = checksums(subject.store)
    expect(before.map((row) => row.key)).toEqual(KEYS.toSorted())
    await checkAtEachStage(subject, (store) => expect(checksums(store)).toEqual(before))
    for (const change of [{ value: bytes('z') }, { expiresAtWallMs: asMillis(7) }]) {
      for (const one of items) subject.store.putSnapshotItem({ ...one, ...change })
      const after = checksums(subject.store)
      expect(keysOf(after)).toEqual(keysOf(before))
      const unchanged = after.filter((row, i) => row.checksum === before[i]?.checksum)
      expect(unchanged).toEqual([])
    }
  })

  test('applying entries again changes nothing', async () => {
    const subject = openSubject()
    const entries = [
      entry(1, put('a', '1', { expiresAtWallMs: 5 })),
      entry(2, put('b', '2')),
      entry(3, del('a')),
      entry(4, put('a', '4')),
    ]
    for (const applied of entries) subject.store.apply(applied)
    const before = allItems(subject.store)
    await subject.disturb('flush')
    for (const applied of entries) subject.store.apply(applied)
    await checkAtEachStage(subject, (store) => {
      expect(allItems(store)).toEqual(before)
      expect(store.keyCount).toBe(2)
      expect(store.expired(asMillis(100), 10)).toEqual([])
    })
  })

  test('clear forgets everything but the epoch of membership', async () => {
    const subject = openSubject()
    subject.store.apply({
      ...entry(1, put('a', '1', { expiresAtWallMs: 5 }), put('b', '2')),
      sessions: { opens: true },
    })
    subject.store.setMeta({ memberEpoch: asEpoch(3), receivingSnapshot: true })
    await subject.disturb('flush')
    subject.store.apply(entry(2, put('c', '3')))
    subject.store.clear()
    const expectCleared = (store: CleanStore) => {
      expect(store.meta).toEqual({ applied: { epoch: 0, seq: 0 }, memberEpoch: 3, receivingSnapshot: false })
      expect(store.keyCount).toBe(0)
      expect(store.sessionCount).toBe(0)
      expect(allItems(store)).toHaveLength(0)
      expect(store.get(asKey('a'))).toBeNull()
      expect(store.expired(asMillis(9), 9)).toEqual([])
      expect(store.session(asSessionId(1))).toBeNull()
    }
    await checkAtEachStage(subject, expectCleared)
    subject.store.apply(entry(1, put('a', 'again')))
    await subject.disturb('begin-flush')
    subject.store.clear() // Clear the store while it is writing a batch to disk.
    await checkAtEachStage(subject, expectCleared)
    subject.store.apply(entry(1, put('z', 'again')))
    await checkAtEachStage(subject, (store) => expect(keysOf(allItems(store))).toEqual(['z']))
  })

  test('a session keeps its results until they are confirmed or the session expires', async () => {
    const subject = openSubject()
    const session = asSessionId(1)
    const first = origin(session, { requestNumber: 1, answeredBelow: 1 })
    const second = origin(session, { requestNumber: 2, answeredBelow: 1 })
    // With `answeredBelow`, the third request confirms that the client has the results of the first two.
    const third = origin(session, { requestNumber: 3, answeredBelow: 3 })
    // The id of a session is the seq of the entry that opens it.
    subject.store.apply({ ...entry(1), sessions: { opens: true, owner: OWNER } })
    subject.store.apply({ ...entry(2), origin: first })
    subject.store.apply({ ...entry(3), origin: second })
    await checkAtEachStage(subject, (store) => {
      expect(store.session(session)).toEqual({
        session,
        owner: OWNER,
        lastSeq: 3,
        origins: [
          { seq: 2, origin: first },
          { seq: 3, origin: second },
        ],
      })
    })
    // Read the session as a snapshot would. The result must be a copy that the next entry does not change.
    const [before] = subject.store.sessionsAfter(asSessionId(0), 1)
    subject.store.apply({ ...entry(4), origin: third })
    expect(before?.origins.length).toBe(2)
    // This entry is a replay, which must not bring the confirmed result back.
    subject.store.apply({ ...entry(3), origin: second })
    await checkAtEachStage(subject, (store) => {
      const expected = { session, owner: OWNER, lastSeq: 4, origins: [{ seq: 4, origin: third }] }
      expect(store.session(session)).toEqual(expected)
      expect(store.sessionCount).toBe(1)
      expect(store.sessionUse(OWNER).count).toBe(1)
    })
    subject.store.apply({ ...entry(5), sessions: { expired: [session] } })
    await checkAtEachStage(subject, (store) => {
      expect(store.session(session)).toBeNull()
      expect(store.sessionCount).toBe(0)
      expect(store.sessionUse(OWNER).count).toBe(0)
    })
  })

  test('the newer snapshot copy of a session wins, and sessions are listed by ascending id', async () => {
    const subject = openSubject()
    const record = (session: number, { lastSeq }: { lastSeq: number }): ClientSessionRecord => ({
      session: asSessionId(session),
      // Some sessions have an owner, and some have none.
      owner: session > 100 ? OWNER : '',
      lastSeq: asSeq(lastSeq),
      origins: [
        { seq: asSeq(lastSeq), origin: origin(session, { requestNumber: lastSeq, answeredBelow: 1 }) },
      ],
    })
    for (const session of [900, 7, 30, 1000])
      subject.store.putSnapshotSession(record(session, { lastSeq: 2000 }))
    // An older copy of session 7 arrives, and a newer copy of session 30.
    subject.store.putSnapshotSession(record(7, { lastSeq: 1500 }))
    subject.store.putSnapshotSession(record(30, { lastSeq: 2500 }))
    await checkAtEachStage(subject, (store) => {
      const page = store.sessionsAfter(asSessionId(0), 3)
      expect(page).toEqual([
        record(7, { lastSeq: 2000 }),
        record(30, { lastSeq: 2500 }),
        record(900, { lastSeq: 2000 }),
      ])
      expect(store.sessionsAfter(asSessionId(900), 3)).toEqual([record(1000, { lastSeq: 2000 })])
      expect(store.sessionsAfter(asSessionId(1000), 3)).toEqual([])
    })
  })

  test('agrees with a simple model after random operations', async () => {
    await fc.assert(
      fc.property(fc.array(arbitraryStep(), { minLength: 1, maxLength: 60 }), async (steps) => {
        const subject = start()
        const model = new StoreModel()
        try {
          for (const next of steps) await applyAndCompare(subject, model, next)
          await applyAndCompare(subject, model, { type: 'disturb', how: 'reopen' })
        } finally {
          await subject.close()
        }
      }),
      { numRuns: 40 },
    )
  })
})

describe.each([
  { name: 'lmdb', wrap: (store: DurableStore) => store },
  { name: 'lmdb, deferred', wrap: (store: DurableStore) => new DeferredStore(store) },
])('a store that crashes: $name', ({ wrap }) => {
  const crash = fc.record({ type: fc.constant('crash' as const), afterMs: fc.constantFrom(0, 0, 1, 5) })
  const steps = () =>
    fc.array(fc.oneof({ weight: 8, arbitrary: arbitraryStep() }, crash), { maxLength: 60, size: 'max' })

  test('recovers the state of its last flush, or of a later step', async () => {
    let lostCount = 0
    await fc.assert(
      fc.property(steps(), async (drawn) => {
        let subject = lmdb(wrap)
        // The steps that the store reflects, and how many of them are surely on its disk.
        let done: Step[] = []
        let flushedCount = 0
        try {
          for (const next of drawn) {
            if (next.type !== 'crash') {
              await applyAndCompare(subject, applySteps(new StoreModel(), done), next)
              done.push(next)
              if (next.type === 'disturb' && next.how !== 'begin-flush') flushedCount = done.length
              continue
            }

            if (next.afterMs > 0) await sleep(next.afterMs)
            const crashed = subject
            subject = lmdb(wrap, copyAsAfterCrash(crashed.directory))
            await crashed.close()
            flushedCount = countSurvivingSteps(subject.store, done, flushedCount)
            lostCount += done.length - flushedCount
            done = done.slice(0, flushedCount)
            expectSameAsModel(subject.store, applySteps(new StoreModel(), done))
          }
        } finally {
          await subject.close()
        }
      }),
      { numRuns: 10 },
    )
    // Some crash must have lost a step, or the test has shown nothing about recovery.
    expect(lostCount).toBeGreaterThan(0)
  })
})

/** Returns how many of the steps a recovered store reflects. Fails if it lacks a flushed one. */
function countSurvivingSteps(store: CleanStore, done: readonly Step[], flushedCount: number): number {
  const states = Array.from({ length: done.length + 1 }, (_, count) =>
    contentOf(applySteps(new MemoryStore(), done.slice(0, count))),
  )
  const found = contentOf(store)
  expect(states.slice(flushedCount)).toContainEqual(found)
  return states.findLastIndex((state) => isDeepStrictEqual(state, found))
}

/**
 * Copies a store's file as the death of its process would leave it, perhaps in the middle of a batch. The two
 * root pages are read first, because the batch writes no page to which they refer.
 */
function copyAsAfterCrash(directory: string): string {
  const [file, copy] = [join(directory, DATA_FILE), fs.mkdtempSync(join(root, 'crashed-'))]
  if (!fs.existsSync(file)) return copy
  const roots = fs.readFileSync(file).subarray(0, 2 * PAGE_BYTES)
  const rest = roots.length < 2 * PAGE_BYTES ? [] : [fs.readFileSync(file).subarray(roots.length)]
  fs.writeFileSync(join(copy, DATA_FILE), Buffer.concat([roots, ...rest]))
  return copy
}

/** Returns all that a store holds, as plain data. */
function contentOf(store: CleanStore): unknown {
  const content = [allItems(store), store.sessionsAfter(asSessionId(0), 100), store.meta]
  return JSON.parse(
    JSON.stringify(content, function (this: Record<string, unknown>, field, value) {
      return this[field] instanceof Uint8Array ? text(this[field]) : value
    }),
  )
}

const arbitraryKey = () => fc.constantFrom(...KEYS)
const arbitraryValue = () => fc.constantFrom('', 'x', 'some value', 'y'.repeat(3000), 'z'.repeat(5000))
const arbitraryExpiry = () => fc.constantFrom(0, 0, 10, 20, 30)
const arbitraryWrite = () =>
  fc.oneof(
    {
      weight: 2,
      arbitrary: fc
        .tuple(arbitraryKey(), arbitraryValue(), arbitraryExpiry())
        .map(([key, value, expiresAtWallMs]) => put(key, value, { expiresAtWallMs })),
    },
    { weight: 1, arbitrary: arbitraryKey().map(del) },
  )

const arbitraryItem = () =>
  fc
    .tuple(arbitraryKey(), arbitraryValue(), fc.integer({ min: 1, max: 40 }), arbitraryExpiry())
    .map(([key, value, version, expiresAtWallMs]) => item(key, value, { version, expiresAtWallMs }))

type Step = ReturnType<typeof arbitraryStep> extends fc.Arbitrary<infer Value> ? Value : never
function arbitraryStep() {
  const sessionNumber = fc.integer({ min: 1, max: 4 })
  return fc.oneof(
    {
      weight: 12,
      arbitrary: fc.record({
        type: fc.constant('apply' as const),
        writes: fc.array(arbitraryWrite(), { maxLength: 4 }),
        // How far the next entry's seq goes backwards. Seqs go backwards when entries are replayed onto a
        // snapshot that already has some of their effects.
        back: fc.constantFrom(0, 0, 0, 1, 3),
        // The client request behind the entry, if any, and how many earlier results it leaves unconfirmed.
        request: fc.option(
          fc
            .tuple(sessionNumber, fc.integer({ min: 1, max: 3 }))
            .map(([session, unconfirmed]) => ({ session, unconfirmed })),
        ),
        sessions: fc.constantFrom(
          null,
          { opens: true },
          { opens: true, owner: OWNER },
          { expired: [asSessionId(1), asSessionId(2)] },
        ),
      }),
    },
    {
      weight: 3,
      arbitrary: fc.record({
        type: fc.constant('item' as const),
        item: arbitraryItem(),
      }),
    },
    {
      weight: 6,
      arbitrary: fc.record({
        type: fc.constant('run' as const),
        items: fc.uniqueArray(arbitraryItem(), { selector: ({ key }) => key, maxLength: 5 }),
        // Whether the run has only keys after those of the store, which the LMDB store appends.
        isAtEnd: fc.boolean(),
      }),
    },
    {
      weight: 1,
      arbitrary: fc.record({
        type: fc.constant('session' as const),
        session: sessionNumber,
        lastSeq: fc.integer({ min: 1, max: 40 }),
      }),
    },
    { weight: 1, arbitrary: fc.constant({ type: 'clear' as const }) },
    { weight: 2, arbitrary: fc.record({ type: fc.constant('delete-item' as const), key: arbitraryKey() }) },
    { weight: 1, arbitrary: fc.constant({ type: 'delete-sessions' as const }) },
    {
      weight: 4,
      arbitrary: fc.record({
        type: fc.constant('disturb' as const),
        how: fc.constantFrom<Disturbance>('begin-flush', 'begin-flush', 'flush', 'reopen'),
      }),
    },
  )
}

async function applyAndCompare(subject: Subject, model: StoreModel, next: Step): Promise<void> {
  if (next.type === 'disturb') await subject.disturb(next.how)
  for (const store of [subject.store, model]) applySteps(store, [next])
  expectSameAsModel(subject.store, model)
}

/** Applies steps to a store or to the model, and returns it. Disturbances change no data, and are skipped. */
function applySteps<Store extends Omit<CleanStore, 'readRun'>>(store: Store, steps: readonly Step[]): Store {
  for (const next of steps) {
    if (next.type === 'item') store.putSnapshotItem(next.item)
    if (next.type === 'run') {
      const last = next.isAtEnd
        ? store.scan({ prefix: asKey(''), after: null, limit: NO_LIMIT }).at(-1)
        : undefined
      const items = next.items.filter(({ key }) => last === undefined || key > last.key)
      store.putSnapshotRun(RowRun.of(items.sort((a, b) => (a.key < b.key ? -1 : 1))))
    }
    if (next.type === 'clear') store.clear()
    if (next.type === 'delete-item') store.deleteSnapshotItem(asKey(next.key))
    if (next.type === 'delete-sessions') store.deleteSessions()
    if (next.type === 'session') {
      const { session, lastSeq } = next
      const origins = [
        { seq: asSeq(lastSeq), origin: origin(session, { requestNumber: 1, answeredBelow: 1 }) },
      ]
      const owner = lastSeq % 2 === 0 ? OWNER : ''
      store.putSnapshotSession({ session: asSessionId(session), owner, lastSeq: asSeq(lastSeq), origins })
    }
    if (next.type === 'apply') {
      const seq = Math.max(1, store.meta.applied.seq + 1 - next.back)
      const request =
        next.request === null
          ? null
          : origin(next.request.session, {
              requestNumber: seq,
              answeredBelow: Math.max(1, seq - next.request.unconfirmed),
            })
      const plain = { ...entry(seq, ...next.writes), origin: request, sessions: next.sessions }
      // Alternate between encoded entries, which a chain applies, and the plain ones of the other protocols.
      if (seq % 2 === 0) store.applyBatch(EntryBatch.of([plain]))
      else store.apply(plain)
    }
  }
  return store
}

function expectSameAsModel(store: CleanStore, model: StoreModel): void {
  const items = allItems(store)
  expect(items).toEqual(model.items())
  expect(store.keyCount).toBe(items.length)
  expect(store.meta).toEqual(model.meta)
  for (const key of KEYS) expect(store.get(asKey(key))).toEqual(model.get(asKey(key)))
  for (const after of KEYS) {
    const page = { prefix: asKey(after.slice(0, 1)), after: asKey(after), limit: 3 }
    expect(store.scan(page)).toEqual(model.scan(page))
    for (const keysOnly of [false, true]) {
      const expected = RowRun.of(model.scan(page), { withoutValues: keysOnly })
      expect(Buffer.compare(store.readRun({ ...page, keysOnly }).bytes, expected.bytes)).toBe(0)
    }
  }
  for (const { at, limit } of [
    { at: 10, limit: 100 },
    { at: 30, limit: 100 },
    { at: 30, limit: 2 },
  ]) {
    for (const from of [undefined, ...model.expired(asMillis(at), 3)])
      expect(store.expired(asMillis(at), limit, from)).toEqual(model.expired(asMillis(at), limit, from))
  }
  expect(store.sessionsAfter(asSessionId(0), 100)).toEqual(model.sessionsAfter(asSessionId(0), 100))
  expect(store.sessionCount).toBe(model.sessionCount)
  for (const owner of ['', OWNER, undefined]) expect(store.sessionUse(owner)).toEqual(model.sessionUse(owner))
}
