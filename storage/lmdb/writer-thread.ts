/**
 * The thread that writes the batches of all stores of this process, one after another.
 *
 * The library has a writer thread of its own. But handing it a transaction is one long synchronous call that
 * blocks the server, and that thread competes with the server for a CPU. Our thread receives a transaction
 * as a few buffers, and on Linux it has a lower priority than the threads that serve clients.
 *
 * This file hands the jobs over. The thread itself runs `writer-thread-main.ts`.
 */
import { once } from 'node:events'
import { Worker } from 'node:worker_threads'
import { DamagedRowError } from '../../chain/store/clean-store.ts'
import { resolvePackageFilePath } from '../../runtime/package-file.ts'
import { showsFullDisk } from '../files/disk-space.ts'
import type { CopyProgress } from './file-copy.ts'
import { type Job, type JobOutcome, transferredBuffers, type WriterThreadOptions } from './writer-jobs.ts'

/**
 * Runs a job in the thread. Only the job `copy` has a result.
 * @throws {DamagedRowError} if the job has failed because the file is damaged.
 */
export type WriterJobRunner = (job: Job) => Promise<CopyProgress | null>

/** An exiting process waits this long for the running job, and then kills itself. */
const EXIT_WAIT_MS = 10_000

let worker: Worker | null = null
/** The flag `WriterThreadOptions.busy`. */
const busy = new Int32Array(new SharedArrayBuffer(4))
let lastJob: Promise<unknown> = Promise.resolve()
let pendingJobCount = 0

/** Whether a job of any store is running or waiting, such as a batch or a step of a compaction. */
export const isAnyStoreWritingToDisk = (): boolean => pendingJobCount > 0

/**
 * Prepares and runs a job after all earlier jobs have finished. So the stores of many chains, whose timers
 * fire together, do not all encode in one iteration. A write is one transaction, and is durable when this
 * resolves.
 */
export const runInWriterThread = (prepare: () => Promise<Job>): Promise<CopyProgress | null> =>
  withExclusiveWriter(async (run) => run(await prepare()))

/** Calls `work` after all earlier jobs have finished. No other caller's job runs until `work` ends. */
export function withExclusiveWriter<Result>(
  work: (run: WriterJobRunner) => Promise<Result>,
): Promise<Result> {
  pendingJobCount++
  const done = lastJob.then(() => work(handOver)).finally(() => pendingJobCount--)
  lastJob = done.catch(() => {}) // the caller gets the error through `done`
  return done
}

async function handOver(job: Job): Promise<CopyProgress | null> {
  worker ??= startWorker()
  const thread = worker
  thread.ref()
  Atomics.store(busy, 0, 1)
  thread.postMessage(job, transferredBuffers(job))
  const [outcome] = (await once(thread, 'message').finally(() => thread.unref())) as [JobOutcome]
  if (outcome.type === 'done') return outcome.progress
  const { message, isFileDamaged, disk } = outcome
  // If the disk fills up in the middle of a write, LMDB reports only a general I/O error.
  if (disk !== null && showsFullDisk(disk))
    throw new Error('ENOSPC: no space left on device', { cause: new Error(message) })
  throw isFileDamaged ? new DamagedRowError(message) : new Error(message)
}

function startWorker(): Worker {
  const script = resolvePackageFilePath('dist/bundle/writer-thread-main.js')
  const workerData: WriterThreadOptions = { busy }
  process.on('exit', awaitJob)
  return new Worker(script, { execArgv: [], workerData }).on('error', () => {
    process.off('exit', awaitJob)
    worker = null
  })
}

/**
 * Waits at exit for the running job, because the library does not support an exit in the middle of a
 * transaction.
 */
function awaitJob(): void {
  if (Atomics.wait(busy, 0, 1, EXIT_WAIT_MS) === 'timed-out') process.kill(process.pid, 'SIGKILL')
}
