/** The messages between the main thread (`writer-thread.ts`) and the writer thread (`writer-thread-main.ts`). */
import type { StatsFs } from 'node:fs'
import type { RootDatabaseOptionsWithPath } from 'lmdb'
import type { EncodedWrites } from './encoded-write-batch.ts'
import type { CopyProgress } from './file-copy.ts'
import type { OldRowsOptions } from './old-rows.ts'

/** The options of a store's file. The library shares an open file between threads. */
export type FileOptions = RootDatabaseOptionsWithPath & { readonly path: string }

export type Job =
  | (EncodedWrites & {
      readonly type: 'write'
      readonly file: FileOptions
      /** Whether the transaction begins by emptying all databases. */
      readonly clears: boolean
    })
  | { readonly type: 'close'; readonly file: FileOptions }
  /** Begins a compaction: an `IncrementalFileCopy` of `file` into `target`. */
  | {
      readonly type: 'begin-copy'
      readonly file: FileOptions
      readonly target: FileOptions
      readonly stepBytes: number
    }
  /**
   * `copy` does one step of the compaction of `file`. `adopt-copy` makes the finished copy the file that is
   * written from now on. `drop-copy` abandons the copy.
   */
  | { readonly type: 'copy' | 'adopt-copy' | 'drop-copy'; readonly file: FileOptions }
  /** Keeps the old rows of `file` in `target` from now on. */
  | {
      readonly type: 'begin-snapshot'
      readonly file: FileOptions
      readonly target: FileOptions
      readonly options: OldRowsOptions
    }
  /** Ends a snapshot. Here `file` is the snapshot's own file, the `target` of `begin-snapshot`. */
  | { readonly type: 'drop-snapshot'; readonly file: FileOptions }

export type JobOutcome =
  | { readonly type: 'done'; readonly progress: CopyProgress | null }
  | {
      readonly type: 'failed'
      readonly message: string
      readonly isFileDamaged: boolean
      /** The file system right after the failure. A later look might miss that the disk was full. */
      readonly disk: StatsFs | null
    }

export interface WriterThreadOptions {
  /** A flag in shared memory. It is 1 from when a job is sent to the thread until the job has finished. */
  readonly busy: Int32Array<SharedArrayBuffer>
}

/** Returns the buffers of a job that move between the threads without a copy. */
export const transferredBuffers = (job: Job): ArrayBuffer[] =>
  job.type === 'write' ? [...job.runs, ...job.chunks].map(({ buffer }) => buffer) : []
