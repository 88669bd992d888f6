/** The files in a store's directory, and the options with which every thread opens them. */
import fs from 'node:fs'
import { join } from 'node:path'
import { SUB_DATABASE_NAMES } from './prepared-writes.ts'

/** The file names that LMDB uses. */
export const [DATA_FILE, LOCK_FILE] = ['data.mdb', 'lock.mdb']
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
    pageSize: PAGE_BYTES,
    mapSize: MAP_BYTES,
    maxDbs: SUB_DATABASE_NAMES.length,
    encoding: 'binary',
  }) as const

/** Returns the size of a file in a store's directory, or 0 if it does not exist. */
export const storeFileBytes = (path: string, name = DATA_FILE): number =>
  fs.statSync(join(path, name), { throwIfNoEntry: false })?.size ?? 0

/**
 * LMDB's errors for a file that makes no sense: PAGE_NOTFOUND, CORRUPTED, VERSION_MISMATCH, INVALID,
 * CURSOR_FULL, PAGE_FULL, INCOMPATIBLE, BAD_TXN (an earlier error), BAD_VALSIZE and PROBLEM.
 */
const DAMAGE_CODES = [-30797, -30796, -30794, -30793, -30787, -30786, -30784, -30782, -30781, -30779]

/** Whether the `code` of an error from LMDB blames the file, and not permissions, memory or disk space. */
export const isDamageErrorCode = (code: unknown): boolean => DAMAGE_CODES.includes(code as number)
