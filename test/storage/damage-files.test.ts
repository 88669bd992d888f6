/**
 * Tests what damage leaves in a data directory, on real files. A *mark* is a file that says that a chain is
 * damaged. A store that is *set aside* moves to another folder, and an empty store takes its place.
 */

import fs from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { expect, onTestFinished, test, vi } from 'vitest'
import { emptyEntry } from '../../protocol/entry.ts'
import { asChainId, asEpoch, asKey, asMillis, asSeq } from '../../protocol/ids.ts'
import { createAsideFolder, DamageFiles } from '../../storage/damage-files.ts'
import { nodeStorage } from '../../storage/files/node-storage.ts'
import { lmdbStoreFiles } from '../../storage/lmdb/file-replacement.ts'
import { type LmdbStore, openLmdbStore } from '../../storage/lmdb/lmdb-store.ts'

const [C0, C1] = [asChainId('c0'), asChainId('c1')]

const entry = (seq: number, key: string) => ({
  ...emptyEntry(asEpoch(1), asSeq(seq)),
  writes: [{ key: asKey(key), value: Uint8Array.of(seq), expiresAtWallMs: asMillis(0) }],
})

const keysOf = (store: LmdbStore) =>
  store.scan({ prefix: asKey(''), after: null, limit: 10 }).map(({ key }) => key)

/** Opens the closed store at this path, and returns its keys. */
async function keysIn(path: string | null): Promise<string[]> {
  const store = openLmdbStore({ path: path ?? expect.unreachable('no store was set aside') })
  const keys = keysOf(store)
  await store.close()
  return keys
}

/**
 * Makes a data directory in which the store of c0 has the key `old` in its file.
 * @param options.freeBytes - the free space that the disk reports.
 * @param options.isOpen - whether the store stays open.
 */
async function createDataDirectory({ freeBytes = 2 ** 40, isOpen = true } = {}) {
  const path = fs.mkdtempSync(join(tmpdir(), 'catenary-damage-'))
  const storePath = join(path, 'chains', C0)
  const onDamage = vi.fn()
  const store = openLmdbStore({ path: storePath, onDamage })
  onTestFinished(() => store.close().then(() => fs.rmSync(path, { recursive: true })))
  store.apply(entry(1, 'old'))
  await (isOpen ? store.flush() : store.close())
  const files = new DamageFiles({
    path,
    environment: nodeStorage,
    stores: lmdbStoreFiles(
      () => storePath,
      () => isOpen && store.startOver(),
    ),
    disk: () => ({ freeBytes, reserveBytes: 0 }),
  })
  return { path, storePath, store, files, onDamage }
}

test('an open store that is set aside goes on empty, and its old file has all earlier writes', async () => {
  const { store, storePath, files } = await createDataDirectory()
  store.apply(entry(2, 'unflushed'))
  // `setAside` returns the folder of the old store. It saves the given entries there too, for an operator.
  const aside = files.setAside(C0, 'diverged', [entry(2, 'unflushed')])
  store.apply(entry(1, 'new'))
  expect(keysOf(store)).toEqual(['new'])
  await store.close()
  expect(await keysIn(storePath)).toEqual(['new'])
  expect(await keysIn(aside)).toEqual(['old', 'unflushed'])
  expect(JSON.parse(fs.readFileSync(join(aside ?? '', 'entries.ndjson'), 'utf8'))).toMatchObject({ seq: 2 })
})

test('a store that is set aside reports damage of its new file, and not of the old one', async () => {
  const { store, storePath, files, onDamage } = await createDataDirectory()
  const deleteFile = () => fs.rmSync(join(storePath, 'data.mdb'))
  store.apply(entry(2, 'unflushed'))
  files.setAside(C0, 'damaged', [])

  // The old file stays in place until the next flush.
  deleteFile()
  await store.flush()
  expect(onDamage).not.toHaveBeenCalled()

  // That flush has created the new file.
  deleteFile()
  store.apply(entry(1, 'new'))
  await store.flush()
  expect(onDamage).toHaveBeenCalled()
})

test('a store that is not open can be set aside, as at a start after a crash', async () => {
  const { storePath, files } = await createDataDirectory({ isOpen: false })
  const aside = files.setAside(C0, 'damaged', [])
  expect(await keysIn(storePath)).toEqual([])
  expect(await keysIn(aside)).toEqual(['old'])
})

test.each([
  { cause: 'damaged', outcome: 'is deleted', isSetAside: false, keysInPlace: [] },
  { cause: 'unopenable', outcome: 'is still set aside', isSetAside: true, keysInPlace: [] },
  { cause: 'diverged', outcome: 'stays in place', isSetAside: false, keysInPlace: ['old'] },
] as const)('without room, a store that is $cause $outcome', async ({ cause, isSetAside, keysInPlace }) => {
  const { storePath, files } = await createDataDirectory({ freeBytes: 100, isOpen: false })
  const aside = files.setAside(C0, cause, [])
  expect(aside !== null).toBe(isSetAside)
  expect(await keysIn(storePath)).toEqual(keysInPlace)
})

test('a second setAside keeps the first store, and discards the partial snapshot', async () => {
  const { store, files } = await createDataDirectory()
  const aside = files.setAside(C0, 'damaged', [])
  // A part of a snapshot arrives in the new store.
  store.apply(entry(1, 'part'))
  await store.flush()
  files.setAside(C0, 'damaged', [])
  await store.flush()
  expect(files.listAside().map(({ path }) => path)).toEqual([aside])
  expect(keysOf(store)).toEqual([])
  expect(await keysIn(aside)).toEqual(['old'])
})

test('clearing a mark deletes its damaged store, the last also the log, but no diverged store', async () => {
  const { path, files } = await createDataDirectory({ isOpen: false })
  for (const chain of [C0, C1]) files.mark(chain, `${chain} is damaged`)
  // Set aside the server's log, and two stores of c0. The folder of a store is named `<cause>.<chain>`.
  for (const name of ['log', 'damaged.c0', 'diverged.c0']) createAsideFolder(nodeStorage, path, name)
  const causes = () =>
    files
      .listAside()
      .map(({ cause }) => cause)
      .sort()
  files.clear(C0)
  expect([...files.marks()]).toEqual([[C1, 'c1 is damaged']])
  expect(causes()).toEqual(['diverged', 'log'])
  files.clear(C1)
  expect([...files.marks()]).toEqual([])
  expect(causes()).toEqual(['diverged'])
})
