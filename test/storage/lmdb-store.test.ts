/** Tests what is special about the store on LMDB: its caches and buffers, and how writes reach its file. */
import { spawnSync } from 'node:child_process'
import fs from 'node:fs'
import os from 'node:os'
import { join } from 'node:path'
import { setImmediate as nextIteration } from 'node:timers/promises'
import { pathToFileURL } from 'node:url'
import * as fc from 'fast-check'
import { afterEach, beforeEach, describe, expect, test, vi } from 'vitest'
import { EntryPacker } from '../../protocol/codec/entry-batch.ts'
import { FieldReader } from '../../protocol/codec/field-reader.ts'
import type { Entry } from '../../protocol/entry.ts'
import { asEpoch, asKey, asMillis, asSeq } from '../../protocol/ids.ts'
import { RowRun } from '../../protocol/rows/row-run.ts'
import { CheckedDatabase } from '../../storage/lmdb/checked-database.ts'
import { type LmdbStore, type LmdbStoreOptions, openLmdbStore } from '../../storage/lmdb/lmdb-store.ts'
import { KEY_SEGMENT_BYTES, PHYSICAL_KEY_ENCODER } from '../../storage/lmdb/physical-keys.ts'
import { builtEntry } from '../support/cluster.ts'

let path: string
let openStores: LmdbStore[]

beforeEach(() => {
  path = fs.mkdtempSync(join(os.tmpdir(), 'catenary-lmdb-'))
  openStores = []
})

afterEach(async () => {
  vi.restoreAllMocks()
  for (const store of openStores) await store.close().catch(() => {})
  fs.rmSync(path, { recursive: true, force: true })
})

function start(options: Partial<LmdbStoreOptions> = {}): LmdbStore {
  const store = openLmdbStore({ path: join(path, 'store'), ...options })
  openStores.push(store)
  return store
}

const entry = (seq: number, key: string, value: Uint8Array): Entry => ({
  epoch: asEpoch(1),
  seq: asSeq(seq),
  origin: null,
  writes: [{ key: asKey(key), value, expiresAtWallMs: asMillis(0) }],
  sessions: null,
})

/** Returns the run with this number, of 100 keys that expire. */
const numberedRun = (number: number) =>
  RowRun.of(
    Array.from({ length: 100 }, (_, i) => ({
      key: asKey(`k${100_000 + 100 * number + i}`),
      value: new Uint8Array(100).fill(i),
      version: asSeq(1),
      expiresAtWallMs: asMillis(5),
    })),
  )

test('a scan of keys ends early if it has had to copy too many values from the file', async () => {
  const written = start()
  for (const [i, key] of ['a', 'b', 'c'].entries()) written.apply(entry(i + 1, key, new Uint8Array(20_000)))
  await written.close()
  const store = start()
  const range = { prefix: asKey(''), after: null, limit: 100, keysOnly: true }
  expect(store.scan({ ...range, leftOutBytesMax: 30_000 }).map(({ key }) => key)).toEqual(['a', 'b'])
  expect(store.scan(range).map(({ key }) => key)).toEqual(['a', 'b', 'c'])
})

test('long runs have the items of a scan, also beside changes in memory and in a snapshot', async () => {
  // The keys with these endings are long, or just not, or follow the end of a prefix.
  const endings = [
    '',
    '\0',
    '\xff',
    '\xff\xff',
    ...[-4, -3, 9].map((more) => 'l'.repeat(KEY_SEGMENT_BYTES + more)),
  ]
  const key = fc.tuple(fc.integer({ min: 100, max: 399 }), fc.constantFrom(...endings))
  const changes = fc.array(fc.tuple(key, fc.constantFrom(null, 0, 50, 5000)), { maxLength: 12 })
  const range = fc.record({
    prefix: fc.constantFrom('', 'k2', 'k25').map(asKey),
    after: fc.option(key.map(([number, ending]) => asKey(`k${number}${ending}`))),
    limit: fc.constantFrom(64, 100, 1000),
    bytesMax: fc.constantFrom(1500, Infinity),
  })
  const store = start()
  const copies = vi.spyOn(CheckedDatabase.prototype, 'copyRows')
  let seq = 0
  const change = (some: typeof changes extends fc.Arbitrary<infer List> ? List : never) => {
    for (const [[number, ending], bytes] of some) {
      const { writes, ...header } = entry(++seq, `k${number}${ending}`, new Uint8Array(bytes ?? 0).fill(seq))
      store.apply({
        ...header,
        writes: writes.map((one) => (bytes === null ? { ...one, value: null } : one)),
      })
    }
  }
  const expectRun = (run: RowRun, expected: RowRun) => {
    if (Buffer.compare(run.bytes, expected.bytes) !== 0) expect([...run]).toEqual([...expected])
    expect(Buffer.compare(run.bytes, expected.bytes)).toBe(0)
  }
  await fc.assert(
    fc.property(changes, changes, changes, fc.array(range), async (stored, inMemory, later, ranges) => {
      store.clear()
      change(Array.from({ length: 300 }, (_, i) => [[100 + i, ''], 50]))
      change(stored)
      await store.flush()
      change(inMemory)
      for (const options of ranges) {
        expectRun(store.readRun(options), RowRun.of(store.scan(options)))
        const all = { ...options, bytesMax: Infinity }
        expectRun(
          store.readRun({ ...all, keysOnly: true }),
          RowRun.of(store.scan(all), { withoutValues: true }),
        )
      }
      const before = RowRun.of(store.scan({ prefix: asKey(''), after: null, limit: Infinity }))
      const snapshot = store.snapshot()
      change(later)
      await store.flush()
      expectRun(RowRun.concat([...snapshot.runs()]), before)
      snapshot.close()
    }),
    { numRuns: 40 },
  )
  expect(copies).toHaveBeenCalled()
})

test('runs after the last key are appended without a lookup of their keys, also after a restart', async () => {
  const first = start()
  first.putSnapshotRun(numberedRun(0))
  await first.close()
  const store = start()
  const lookups = vi.spyOn(CheckedDatabase.prototype, 'get')
  for (const number of [1, 2]) store.putSnapshotRun(numberedRun(number))
  await store.flush()
  expect(lookups).not.toHaveBeenCalled()
  expect(store.keyCount).toBe(300)
  expect(store.expired(asMillis(5), 1000)).toHaveLength(300)
  expect(() => [...store.checkRows(null)]).not.toThrow()
})

test('appended runs reach the copy of a running compaction, and stay out of an open snapshot', async () => {
  const store = start()
  for (const number of [0, 1]) store.putSnapshotRun(numberedRun(number))
  const snapshot = store.snapshot()
  await store.flush()
  let runCount = 2
  await store.file.compact(() => {
    if (runCount === 6) return
    store.putSnapshotRun(numberedRun(runCount++))
    void store.flush()
  }, 4096)
  await store.flush()
  const expected = Array.from({ length: 6 }, (_, number) => [...numberedRun(number)]).flat()
  expect([...snapshot.runs()].flatMap((run) => [...run])).toEqual(expected.slice(0, 200))
  expect([...store.readRun({ prefix: asKey(''), after: null, limit: 1000 })]).toEqual(expected)
  expect(() => [...store.checkRows(null)]).not.toThrow()
})

test('a value that was read from the file shares no buffer with the values of requests', async () => {
  const store = start()
  store.apply(entry(1, 'k', Uint8Array.of(1)))
  await store.flush()
  // Decode a value as a request would: the bytes are its length, 1, and its content. This is done before and
  // after the read, because a shared pool might begin a new buffer in between.
  const bufferOfRequestValue = () => new FieldReader(Uint8Array.of(1, 7)).bytes().buffer
  const before = bufferOfRequestValue()
  const bufferOfStoredValue = store.get(asKey('k'))?.value.buffer
  const after = bufferOfRequestValue()
  // Small values are allocated from pooled buffers of 8 KiB.
  expect(bufferOfStoredValue?.byteLength).toBe(8192)
  expect(bufferOfStoredValue).not.toBe(before)
  expect(bufferOfStoredValue).not.toBe(after)
})

test('after many absent keys, the store first checks for absence, until it finds a row again', async () => {
  // LMDB encodes the key once for each search.
  const searches = vi.spyOn(PHYSICAL_KEY_ENCODER, 'writeKey')
  const store = start()
  for (let i = 10; i < 50; i++) store.apply(entry(i, `row ${i}`, Uint8Array.of(i)))
  await store.flush()
  const read = (key: string) => {
    searches.mockClear()
    return { byte: store.get(asKey(key))?.value[0], searches: searches.mock.calls.length }
  }
  // The keys that end in x are absent, and each lies between two other rows.
  for (let i = 10; i < 30; i++) read(`row ${i}x`)

  // Two searches find the rows on both sides, which proves the absence. A search for the key itself is saved.
  expect(read('row 30x')).toEqual({ byte: undefined, searches: 2 })
  // The check for absence finds the key at once, and a second search reads its value.
  expect(read('row 31')).toEqual({ byte: 31, searches: 2 })
  // Now the store searches for the key itself first.
  expect(read('row 32')).toEqual({ byte: 32, searches: 1 })
})

test('keys and values of every short length are read back from the file', async () => {
  const store = start()
  const items = Array.from({ length: 300 }, (_, length) => ({
    key: asKey('\xe9'.repeat(length)),
    value: Uint8Array.from({ length }, (_, i) => length + 37 * i),
  }))
  for (const [i, { key, value }] of items.entries()) store.apply(entry(i + 1, key, value))
  await store.flush()
  for (const { key, value } of items) expect(store.get(key)?.value).toEqual(value)
  expect(store.scan({ prefix: asKey(''), after: null, limit: 300 })).toMatchObject(items)
})

test('the metadata is copied only after it has changed', () => {
  const store = start()
  store.apply(entry(1, 'k', Uint8Array.of(1)))
  const before = store.meta
  expect(store.meta).toBe(before)
  store.apply(entry(2, 'k', Uint8Array.of(2)))
  expect(store.meta.applied.seq).toBe(2)
  expect(before.applied.seq, 'the earlier copy is unchanged').toBe(1)
})

test('an unflushed value does not keep the buffer of its entry in memory while other keys are rewritten', async () => {
  const store = start()
  const packer = new EntryPacker()
  const first = packer.encode(entry(1, 'cold', Uint8Array.of(1, 2, 3)))
  store.applyBatch(first)
  const entryBuffer = first.bytes.buffer
  expect(store.get(asKey('cold'))?.value.buffer).toBe(entryBuffer)

  // Overwrite another key with 3 MB in total, without a flush.
  for (let seq = 2; seq <= 3000; seq++)
    store.applyBatch(packer.encode(entry(seq, 'hot', new Uint8Array(1000).fill(seq))))
  const usesEntryBuffer = store.get(asKey('cold'))?.value.buffer === entryBuffer
  expect(usesEntryBuffer).toBe(false)

  const values = () => ({ cold: store.get(asKey('cold'))?.value, hot: store.get(asKey('hot'))?.value })
  const expected = { cold: Uint8Array.of(1, 2, 3), hot: new Uint8Array(1000).fill(3000 % 256) }
  expect(values()).toEqual(expected)
  await store.flush()
  expect(values()).toEqual(expected)
})

describe('reaching the disk', () => {
  test('flush returns a position that covers the call, and onFlushed never goes back', async () => {
    const flushed: number[] = []
    const store = start({ batchKeys: 50, onFlushed: ({ seq }) => flushed.push(seq) })
    for (let seq = 1; seq <= 1000; seq++) {
      store.apply(entry(seq, `k${seq % 300}`, new Uint8Array(100)))
      if (seq % 200 === 0) expect((await store.flush()).seq).toBe(seq)
      if (seq % 30 === 0) await nextIteration()
    }
    expect(flushed).toEqual(flushed.toSorted((a, b) => a - b))
    expect(flushed.at(-1)).toBe(1000)
    // Full batches were written between the five calls of `flush`.
    expect(flushed.length).toBeGreaterThan(10)
    expect(store.flushedPosition).toEqual({ epoch: 1, seq: 1000 })
    expect(store.overlayBytes, 'no write waits in memory').toBe(0)
  })

  test('unflushed writes reach the disk after the batch delay', async () => {
    const store = start({ batchDelayMs: 5 })
    store.apply(entry(1, 'a', new Uint8Array(1)))
    await expect.poll(() => store.flushedPosition.seq).toBe(1)
  })

  test('unflushed writes reach the disk when they fill a batch', async () => {
    const flushed: number[] = []
    const store = start({
      batchDelayMs: 3_600_000,
      batchBytes: 10_000,
      onFlushed: ({ seq }) => flushed.push(seq),
    })
    store.apply(entry(1, 'a', new Uint8Array(1)))
    store.apply(entry(2, 'b', new Uint8Array(20_000)))
    await expect.poll(() => flushed).toEqual([2])
  })

  test('flushes that overlap all resolve', async () => {
    const store = start()
    const positions = Array.from({ length: 20 }, (_, i) => {
      store.apply(entry(i + 1, `k${i}`, new Uint8Array(10)))
      return store.flush()
    })
    for (const [i, position] of (await Promise.all(positions)).entries()) {
      expect(position.seq).toBeGreaterThanOrEqual(i + 1)
    }
    expect((await store.flush()).seq).toBe(20)
  })

  test('a copy of the file after a flush is the whole state: nothing is kept elsewhere', async () => {
    const store = start()
    for (let seq = 1; seq <= 5000; seq++) store.apply(entry(seq, `k${seq % 700}`, Buffer.from(String(seq))))
    await store.flush()
    fs.mkdirSync(join(path, 'copy'))
    fs.copyFileSync(join(path, 'store', 'data.mdb'), join(path, 'copy', 'data.mdb'))
    const copy = start({ path: join(path, 'copy') })
    expect(copy.meta.applied.seq).toBe(5000)
    expect(copy.keyCount).toBe(700)
    const everything = { prefix: asKey(''), after: null, limit: 1000 }
    expect(copy.scan(everything)).toEqual(store.scan(everything))
  })

  test('a new store answers reads and takes a snapshot before its first batch creates its file', async () => {
    const store = start()
    store.apply(entry(1, 'a', new Uint8Array(1)))
    const everything = { prefix: asKey(''), after: null, limit: 10 }
    const seen = () => ({
      absentKey: store.get(asKey('b')),
      scannedCount: store.scan(everything).length,
      expired: store.expired(asMillis(1), 1),
    })
    expect(seen()).toEqual({ absentKey: null, scannedCount: 1, expired: [] })
    expect(fs.readdirSync(join(path, 'store'))).not.toContain('data.mdb')
    const snapshot = store.snapshot()
    await store.flush()
    expect([...snapshot.runs()].flatMap((run) => [...run])).toHaveLength(1)
    expect(fs.readdirSync(join(path, 'store'))).toContain('data.mdb')
    expect(seen()).toEqual({ absentKey: null, scannedCount: 1, expired: [] })
  })

  test('a file whose keys are written again and again reuses its pages', async () => {
    const store = start()
    const sizes: number[] = []
    // Write the same 500 keys twenty times, and flush after each round.
    for (let seq = 1; seq <= 10_000; seq++) {
      store.apply(entry(seq, `k${seq % 500}`, new Uint8Array(100)))
      if (seq % 500 !== 0) continue
      await store.flush()
      sizes.push(fs.statSync(join(path, 'store', 'data.mdb')).size)
    }
    const steadySize = sizes[4] ?? 0 // the file has reached it by the fifth flush
    expect(sizes.at(-1)).toBeLessThan(1.5 * steadySize)
  })

  test('a process that exits finishes the batch that it is writing, and keeps its exit status', () => {
    const module = pathToFileURL(join(builtEntry(), '../../storage/lmdb/lmdb-store.js'))
    const script = `
      const store = (await import('${module}')).openLmdbStore({ path: process.argv[1] })
      await store.flush()
      const value = new Uint8Array(20_000)
      const writes = Array.from({ length: 1000 }, (_, i) => ({ key: 'k' + i, value, expiresAtWallMs: 0 }))
      store.apply({ epoch: 1, seq: 1, origin: null, writes, sessions: null })
      store.flush()
      // A second batch makes the first one urgent, so that it is encoded and handed over at once.
      store.setMeta({})
      store.flush()
      setImmediate(() => process.exit(3))`
    const nodeArguments = ['--input-type=module', '--eval', script, join(path, 'store')]
    expect(
      spawnSync(process.execPath, nodeArguments, { timeout: 60_000, killSignal: 'SIGKILL' }).status,
    ).toBe(3)
    expect(start().keyCount).toBe(1000)
  })

  test('a store of 30,000 keys has the same key count after a restart', async () => {
    const store = start()
    for (let seq = 1; seq <= 30_000; seq++) {
      store.apply(entry(seq, `key:${seq}`, new Uint8Array(100)))
      if (seq % 1000 === 0) await nextIteration()
    }
    await store.close()
    expect(start().keyCount).toBe(30_000)
  })
})

test('a new store does not bring a deleted data directory back', () => {
  const data = join(path, 'deleted')
  expect(() => start({ path: join(data, 'chains', 'c0') })).toThrow(/ENOENT/)
  expect(fs.existsSync(data)).toBe(false)
})
