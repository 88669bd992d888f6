/** A snapshot of a store shows one state, however the store changes while the snapshot is read. */
import { mkdtempSync, readdirSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterAll, expect, test } from 'vitest'
import type { Entry } from '../../protocol/entry.ts'
import { asEpoch, asKey, asMillis, asSeq } from '../../protocol/ids.ts'
import type { StoreSnapshot } from '../../storage/durable-store.ts'
import { openLmdbStore } from '../../storage/lmdb/lmdb-store.ts'

const path = mkdtempSync(join(tmpdir(), 'catenary-snapshot-'))
afterAll(() => rmSync(path, { recursive: true, force: true }))

const ANY_EXPIRY_MS = 77

/** Returns one write of an entry. The value null deletes the key. */
const write = (key: string, value: string | null) => ({
  key: asKey(key),
  value: value === null ? null : new Uint8Array(Buffer.from(value)),
  expiresAtWallMs: asMillis(value === null ? 0 : ANY_EXPIRY_MS),
})
const entry = (seq: number, ...writes: Entry['writes'][number][]): Entry => ({
  epoch: asEpoch(2),
  seq: asSeq(seq),
  origin: null,
  writes,
  sessions: null,
})

/** Lists the items as `key=value@version`. */
const listItems = (snapshot: StoreSnapshot): string[] =>
  [...snapshot.runs()].flatMap((run) =>
    [...run].map((item) => `${item.key}=${Buffer.from(item.value)}@${item.version}`),
  )

const LONG_KEY = 'l'.repeat(3000)

test('a snapshot is unchanged while rows on the disk and in unflushed batches are changed, deleted and flushed', async () => {
  const store = openLmdbStore({ path: join(path, 'store'), batchDelayMs: 1 })
  // A value says where its row is: on the disk, in the sealed batch (which is being written), or in the
  // active batch (which takes the new writes). A version is the seq of the entry.
  store.apply(entry(1, write('a', 'disk'), write('b', 'disk'), write('c', 'disk'), write(LONG_KEY, 'disk')))
  await store.flush()
  store.apply(entry(2, write('b', 'sealed'), write('d', 'sealed')))
  const flushing = store.flush() // seals the batch, and begins to write it
  store.apply(entry(3, write('c', null), write('e', 'active')))

  const snapshot = store.snapshot()
  const expected = ['a=disk@1', 'b=sealed@2', 'd=sealed@2', 'e=active@3', `${LONG_KEY}=disk@1`]
  expect(snapshot.applied).toEqual({ epoch: 2, seq: 3 })
  expect(snapshot.keyCount).toBe(expected.length)
  expect(listItems(snapshot)).toEqual(expected)

  // Delete, overwrite and create keys. Entry 21 also changes long keys. Every fifth entry is flushed.
  for (let seq = 4; seq < 40; seq++) {
    const writes = [write('a', null), write('b', `${seq}`), write('c', `${seq}`), write(`n${seq}`, '')]
    if (seq === 21) writes.push(write(LONG_KEY, null), write('m'.repeat(3000), 'new'))
    store.apply(entry(seq, ...writes))
    if (seq % 5 === 0) await store.flush()
    expect(listItems(snapshot)).toEqual(expected)
    await new Promise((resolve) => setImmediate(resolve))
  }
  await flushing
  await store.flush()

  // A second snapshot has the new state, and keeps it when the first one is closed.
  const later = store.snapshot()
  expect(listItems(later)).not.toEqual(expected)
  expect(listItems(snapshot)).toEqual(expected)

  snapshot.close()
  expect(later.get(asKey('a'))).toBeNull()
  expect(later.get(asKey('d'))?.version).toBe(2)
  await store.close()
})

async function openWithSnapshot(name: string) {
  const store = openLmdbStore({ path: join(path, name) })
  store.apply(entry(1, write('a', 'disk')))
  await store.flush()
  return { store, snapshot: store.snapshot() }
}

test('a snapshot may be closed twice, and cannot be read afterwards', async () => {
  const { store, snapshot } = await openWithSnapshot('closed')
  const other = store.snapshot() // the second close must not end this one
  snapshot.close()
  snapshot.close()
  expect(() => listItems(snapshot)).toThrow(/was closed/)
  expect(listItems(other)).toEqual(['a=disk@1'])
  await store.close()
})

test('a snapshot cannot be read after its store was emptied or closed', async () => {
  const { store, snapshot } = await openWithSnapshot('emptied')
  store.clear()
  await store.flush()
  expect(() => listItems(snapshot)).toThrow('the store was emptied')

  await store.close()
  expect(() => listItems(snapshot)).toThrow(/was closed/)
})

test('a snapshot pins no pages, and lets its reader pause among the keys that were created later', async () => {
  const folder = join(path, 'busy')
  const store = openLmdbStore({ path: folder })
  const keys = Array.from({ length: 2000 }, (_, i) => `k${1000 + i}`)
  let seq = 0
  const writeAll = async ({ suffix = '' } = {}) => {
    seq++
    store.apply(entry(seq, ...keys.map((key) => write(key + suffix, `${seq}`.padEnd(100)))))
    await store.flush()
  }
  // The file reaches its steady size after a few rounds.
  for (let i = 0; i < 4; i++) await writeAll()
  const snapshot = store.snapshot()
  const { fileBytes } = store.file.size
  const expected = listItems(snapshot)
  expect(expected).toHaveLength(keys.length)

  // If the snapshot pinned pages, each round would add a copy of all rows to the file.
  for (let i = 0; i < 20; i++) await writeAll()
  expect(store.file.size.fileBytes).toBeLessThan(1.5 * fileBytes)

  // The new keys that the snapshot skips make its runs shorter, so that its reader can pause among them.
  const runCountBefore = [...snapshot.runs()].length
  for (const suffix of ['+', '-']) await writeAll({ suffix })
  expect(listItems(snapshot)).toEqual(expected)
  expect([...snapshot.runs()].length).toBeGreaterThan(runCountBefore)
  expect(snapshot.get(asKey('k1000+'))).toBeNull()
  await store.close()
  expect(readdirSync(folder).sort(), 'no file of the snapshot is left').toEqual(['data.mdb', 'lock.mdb'])
})
