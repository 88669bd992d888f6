import fs from 'node:fs'
import os from 'node:os'
import { join } from 'node:path'
import { expect, onTestFinished, test, vi } from 'vitest'
import { asEpoch, asKey, asSeq, NEVER_EXPIRES } from '../../protocol/ids.ts'
import { openLmdbStore } from '../../storage/lmdb/lmdb-store.ts'

test('the first batch of a store is durable only once the names of its file and folders are', async () => {
  const directory = fs.mkdtempSync(join(os.tmpdir(), 'catenary-names-'))
  const folders = [directory, join(directory, 'chains'), join(directory, 'chains/c0')]
  const syncedNames: string[] = []
  vi.spyOn(fs, 'fsync').mockImplementation((fd, done) => {
    const folder = folders.find((path) => fs.statSync(path).ino === fs.fstatSync(fd).ino)
    const names = folder === undefined ? [] : fs.readdirSync(folder)
    setTimeout(() => {
      syncedNames.push(...names)
      done(null)
    }, 20)
  })
  const store = openLmdbStore({ path: join(directory, 'chains/c0') })
  onTestFinished(async () => {
    vi.restoreAllMocks()
    await store.close()
    fs.rmSync(directory, { recursive: true })
  })

  const writes = [{ key: asKey('key'), value: new Uint8Array(1), expiresAtWallMs: NEVER_EXPIRES }]
  store.apply({ epoch: asEpoch(1), seq: asSeq(1), origin: null, writes, sessions: null })
  await store.flush()
  expect(syncedNames).toEqual(expect.arrayContaining(['chains', 'c0', 'data.mdb']))
})
