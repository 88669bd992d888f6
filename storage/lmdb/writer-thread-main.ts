/** The script of the writer thread. It runs the jobs that `writer-thread.ts` sends, one after another. */
import { type StatsFs, statfsSync } from 'node:fs'
import os from 'node:os'
import { type MessagePort, parentPort, workerData } from 'node:worker_threads'
import { open } from 'lmdb'
import { DamagedRowError } from '../../chain/store/clean-store.ts'
import { unreachable } from '../../protocol/invariants.ts'
import { ITEMS_DATABASE, PAYLOAD_OFFSET } from '../../protocol/rows/row-layout.ts'
import { RowRun } from '../../protocol/rows/row-run.ts'
import { asError } from '../../runtime/as-error.ts'
import {
  MARKER_FLAG,
  SUB_DATABASE_NAMES,
  WRITE_HEADER_BYTES,
  WRITE_HEADER_OFFSETS,
} from './encoded-write-batch.ts'
import {
  beginFileCopy,
  type CopyProgress,
  type IncrementalFileCopy,
  type RawLmdbDatabase,
  type RawLmdbFile,
  type RowChange,
} from './file-copy.ts'
import { isDamageErrorCode } from './file-options.ts'
import { createKeyWriter } from './last-keys.ts'
import { createOldRowsWriter, type OldRowsWriter } from './old-rows.ts'
import { sealRow } from './row-checksums.ts'
import {
  type FileOptions,
  type Job,
  type JobOutcome,
  transferredBuffers,
  type WriterThreadOptions,
} from './writer-jobs.ts'

/** This increment of the nice value still leaves the thread a quarter of a busy CPU. */
const NICE = { increment: 5, max: 19 }
const APPEND = { append: true }

const port = parentPort as MessagePort
const { busy }: WriterThreadOptions = workerData
/** The open files of the stores, by their paths. */
const files = new Map<string, RawLmdbFile>()
/** The copies of running compactions, by the path of their source. */
const copies = new Map<string, IncrementalFileCopy>()
/** The open snapshots, by the path of their own file. */
const snapshots = new Map<string, OldRowsWriter & { readonly source: string }>()

lowerPriority()
port.on('message', (job: Job) => {
  const outcome = attempt(job)
  Atomics.store(busy, 0, 0)
  Atomics.notify(busy, 0)
  // Hand the chunks back to be freed. This thread allocates little, so it seldom collects garbage.
  port.postMessage(outcome, transferredBuffers(job))
})

function attempt(job: Job): JobOutcome {
  const lastKeys = createKeyWriter(job.file.path)
  // This thread's cells in `last-keys.ts` follow the main thread's. A cell omits the constant first key byte.
  const noteKey = (database: number, key: Buffer) =>
    lastKeys?.write(SUB_DATABASE_NAMES.length + database, key.subarray(1))
  try {
    return { type: 'done', progress: run(job, noteKey) }
  } catch (thrown) {
    const error: NodeJS.ErrnoException = asError(thrown)
    const isFileDamaged = error instanceof DamagedRowError || isDamageErrorCode(error.code)
    return { type: 'failed', message: error.message, isFileDamaged, disk: measureDisk(job.file.path) }
  } finally {
    lastKeys?.close()
  }
}

function run(job: Job, noteKey: (database: number, key: Buffer) => void): CopyProgress | null {
  const { path } = job.file
  switch (job.type) {
    case 'write':
      writeBatch(job, noteKey)
      return null
    case 'close':
      void files.get(path)?.root.close()
      files.delete(path)
      return null
    case 'begin-copy':
      copies.set(path, beginFileCopy(cachedStoreFile(job.file), openFile(job.target), job.stepBytes))
      return null
    case 'copy':
      return runningCopy(job.file).step(noteKey)
    case 'adopt-copy': {
      const { target } = runningCopy(job.file)
      void files.get(path)?.root.close()
      files.set(path, target)
      copies.delete(path)
      return null
    }
    case 'drop-copy':
      void copies.get(path)?.target.root.close()
      copies.delete(path)
      return null
    case 'begin-snapshot':
      snapshots.set(job.target.path, {
        ...createOldRowsWriter(openFile(job.target), job.options),
        source: path,
      })
      return null
    case 'drop-snapshot':
      void snapshots.get(path)?.target.root.close()
      snapshots.delete(path)
      return null
    default:
      return unreachable(job)
  }
}

/** Writes a batch in one transaction, and keeps the file's snapshots and its compaction's copy up to date. */
function writeBatch(
  job: Extract<Job, { type: 'write' }>,
  noteKey: (database: number, key: Buffer) => void,
): void {
  const { path } = job.file
  const file = cachedStoreFile(job.file)
  const { root, databases } = file
  const openSnapshots = [...snapshots.values()].filter(({ source }) => source === path)
  const beforeChange = (database: number, key: Buffer) => {
    noteKey(database, key)
    for (const snapshot of openSnapshots) snapshot.beforeChange(file, database, key)
  }
  if (job.clears) for (const snapshot of openSnapshots) snapshot.onCleared()
  const changes: RowChange[] | undefined = copies.has(path) ? [] : undefined
  root.transactionSync(() => {
    if (job.clears) for (const database of databases) database.clearSync()
    for (const run of job.runs) appendRun(databases, new RowRun(run), beforeChange, changes)
    writeChunks(databases, job.chunks, beforeChange, changes)
    for (const snapshot of openSnapshots) snapshot.commit()
  })
  if (changes !== undefined) runningCopy(job.file).follow(changes, job.clears)
}

/**
 * Carries out encoded writes within a transaction. `EncodedWriteBatch` describes their layout.
 *
 * @param databases - those of `SUB_DATABASE_NAMES`, opened with binary keys.
 * @param beforeChange - is called before each row is put or removed.
 * @param changes - if given, it gets every row that is put or removed.
 */
function writeChunks(
  databases: readonly RawLmdbDatabase[],
  chunks: readonly Uint8Array<ArrayBuffer>[],
  beforeChange: (database: number, key: Buffer) => void,
  changes?: RowChange[],
): void {
  const tails = databases[SUB_DATABASE_NAMES.indexOf('tails')] as RawLmdbDatabase
  for (const { buffer, length } of chunks) {
    const chunk = Buffer.from(buffer, 0, length)
    for (let at = 0; at < length;) {
      const databaseAndFlag = chunk.readUInt8(at)
      const index = databaseAndFlag & ~MARKER_FLAG
      const database = databases[index] as RawLmdbDatabase
      const valueAt = at + WRITE_HEADER_BYTES + chunk.readUInt16LE(at + WRITE_HEADER_OFFSETS.keyBytes)
      const valueBytes = chunk.readInt32LE(at + WRITE_HEADER_OFFSETS.valueBytes)
      const key = chunk.subarray(at + WRITE_HEADER_BYTES, valueAt)
      at = valueAt + Math.max(valueBytes, 0)
      let value: Buffer | null = valueBytes < 0 ? null : chunk.subarray(valueAt, at) // null removes the row
      if (value !== null && (databaseAndFlag & MARKER_FLAG) !== 0) {
        // The value of a marker update is its branch. The marker exists only while that branch has rows.
        const [next] = tails.getKeys({ start: value, limit: 1 })
        const hasRows: boolean = next !== undefined && value.equals(next.subarray(0, valueBytes))
        value = hasRows ? Buffer.alloc(PAYLOAD_OFFSET) : null
      }
      if (value !== null) sealRow(index, key, value)
      beforeChange(index, key)
      if (value === null) database.removeSync(key)
      else database.putSync(key, value)
      changes?.push({ database: index, key, value })
    }
  }
}

/** Appends items with the checksums that they have. The other parameters are those of `writeChunks`. */
function appendRun(
  databases: readonly RawLmdbDatabase[],
  run: RowRun,
  beforeChange: (database: number, key: Buffer) => void,
  changes?: RowChange[],
): void {
  const items = databases[ITEMS_DATABASE] as RawLmdbDatabase
  const bytes = Buffer.from(run.bytes.buffer)
  for (let i = 0; i < run.count; i++) {
    const key = bytes.subarray(run.keyOffset(i) - 1, run.rowOffset(i)) // with its constant first byte
    const value = bytes.subarray(run.rowOffset(i), run.endOffset(i))
    beforeChange(ITEMS_DATABASE, key)
    // The library's types say that `putSync` returns nothing.
    const isAppended: unknown = items.putSync(key, value, APPEND)
    if (isAppended === false) throw new DamagedRowError('the rows of the table "items" are out of order')
    changes?.push({ database: ITEMS_DATABASE, key, value })
  }
}

function openFile(file: FileOptions): RawLmdbFile {
  const root = open(file)
  try {
    const databases = SUB_DATABASE_NAMES.map(
      (name): RawLmdbDatabase => root.openDB({ name, keyEncoding: 'binary' }),
    )
    return { root, databases }
  } catch (error) {
    void root.close() // creating the databases of a new file needs room on the disk
    throw error
  }
}

/** Returns the file of a store, which stays open from its first job on. */
function cachedStoreFile(file: FileOptions): RawLmdbFile {
  const found = files.get(file.path) ?? openFile(file)
  files.set(file.path, found)
  return found
}

function runningCopy({ path }: FileOptions): IncrementalFileCopy {
  const found = copies.get(path)
  if (found === undefined) throw new Error('the writer thread has lost the copy')
  return found
}

function measureDisk(path: string): StatsFs | null {
  try {
    return statfsSync(path)
  } catch {
    return null
  }
}

function lowerPriority(): void {
  try {
    // On other systems this would change the priority of the whole process.
    if (os.platform() === 'linux') os.setPriority(Math.min(os.getPriority() + NICE.increment, NICE.max))
  } catch {
    // A sandbox may forbid changing the priority. The thread then keeps its normal priority.
  }
}
