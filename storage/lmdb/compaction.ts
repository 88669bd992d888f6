/**
 * Compacts a store's file: copies its rows into a new file (see `file-copy.ts`), and renames that over the
 * old one. LMDB reuses free pages, but never returns them to the file system.
 *
 * The rename is the only step that changes what a restart finds. It happens between two batches, when both
 * files are durable and have the same rows. The next batch waits until the rename is durable, too. So a crash
 * may leave either file. The copy is made in a folder of its own, which every start deletes.
 */

import fs from 'node:fs'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import type { DamagedRowError } from '../../chain/store/clean-store.ts'
import { asError } from '../../runtime/as-error.ts'
import type { CompactionProgress } from '../durable-store.ts'
import { syncPathAsync } from '../files/directories.ts'
import { isDiskFull } from '../files/disk-space.ts'
import { closeDeletedFile, removePath, truncateDeletedFile } from '../files/large-files.ts'
import { nodeFiles } from '../files/node-storage.ts'
import { damagedValueErrorAt } from './checked-database.ts'
import { SUB_DATABASE_NAMES } from './encoded-write-batch.ts'
import { padToLastPage } from './file-length.ts'
import {
  buildLmdbOpenOptions,
  DATA_FILE,
  LOCK_FILE,
  prepareStoreDirectory,
  storeFileBytes,
} from './file-options.ts'
import { StoreReader } from './store-reader.ts'
import { runInWriterThread, type WriterJobRunner, withExclusiveWriter } from './writer-thread.ts'

/** The store's side of a compaction. */
export interface StoreCompactionHooks {
  /** The directory of the store. */
  readonly path: string
  /** About this many bytes are copied in one transaction. */
  readonly stepBytes: number
  /** Called before each step. It may throw to abandon the compaction. */
  beforeStep(step: CompactionProgress): void
  /**
   * Makes the store read from the copy, which has now replaced the store's file.
   *
   * @param oldFd - a descriptor of the replaced file. The store must pass it to `closeReplacedFile`.
   */
  adopt(copy: StoreReader, oldFd: number): void
  /** Called if the rename may not be durable. The store must write nothing more. */
  onBroken(error: Error): void
  /** Called for each damaged value that is copied. */
  onDamage(error: DamagedRowError): void
}

/** After each step, the compaction pauses for as long as the step took, but at most for this long. */
const PAUSE_MS_MAX = 100
/** A replaced file is truncated to this size, because LMDB reads the first pages when it closes a file. */
const KEPT_BYTES = 64 * 1024

const copyPathOf = (path: string): string => join(path, 'compacting')

/** Deletes the copy that a crash has left in a store's directory. */
export const deleteUnfinishedCompactionCopy = (path: string): void => removePath(copyPathOf(path))

/**
 * @throws if the compaction is abandoned or fails. The store then keeps its file, and the copy is deleted.
 */
export async function compactFile(hooks: StoreCompactionHooks): Promise<void> {
  const { path, stepBytes } = hooks
  const file = buildLmdbOpenOptions(path)
  const copyPath = copyPathOf(path)
  hooks.beforeStep({ share: 0, copiedBytes: 0 })
  try {
    removePath(copyPath)
    await runInWriterThread(async () => {
      prepareStoreDirectory(copyPath)
      return { type: 'begin-copy', file, target: buildLmdbOpenOptions(copyPath), stepBytes }
    })
    for (;;) {
      const begunMs = performance.now()
      const progress = await runInWriterThread(async () => ({ type: 'copy', file }))
      for (const { database, key } of progress?.damaged ?? []) {
        const error = damagedValueErrorAt(SUB_DATABASE_NAMES[database] ?? 'state', key)
        if (error !== null) hooks.onDamage(error)
      }
      hooks.beforeStep({ share: progress?.share ?? 0, copiedBytes: storeFileBytes(copyPath) })
      if (progress?.isComplete) break
      await sleep(Math.min(performance.now() - begunMs, PAUSE_MS_MAX))
    }
    await withExclusiveWriter((run) => replaceFile(hooks, run))
  } catch (cause) {
    throw isDiskFull(path) ? new Error('the disk is full. Make room', { cause }) : cause
  } finally {
    await runInWriterThread(async () => ({ type: 'drop-copy', file }))
    removePath(copyPath)
  }
}

/**
 * Puts the complete copy in the place of the store's file. No batch is written meanwhile.
 *
 * The lock file is replaced, too. The library recognizes a file that this process has open by the inode of
 * its lock file. With the old lock file, it would answer a later `open` with the old data.
 */
async function replaceFile(hooks: StoreCompactionHooks, run: WriterJobRunner): Promise<void> {
  const { path } = hooks
  const file = buildLmdbOpenOptions(path)
  const copyPath = copyPathOf(path)
  await run({ type: 'copy', file }) // throws if the copy has missed a batch since the last step
  if (padToLastPage(copyPath)) await syncPathAsync(nodeFiles, join(copyPath, DATA_FILE))
  const oldFd = fs.openSync(join(path, DATA_FILE), 'r+')
  let copy: StoreReader | null = null
  try {
    copy = new StoreReader(copyPath)
    copy.checkCounts(copy.readMeta())
    await fs.promises.rename(join(copyPath, DATA_FILE), join(path, DATA_FILE))
  } catch (error) {
    fs.closeSync(oldFd)
    await copy?.close()
    throw error
  }
  try {
    await run({ type: 'adopt-copy', file })
    await fs.promises.rename(join(copyPath, LOCK_FILE), join(path, LOCK_FILE))
    await syncPathAsync(nodeFiles, path)
  } catch (error) {
    // A power cut may bring the old file back. So it stays whole, and no later batch may count as durable.
    hooks.onBroken(asError(error))
    fs.closeSync(oldFd)
    await copy.close()
    throw error
  }
  hooks.adopt(copy, oldFd)
}

/**
 * Closes a replaced file that nobody reads any more. It is truncated first, in the background. Otherwise
 * closing it would unmap all its pages at once, on the event loop.
 *
 * @param mayWait - false once the store is being closed, which must not wait for the disk to free a large
 * file.
 */
export async function closeReplacedFile(old: StoreReader, fd: number, mayWait: () => boolean): Promise<void> {
  try {
    await truncateDeletedFile(fd, KEPT_BYTES, mayWait)
  } finally {
    await old.close()
    closeDeletedFile(fd)
  }
}
