/**
 * A compaction copies the live rows of a store into a new file. A store in memory is the model for its
 * content.
 */
import fs from 'node:fs'
import os from 'node:os'
import { join } from 'node:path'
import { afterEach, beforeEach, expect, test, vi } from 'vitest'
import { MemoryStore } from '../../chain/store/memory-store.ts'
import type { Entry } from '../../protocol/entry.ts'
import { asEpoch, asKey, asMillis, asSeq } from '../../protocol/ids.ts'
import { type LmdbStore, openLmdbStore } from '../../storage/lmdb/lmdb-store.ts'

/** The size of a compaction's steps, for tests that need many. `compact` calls its callback before each. */
const STEP_BYTES = 64 * 1024
const KEY_COUNT = 1500

let directory: string
let stores: LmdbStore[]
let model: MemoryStore
let seq: number

beforeEach(() => {
  directory = fs.mkdtempSync(join(os.tmpdir(), 'catenary-compaction-'))
  stores = []
  model = new MemoryStore()
  seq = 0
})

afterEach(async () => {
  vi.restoreAllMocks()
  for (const store of stores) await store.close().catch(() => {})
  fs.rmSync(directory, { recursive: true, force: true })
})

function openStore(name = 'store'): LmdbStore {
  const store = openLmdbStore({ path: join(directory, name) })
  stores.push(store)
  return store
}

/** Every seventh key is too long for LMDB. The store keeps the ends of such keys in a table of their own. */
const keyOf = (i: number) => asKey(`${i % 7 === 0 ? `${i % 3}`.repeat(2000) : 'k'}${i}`)

/**
 * Writes the key with this number to the store and the model, or deletes it if `valueBytes` is null. The
 * value of every third entry has an expiry time, so that the expiry index has rows too.
 */
function write(store: LmdbStore, i: number, valueBytes: number | null): void {
  const value = valueBytes === null ? null : new Uint8Array(valueBytes).fill(seq)
  const expiresAtWallMs = asMillis(value !== null && seq % 3 === 0 ? 1000 + seq : 0)
  const writes = [{ key: keyOf(i), value, expiresAtWallMs }]
  const entry: Entry = { epoch: asEpoch(1), seq: asSeq(++seq), origin: null, writes, sessions: null }
  store.apply(entry)
  model.apply(entry)
}

/** Returns a store with a few large values, in which only the keys 0, 3, 6 and so on were not deleted. */
async function storeWithDeletions(): Promise<LmdbStore> {
  const store = openStore()
  for (let i = 0; i < KEY_COUNT; i++) write(store, i, i % 50 === 0 ? 20_000 : 500)
  await store.flush()
  for (let i = 0; i < KEY_COUNT; i++) if (i % 3 !== 0) write(store, i, null)
  await store.flush()
  return store
}

const EVERYTHING = { prefix: asKey(''), after: null, limit: 1e6 }
/** Summarizes each item in a short line. The end of a key is enough to identify it. */
const summarize = (items: ReturnType<LmdbStore['scan']>) =>
  items.map(({ key, value, version }) => `${key.slice(-8)} ${version} ${value.length} ${value[0]}`)
const contentOf = (store: LmdbStore | MemoryStore) => ({
  items: summarize(store.scan(EVERYTHING)),
  expired: store.expired(asMillis(1e9), 1e6).map(({ key, at }) => `${key.slice(-8)} ${at}`),
  keyCount: store.keyCount,
  applied: store.meta.applied,
})
const filesOf = (name = 'store') => fs.readdirSync(join(directory, name)).sort()
const ONLY_THE_STORE = ['data.mdb', 'lock.mdb']

test('the file shrinks, and the store has the same content, also after a restart', async () => {
  const store = await storeWithDeletions()
  const before = store.file.size
  expect(before.fileBytes).toBe(fs.statSync(join(directory, 'store', 'data.mdb')).size)
  expect(before.usedBytes).toBeLessThan(before.fileBytes / 2)
  await store.file.compact(() => {})
  expect(store.file.size.fileBytes).toBeLessThan(before.fileBytes / 2)
  // `share` is the progress of a running compaction, and null if there is none.
  expect(store.file.compactions).toEqual({ count: 1, share: null, problem: null })
  expect(filesOf()).toEqual(ONLY_THE_STORE)
  expect(contentOf(store)).toEqual(contentOf(model))
  write(store, 1, 10)
  await store.close()
  expect(contentOf(openStore())).toEqual(contentOf(model))
})

const CLEAR_STEP = 4

test.for([
  { changes: 'writes', clearAtStep: null },
  { changes: 'writes and a clear', clearAtStep: CLEAR_STEP },
])('$changes during the copy reach the new file', async ({ clearAtStep }) => {
  const store = await storeWithDeletions()
  let steps = 0
  await store.file.compact(() => {
    steps++
    if (steps === clearAtStep) {
      store.clear()
      model.clear()
    }
    // The prime 7919 scatters the writes over the old keys and 200 new ones.
    for (let n = 0; n < 40; n++) write(store, (seq * 7919) % (KEY_COUNT + 200), n % 3 === 0 ? null : 100)
    void store.flush()
  }, STEP_BYTES)
  expect(steps).toBeGreaterThanOrEqual(CLEAR_STEP)
  await store.close()
  expect(contentOf(openStore())).toEqual(contentOf(model))
})

test('a snapshot keeps its state through two compactions', async () => {
  const store = await storeWithDeletions()
  const snapshot = store.snapshot()
  const expected = contentOf(model).items
  // The keys 0 and 3 are among those that still exist.
  for (const i of [0, 3]) {
    write(store, i, null)
    await store.flush()
    await store.file.compact(() => {})
  }
  expect(summarize([...snapshot.runs()].flatMap((run) => [...run]))).toEqual(expected)
  expect(contentOf(store)).toEqual(contentOf(model))
})

test('a crash at any step leaves a whole store, and the next start deletes the copy', async () => {
  const store = await storeWithDeletions()
  // An image is a copy of the store's folder, as a crash would leave it.
  const images: string[] = []
  const saveCrashImage = () => {
    images.push(`crash-${images.length}`)
    fs.cpSync(join(directory, 'store'), join(directory, images.at(-1) ?? ''), { recursive: true })
  }
  // Save an image before each step, and after each of the renames that put the copy in place.
  const { rename } = fs.promises
  vi.spyOn(fs.promises, 'rename').mockImplementation((from, to) => rename(from, to).then(saveCrashImage))
  await store.file.compact(saveCrashImage, 8 * STEP_BYTES)
  // The image before the last one still has the folder of the copy.
  expect(filesOf(images.at(-2))).toEqual(['compacting', ...ONLY_THE_STORE])
  for (const image of images) {
    expect(contentOf(openStore(image))).toEqual(contentOf(model))
    expect(filesOf(image)).toEqual(ONLY_THE_STORE)
  }
})

test('an abandoned compaction leaves no copy, and the next one works', async () => {
  const store = await storeWithDeletions()
  // Give up as soon as some rows are copied.
  const refuse = ({ share }: { share: number }) => {
    if (share > 0) throw new Error('no room')
  }
  await expect(store.file.compact(refuse, STEP_BYTES)).rejects.toThrow('no room')
  expect(store.file.compactions).toEqual({ count: 0, share: null, problem: 'no room' })
  expect(filesOf()).toEqual(ONLY_THE_STORE)
  write(store, 0, 10)
  await store.file.compact(() => {})
  expect(contentOf(store)).toEqual(contentOf(model))
})

test('closing the store ends a compaction, and deletes the copy', async () => {
  const store = await storeWithDeletions()
  // Steps of one byte keep the compaction running until the close.
  const rejected = expect(store.file.compact(() => {}, 1)).rejects.toThrow('the store was closed')
  write(store, 0, 10)
  await store.close()
  expect(filesOf()).toEqual(ONLY_THE_STORE)
  await rejected
  expect(contentOf(openStore())).toEqual(contentOf(model))
})

/** Returns a store whose compaction has failed because this file could not be replaced. */
async function storeAfterFailedRename(file: string): Promise<LmdbStore> {
  const store = await storeWithDeletions()
  const { rename } = fs.promises
  vi.spyOn(fs.promises, 'rename').mockImplementation((from, to) =>
    String(to).endsWith(file) ? Promise.reject(new Error('EIO')) : rename(from, to),
  )
  await expect(store.file.compact(() => {})).rejects.toThrow('EIO')
  return store
}

test('if the data file cannot be replaced, the store goes on with the old one', async () => {
  const store = await storeAfterFailedRename('data.mdb')
  write(store, 0, 10)
  await store.flush()
  expect(store.failure).toBeNull()
  expect(contentOf(store)).toEqual(contentOf(model))
})

test('if the lock file cannot be replaced, the store writes no more, but its reads stay right', async () => {
  const store = await storeAfterFailedRename('lock.mdb')
  write(store, 0, 10)
  await expect(store.flush()).rejects.toThrow('cannot be written')
  expect(store.failure).not.toBeNull()
  expect(contentOf(store)).toEqual(contentOf(model))
})
