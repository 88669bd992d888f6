/**
 * The thread that writes the batches of all stores of this process, one after another.
 *
 * The library has a writer thread of its own. But handing it a transaction is one long synchronous call that
 * blocks the server, and that thread competes with the server for a core. Our thread receives a transaction
 * as a few buffers, and on Linux it has a lower priority than the threads that serve clients.
 */
import { once } from 'node:events'
import type * as Fs from 'node:fs'
import { createRequire } from 'node:module'
import type * as Os from 'node:os'
import type * as Threads from 'node:worker_threads'
import { Worker } from 'node:worker_threads'
import type * as Zlib from 'node:zlib'
import type * as Lmdb from 'lmdb'
import { DamagedRowError } from '../../chain/store/clean-store.ts'
import { showsFullDisk } from '../files/disk-space.ts'
import {
  beginFileCopy,
  type CopyProgress,
  type IncrementalFileCopy,
  type RawLmdbDatabase,
  type RawLmdbFile,
  type RowChange,
} from './file-copy.ts'
import { isDamageErrorCode } from './file-options.ts'
import { createKeyWriter, LAST_KEYS } from './last-keys.ts'
import { createOldRowsWriter, type OldRowsOptions, type OldRowsWriter } from './old-rows.ts'
import { SUB_DATABASE_NAMES } from './prepared-writes.ts'
import { createRawRowChecksums, type RawRowChecksums, ROW_LAYOUT } from './row-checksums.ts'

/** The options of a store's file. The library shares an open file between threads. */
type FileOptions = Lmdb.RootDatabaseOptionsWithPath & { readonly path: string }

type Job =
  | {
      readonly type: 'write'
      readonly file: FileOptions
      /** Whether the transaction begins by emptying all databases. */
      readonly clears: boolean
      /** The chunks of a `EncodedWriteBatch`. */
      readonly chunks: readonly Uint8Array<ArrayBuffer>[]
    }
  | { readonly type: 'close'; readonly file: FileOptions }
  // The jobs of a compaction: begin a `IncrementalFileCopy`, do one step of it, write to it alone from now on, close it.
  | {
      readonly type: 'begin-copy'
      readonly file: FileOptions
      readonly target: FileOptions
      readonly stepBytes: number
    }
  | { readonly type: 'copy' | 'adopt-copy' | 'drop-copy'; readonly file: FileOptions }
  // The jobs of a snapshot: keep the old rows of `file` in `target` from now on, and close that second file.
  | {
      readonly type: 'begin-snapshot'
      readonly file: FileOptions
      readonly target: FileOptions
      readonly options: OldRowsOptions
    }
  | { readonly type: 'drop-snapshot'; readonly file: FileOptions }

/**
 * Runs a job in the thread. Only the job `copy` has a result.
 * @throws {DamagedRowError} if the job has failed because the file is damaged.
 */
export type WriterJobRunner = (job: Job) => Promise<CopyProgress | null>

/** An error that was thrown in the thread. */
interface JobFailure {
  readonly message: string
  readonly code: unknown
  /** The file system right after the failure. Soon afterwards, the retained log may have made room. */
  readonly disk: Fs.StatsFs | null
}

interface WorkerData {
  readonly layout: typeof ROW_LAYOUT
  readonly names: readonly string[]
  readonly lastKeys: typeof LAST_KEYS
  readonly busy: Int32Array<SharedArrayBuffer>
}

/** An exiting process waits this long for the running job, and then kills itself. */
const EXIT_MS = 10_000

let worker: Worker | null = null
/** A flag in shared memory. It is 1 from when a job is sent to the thread until the job has finished. */
const busy = new Int32Array(new SharedArrayBuffer(4))
let lastJob: Promise<unknown> = Promise.resolve()
let openJobs = 0

/** Whether any store of this process is writing a batch to the disk. */
export const isAnyStoreWritingToDisk = (): boolean => openJobs > 0

/**
 * Prepares and runs a job after all earlier jobs have finished. So the stores of many chains, whose timers
 * fire together, do not all encode in one iteration. A write is one transaction, and is durable when this
 * resolves.
 */
export const runInWriterThread = (prepare: () => Promise<Job>): Promise<CopyProgress | null> =>
  withExclusiveWriter(async (run) => run(await prepare()))

/** Calls `work` after all earlier jobs have finished. Until it ends, the thread runs only its jobs. */
export function withExclusiveWriter<Result>(
  work: (run: WriterJobRunner) => Promise<Result>,
): Promise<Result> {
  openJobs++
  const done = lastJob.then(() => work(handOver)).finally(() => openJobs--)
  lastJob = done.catch(() => {}) // the caller gets the error through `done`
  return done
}

async function handOver(job: Job): Promise<CopyProgress | null> {
  worker ??= startWorker()
  const thread = worker
  thread.ref()
  Atomics.store(busy, 0, 1)
  thread.postMessage(job, job.type === 'write' ? job.chunks.map(({ buffer }) => buffer) : [])
  const [result] = await once(thread, 'message').finally(() => thread.unref())
  if (result === null || !('message' in result)) return result
  const { message, code, disk }: JobFailure = result
  // If the disk fills up in the middle of a write, LMDB reports only a general I/O error.
  if (disk !== null && showsFullDisk(disk))
    throw new Error('ENOSPC: no space left on device', { cause: new Error(message) })
  throw code === 'damaged' || isDamageErrorCode(code) ? new DamagedRowError(message) : new Error(message)
}

function startWorker(): Worker {
  const lmdb = JSON.stringify(createRequire(import.meta.url).resolve('lmdb'))
  const parts = `require('node:worker_threads'), require(${lmdb}), require('node:os'), require('node:zlib')`
  const functions = [writeChunks, beginFileCopy, createRawRowChecksums, createKeyWriter, createOldRowsWriter]
  // Start the thread from a function's source text, so that a bundle needs no separate worker file.
  const source = `(${serveJobs})(${parts}, require('node:fs'), ${functions})`
  const workerData: WorkerData = { layout: ROW_LAYOUT, names: SUB_DATABASE_NAMES, lastKeys: LAST_KEYS, busy }
  process.on('exit', awaitJob)
  return new Worker(source, { eval: true, execArgv: [], workerData }).on('error', () => {
    process.off('exit', awaitJob)
    worker = null
  })
}

/**
 * Waits at exit for the running job, because the library does not support an exit in the middle of a
 * transaction.
 */
function awaitJob(): void {
  if (Atomics.wait(busy, 0, 1, EXIT_MS) === 'timed-out') process.kill(process.pid, 'SIGKILL')
}

/**
 * Carries out prepared writes within a transaction. `EncodedWriteBatch` describes their layout. It runs in the
 * writing thread, so it must use nothing else of this file.
 *
 * @param databases - those of `SUB_DATABASE_NAMES`, opened with binary keys.
 * @param beforeChange - is called before each row is put or removed.
 * @param changes - if given, it gets every row that is put or removed.
 */
function writeChunks(
  databases: readonly RawLmdbDatabase[],
  chunks: readonly Uint8Array<ArrayBuffer>[],
  checksums: RawRowChecksums,
  beforeChange: (database: number, key: Buffer) => void,
  changes?: RowChange[],
): void {
  const tails = databases.at(-1) as RawLmdbDatabase
  for (const { buffer, length } of chunks) {
    const chunk = Buffer.from(buffer, 0, length)
    for (let at = 0; at < length; ) {
      const kind = chunk.readUInt8(at)
      const database = databases[kind & 0x7f] as RawLmdbDatabase
      const valueAt = at + 7 + chunk.readUInt16LE(at + 1)
      const valueBytes = chunk.readInt32LE(at + 3)
      const key = chunk.subarray(at + 7, valueAt)
      at = valueAt + Math.max(valueBytes, 0)
      let value: Buffer | null = valueBytes < 0 ? null : chunk.subarray(valueAt, at)
      if (value !== null && kind >= 0x80) {
        const [next] = tails.getKeys({ start: value, limit: 1 })
        value = next !== undefined && value.equals(next.subarray(0, valueBytes)) ? checksums.emptyRow() : null
      }
      if (value !== null) checksums.seal(kind & 0x7f, key, value)
      beforeChange(kind & 0x7f, key)
      if (value === null) database.removeSync(key)
      else database.putSync(key, value)
      changes?.push({ database: kind & 0x7f, key, value })
    }
  }
}

/**
 * The main loop of the writer thread. The thread is started from this function's source text, so the function
 * must not refer to anything else in this file.
 */
function serveJobs(
  threads: typeof Threads,
  lmdb: typeof Lmdb,
  os: typeof Os,
  zlib: typeof Zlib,
  fs: typeof Fs,
  write: typeof writeChunks,
  copy: typeof beginFileCopy,
  createChecksums: typeof createRawRowChecksums,
  createNoter: typeof createKeyWriter,
  keepOldRows: typeof createOldRowsWriter,
): void {
  const port = threads.parentPort as Threads.MessagePort
  const { layout, names, lastKeys, busy }: WorkerData = threads.workerData
  const checksums = createChecksums(zlib.crc32, layout)
  const files = new Map<string, RawLmdbFile>()
  /** The copies of running compactions, by the path of their source. */
  const copies = new Map<string, IncrementalFileCopy>()
  /** The open snapshots, by the path of their own file. */
  const snapshots = new Map<string, OldRowsWriter & { readonly source: string }>()
  try {
    // On other systems this would change the priority of the whole process. A nice value of +5 still leaves
    // the thread a quarter of a busy core.
    if (os.platform() === 'linux') os.setPriority(Math.min(os.getPriority() + 5, 19))
  } catch {
    // A sandbox may forbid changing the priority. The thread then keeps its normal priority.
  }

  function open(file: FileOptions): RawLmdbFile {
    const root = lmdb.open(file)
    try {
      const databases = names.map((name): RawLmdbDatabase => root.openDB({ name, keyEncoding: 'binary' }))
      return { root, databases }
    } catch (error) {
      void root.close() // creating the databases of a new file needs room on the disk
      throw error
    }
  }

  function opened(file: FileOptions): RawLmdbFile {
    const found = files.get(file.path) ?? open(file)
    files.set(file.path, found)
    return found
  }

  function copyOf({ path }: FileOptions): IncrementalFileCopy {
    const found = copies.get(path)
    if (found === undefined) throw new Error('the writer thread has lost the copy')
    return found
  }

  function run(job: Job, noteKey: (database: number, key: Buffer) => void): CopyProgress | null {
    const { path } = job.file
    switch (job.type) {
      case 'write': {
        const file = opened(job.file)
        const { root, databases } = file
        const kept = [...snapshots.values()].filter(({ source }) => source === path)
        const beforeChange = (database: number, key: Buffer) => {
          noteKey(database, key)
          for (const snapshot of kept) snapshot.beforeChange(file, database, key)
        }
        if (job.clears) for (const snapshot of kept) snapshot.onCleared()
        const changes: RowChange[] | undefined = copies.has(path) ? [] : undefined
        root.transactionSync(() => {
          if (job.clears) for (const database of databases) database.clearSync()
          write(databases, job.chunks, checksums, beforeChange, changes)
          for (const snapshot of kept) snapshot.commit()
        })
        if (changes !== undefined) copyOf(job.file).follow(changes, job.clears)
        return null
      }
      case 'close':
        void files.get(path)?.root.close()
        files.delete(path)
        return null
      case 'begin-copy':
        copies.set(path, copy(opened(job.file), open(job.target), job.stepBytes, checksums))
        return null
      case 'copy':
        return copyOf(job.file).step(noteKey)
      case 'adopt-copy': {
        const { target } = copyOf(job.file)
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
          ...keepOldRows(open(job.target), job.options, checksums, fs),
          source: path,
        })
        return null
      case 'drop-snapshot':
        void snapshots.get(path)?.target.root.close()
        snapshots.delete(path)
        return null
    }
  }

  function measureDisk(path: string): Fs.StatsFs | null {
    try {
      return fs.statfsSync(path)
    } catch {
      return null
    }
  }

  port.on('message', (job: Job) => {
    let result: CopyProgress | JobFailure | null
    const noter = createNoter(fs, lastKeys, job.file.path)
    try {
      // The thread's slots follow those of the main thread. Its keys begin with a constant byte.
      result = run(job, (database, key) => noter?.write(names.length + database, key.subarray(1)))
    } catch (error) {
      const message = error instanceof Error ? error.message : String(error)
      result = {
        message,
        code: (error as Partial<JobFailure> | null)?.code,
        disk: measureDisk(job.file.path),
      }
    }
    noter?.close()
    Atomics.store(busy, 0, 0)
    Atomics.notify(busy, 0)
    // Hand the chunks back to be freed. This thread allocates little, so its own collector runs too seldom.
    port.postMessage(result, job.type === 'write' ? job.chunks.map(({ buffer }) => buffer) : [])
  })
}
