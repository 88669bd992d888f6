/** The files in a store's directory, and the options with which every thread opens them. */
import fs from 'node:fs'
import { dirname, join } from 'node:path'
import { asError } from '../../runtime/as-error.ts'
import { syncPathAsync } from '../files/directories.ts'
import { nodeFiles } from '../files/node-storage.ts'
import { SUB_DATABASE_NAMES } from './encoded-write-batch.ts'

/** The file names that LMDB uses. */
export const DATA_FILE = 'data.mdb'
export const LOCK_FILE = 'lock.mdb'
export const PAGE_BYTES = 4096
/**
 * The size of LMDB's memory map. It can be large, because it uses only address space and not memory. With a
 * smaller size, the library would create larger maps as needed and keep the old ones. The process's resident
 * size would then count the same pages several times.
 */
const MAP_BYTES = 64 * 1024 ** 3

export const buildLmdbOpenOptions = (path: string) =>
  ({
    path,
    noSubdir: false,
    noReadAhead: true, // see read-ahead.ts
    pageSize: PAGE_BYTES,
    mapSize: MAP_BYTES,
    maxDbs: SUB_DATABASE_NAMES.length,
    encoding: 'binary',
  }) as const

/** Returns the size of a file in a store's directory, or 0 if it does not exist. */
export const storeFileBytes = (path: string, name = DATA_FILE): number =>
  fs.statSync(join(path, name), { throwIfNoEntry: false })?.size ?? 0

/** The size of the lock file that LMDB creates itself. It also accepts a larger one. */
const LOCK_BYTES_MIN = 8272
/** We write the lock file in whole pages. */
const LOCK_BYTES = Math.ceil(LOCK_BYTES_MIN / PAGE_BYTES) * PAGE_BYTES
/** LMDB begins a file with two pages of its own. */
export const HEADER_BYTES = 2 * PAGE_BYTES

/**
 * Prepares the directory of a store that is not open, so that a full disk cannot end the process.
 *
 * LMDB would create its lock file without blocks, and write to it through a memory map. On a full disk that
 * raises a signal. So the file is written here. A data file whose creation broke off within its header holds no
 * row, and is deleted.
 *
 * @throws `ENOSPC`, `EDQUOT` and other errors of the disk.
 */
export function prepareStoreDirectory(path: string): void {
  createStoreDirectory(path)
  if (storeFileBytes(path) < HEADER_BYTES) fs.rmSync(join(path, DATA_FILE), { force: true })
  if (storeFileBytes(path, LOCK_FILE) >= LOCK_BYTES_MIN) return
  try {
    fs.writeFileSync(join(path, LOCK_FILE), Buffer.alloc(LOCK_BYTES))
  } catch (cause) {
    throw new Error(`the store in ${path} cannot be created: ${asError(cause).message}`, { cause })
  }
}

/** Returns the inode of a store's file, or null if it does not exist. */
export const storeFileInode = (path: string): bigint | null =>
  fs.statSync(join(path, DATA_FILE), { bigint: true, throwIfNoEntry: false })?.ino ?? null

/** The codes of LMDB's errors for a corrupt file, from `lmdb.h`. */
const DAMAGE_CODES = Object.values({
  MDB_PAGE_NOTFOUND: -30797,
  MDB_CORRUPTED: -30796,
  MDB_VERSION_MISMATCH: -30794,
  MDB_INVALID: -30793,
  MDB_CURSOR_FULL: -30787,
  MDB_PAGE_FULL: -30786,
  MDB_INCOMPATIBLE: -30784,
  MDB_BAD_TXN: -30782, // follows an earlier error
  MDB_BAD_VALSIZE: -30781,
  MDB_PROBLEM: -30779,
})

/** Whether the `code` of an error from LMDB blames the file, and not permissions, memory or disk space. */
export const isDamageErrorCode = (code: unknown): boolean => DAMAGE_CODES.includes(code as number)

/**
 * Creates a store's directory and the folder of all stores, unless they exist.
 *
 * @throws `ENOENT` if the data directory is gone. It must not be created anew without its identity and lock.
 */
export function createStoreDirectory(path: string): void {
  for (const folder of [dirname(path), path]) if (!fs.existsSync(folder)) fs.mkdirSync(folder)
}

/**
 * Makes the names of a store's file, of its directory and of the folder of all stores durable. A sync of the
 * file does not promise that, and the log is cut as soon as a batch counts as durable.
 */
export async function syncStoreNames(path: string): Promise<void> {
  const folders = [path, dirname(path), dirname(dirname(path))]
  await Promise.all(folders.map((folder) => syncPathAsync(nodeFiles, folder)))
}
