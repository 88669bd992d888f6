/**
 * The interfaces through which the log and the small files of a data directory use their machine.
 * `nodeStorage` provides the real ones, and the simulator virtual ones.
 */
import type { EventLoop } from '../../protocol/timers.ts'
import type { Crc32 } from './crc32.ts'

export interface StorageEnvironment extends EventLoop {
  readonly files: FileSystem
  /** Returns a new id. Its first 8 and its last 12 characters are random hexadecimal digits. */
  randomId(): string
  /** Formats a time of the wall clock for the name of a file. The result has no dot. */
  timeInName(wallMs: number): string
  /** The fastest implementation of `crc32` on this platform, for the records of the log. */
  readonly crc32: Crc32
  /** Handles an unexpected error of a background task. It must end the process. */
  readonly onBug: (error: unknown) => void
}

/**
 * How a file is opened.
 * - `new`: it is created, and must not exist.
 * - `emptied`: it is created, or its content is deleted.
 * - `any`: it is created, or its content is kept.
 * - `existing`: it must exist.
 * - `to-read`: it must exist, and cannot be written.
 * - `to-sync`: it must exist, may be a directory, and cannot be written.
 */
export type OpenMode = 'new' | 'emptied' | 'any' | 'existing' | 'to-read' | 'to-sync'

/**
 * A POSIX file system. A power cut may undo any change of a file until that file is synced, and any change of
 * a name until its directory is synced. The errors have the system's `code`, such as `ENOENT`.
 */
export interface FileSystem {
  open(path: string, mode: OpenMode): OpenFile
  read(path: string): Uint8Array
  /** Returns the size of a file, or null if nothing has this path. */
  size(path: string): number | null
  list(directory: string): string[]
  /** Creates a directory. Its parent must exist. */
  createDirectory(path: string): void
  /** Renames a file within its directory, atomically. It replaces a file that has the new name. */
  rename(from: string, to: string): void
  renameAsync(from: string, to: string): Promise<void>
  /** Gives a file a second name (a hard link). */
  link(from: string, to: string): void
  /** Deletes a file, or a directory with its content, if it exists. The space may be freed later. */
  remove(path: string): void
}

/** The asynchronous methods work in a pool thread. The file must stay open until they have ended. */
export interface OpenFile {
  /**
   * Writes all buffers at `position`.
   * @throws if the disk is full. A part may have been written then.
   */
  write(buffers: readonly Uint8Array[], position: number): void
  /** @returns the number of bytes that were written, which may be less than all. */
  writeAsync(bytes: Uint8Array, position: number): Promise<number>
  /** Reads `length` bytes at `position`, or fewer if the file ends there. */
  readAsync(length: number, position: number): Promise<Uint8Array>
  truncate(bytes: number): void
  sync(): void
  /** @param what - `data` (fdatasync) leaves out the metadata that reading does not need, such as times. */
  syncAsync(what: 'all' | 'data'): Promise<void>
  close(): void
}

/** Whether an error of the file system has one of these codes. */
export const hasErrorCode = (error: unknown, ...codes: string[]): boolean =>
  error instanceof Error && 'code' in error && codes.includes(String(error.code))
