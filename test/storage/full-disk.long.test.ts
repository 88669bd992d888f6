/** Tests the store and `RestartWithRoom` on file systems that are really full. Mounting them needs root. */
import { execFileSync, spawnSync } from 'node:child_process'
import { mkdtempSync, readdirSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { pino } from 'pino'
import { expect, type TestContext, test, vi } from 'vitest'
import type { Entry } from '../../protocol/entry.ts'
import { asEpoch, asKey, asMillis, asSeq } from '../../protocol/ids.ts'
import { RestartWithRoom } from '../../storage/directory/restart-with-room.ts'
import { checkFileLength } from '../../storage/lmdb/file-length.ts'
import { openLmdbStore } from '../../storage/lmdb/lmdb-store.ts'
import type { StoreFile } from '../../storage/lmdb/store-file.ts'
import { builtEntry } from '../support/cluster.ts'

/** Mounts a file system of this size until the test ends, or skips the test if that is not allowed. */
function mountSmallDisk(size: string, { skip, onTestFinished }: TestContext): string {
  const path = mkdtempSync(join(tmpdir(), 'catenary-disk-'))
  onTestFinished(() => rmSync(path, { recursive: true, force: true }))
  if (spawnSync('mount', ['-t', 'tmpfs', '-o', `size=${size}`, 'tmpfs', path]).status !== 0)
    skip('this user may not mount a file system')
  // This fails if a store has left its file open.
  onTestFinished(() => void execFileSync('umount', [path]))
  return path
}

/** Returns an entry that writes the key `k<seq>`. Each of the value's 5,000 bytes is `seq % 256`. */
const entry = (seq: number): Entry => ({
  epoch: asEpoch(1),
  seq: asSeq(seq),
  origin: null,
  writes: [{ key: asKey(`k${seq}`), value: new Uint8Array(5000).fill(seq), expiresAtWallMs: asMillis(0) }],
  sessions: null,
})

test('a full disk is reported once, reads stay right, and a restart finds a prefix of the writes', async (context) => {
  const options = { path: join(mountSmallDisk('2m', context), 'store'), batchKeys: 10 }
  const consoleError = vi.spyOn(console, 'error').mockImplementation(() => {}) // hides errors of the library
  context.onTestFinished(() => consoleError.mockRestore())
  const failures: Error[] = []
  const flushed: number[] = []
  const store = openLmdbStore({
    ...options,
    onFailure: (error) => failures.push(error),
    onFlushed: ({ seq }) => flushed.push(seq),
  })

  // Write values of 5,000 bytes until the disk of 2 MiB is full. A failed flush also calls `onFailure`.
  let seq = 0
  while (failures.length === 0 && seq < 2000) {
    seq++
    store.apply(entry(seq))
    if (seq % options.batchKeys === 0) await store.flush().catch(() => {})
  }

  expect(failures.length).toBe(1)
  expect(failures[0]?.message).toContain('cannot be written: ENOSPC')
  await expect(store.flush()).rejects.toThrow('cannot be written')
  for (let i = 1; i <= seq; i++) expect(store.get(asKey(`k${i}`))?.value[0]).toBe(i % 256)
  expect(store.keyCount).toBe(seq)
  await store.close()
  expect(failures.length).toBe(1)

  // The file has all entries up to one that is at least as new as the last flush, and no later ones.
  const reopened = openLmdbStore(options)
  const appliedSeq = reopened.meta.applied.seq
  expect(appliedSeq).toBeGreaterThanOrEqual(flushed.at(-1) ?? 1)
  expect(reopened.keyCount).toBe(appliedSeq)
  for (let i = 1; i <= seq; i++)
    expect(reopened.get(asKey(`k${i}`))?.value[0]).toBe(i <= appliedSeq ? i % 256 : undefined)
  await reopened.close()
})

test('a short write is blamed on the full disk, even if room is made before the store sees the error', async (context) => {
  const disk = mountSmallDisk('2m', context)
  const store = openLmdbStore({ path: join(disk, 'c0') })
  context.onTestFinished(() => store.close())
  store.apply(entry(1))
  await store.flush()

  // The filler leaves under 600 kB free, but the next batch has 740 kB. So only a part of it is written.
  // The filler is deleted as soon as that write has failed.
  writeFileSync(join(disk, 'filler'), Buffer.alloc(1_500_000))
  const file = store.file as StoreFile
  const write = file.write.bind(file)
  file.write = (...args) => write(...args).finally(() => rmSync(join(disk, 'filler')))
  for (let seq = 2; seq < 150; seq++) store.apply(entry(seq))
  await expect(store.flush()).rejects.toThrow('cannot be written: ENOSPC')
})

test('a store is not created on a full disk, where LMDB would kill the process with a signal', (context) => {
  const storeModule = new URL('../storage/lmdb/lmdb-store.js', `file://${builtEntry()}`).href
  const path = mountSmallDisk('1m', context)
  expect(() => writeFileSync(join(path, 'filler'), Buffer.alloc(2 * 1024 * 1024))).toThrow('ENOSPC')
  const script = `import { openLmdbStore } from '${storeModule}'; openLmdbStore({ path: '${path}/c0' })`
  const { status, signal, stderr } = spawnSync(process.execPath, ['--input-type=module', '-e', script])
  expect({ status, signal }).toEqual({ status: 1, signal: null })
  expect(String(stderr)).toContain('cannot be created: ENOSPC')
})

test.for([0, 1, 2, 3])(
  'a store whose first batch has failed with %i free pages opens again when the disk has room',
  async (pages, context) => {
    const disk = mountSmallDisk('1m', context)
    const [path, filler, gap] = [join(disk, 'c0'), join(disk, 'filler'), join(disk, 'gap')]
    const store = openLmdbStore({ path })
    // Fill the disk around a file of `pages` pages, and then delete that file.
    writeFileSync(gap, Buffer.alloc(pages * 4096))
    expect(() => writeFileSync(filler, Buffer.alloc(2 * 1024 * 1024))).toThrow('ENOSPC')
    rmSync(gap)

    store.apply(entry(1))
    await expect(store.flush()).rejects.toThrow('cannot be written: ENOSPC')
    await store.close()

    rmSync(filler)
    expect(checkFileLength(path)).toBe('whole')
    const reopened = openLmdbStore({ path })
    reopened.apply(entry(1))
    await reopened.flush()
    await reopened.close()
  },
)

test('without free inodes, a start and a restart wait, and log only that reason', async (context) => {
  const path = mountSmallDisk('8m,nr_inodes=64', context)
  const fillers = Array.from({ length: 64 }, (_, i) => join(path, `filler${i}`))
  const useUpInodes = () => expect(() => fillers.map((file) => writeFileSync(file, ''))).toThrow('ENOSPC')
  const logLines: string[] = []
  /** Each start adds one handler, so their number is the number of starts. */
  const failureHandlers: ((error: Error) => void)[] = []
  useUpInodes()
  const restarts = new RestartWithRoom({
    path,
    logger: pino({}, { write: (line) => logLines.push(JSON.parse(line).msg) }),
    start: async (onFailure) => {
      failureHandlers.push(onFailure)
      return { stop: async () => {} }
    },
    onFatal: (error) => logLines.push(String(error)),
  })
  /** Expects no start for a while. Then it frees the inodes, and waits for the start. */
  const expectStartOnlyWithInodes = async ({ earlierStarts }: { earlierStarts: number }) => {
    // Nothing may happen, so there is no event to wait for. The pause covers another check of the disk.
    await sleep(1500)
    expect(failureHandlers).toHaveLength(earlierStarts)
    expect(logLines).toEqual([expect.stringContaining('inodes')])
    for (const file of fillers) rmSync(file, { force: true })
    await vi.waitUntil(() => failureHandlers.length > earlierStarts, 20_000)
  }

  // The first start was requested by the constructor.
  await expectStartOnlyWithInodes({ earlierStarts: 0 })

  // A write that fails with ENOSPC requests a restart.
  logLines.length = 0
  useUpInodes()
  failureHandlers[0]?.(new Error('ENOSPC'))
  await expectStartOnlyWithInodes({ earlierStarts: 1 })

  await restarts.stop()
})

test('a snapshot fails before the disk is full, frees its space, and the store goes on', async (context) => {
  const path = join(mountSmallDisk('40m', context), 'c0')
  const store = openLmdbStore({ path })
  /** Writes the same 2,000 keys at each call, in entries from `firstSeq` on. */
  const writeAll = async ({ firstSeq }: { firstSeq: number }) => {
    for (let i = 0; i < 2000; i++) {
      store.apply({ ...entry(i), seq: asSeq(firstSeq + i) })
      if (i % 50 === 49) await store.flush()
    }
  }
  await writeAll({ firstSeq: 1 })
  const snapshot = store.snapshot()
  // Overwriting all 2,000 keys makes the snapshot keep 10 MB of old values. It gives up while the disk still
  // has spare room for the store.
  await writeAll({ firstSeq: 2001 })
  expect(() => [...snapshot.runs()]).toThrow('the disk has no room for the old values')
  expect(store.failure).toBeNull()
  expect(readdirSync(path).sort(), 'the file of old values is gone').toEqual(['data.mdb', 'lock.mdb'])
  await store.close()
})
