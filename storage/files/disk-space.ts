import fs from 'node:fs'
import { RESERVE_BYTES_MAX, reserveBytesForDisk } from '../directory/reserve.ts'

export interface DiskSpace {
  /** Bytes that this process may still write. It is 0 if the disk has too few inodes for new files. */
  readonly freeBytes: number
  /** The part of the disk that keys and values may not fill (docs/internals/storage.md). */
  readonly reserveBytes: number
}

/** A start, a new segment of the log, a new store and a backup each create a few files. */
const FREE_INODES_MIN = 32

export const diskSpaceAt = (path: string): DiskSpace => diskSpaceIn(fs.statfsSync(path))

function diskSpaceIn(stats: fs.StatsFs): DiskSpace {
  const { bavail, blocks, bsize } = stats
  const totalBytes = blocks * bsize
  // Some file systems, such as a tmpfs without a limit, state no size at all.
  if (totalBytes === 0) return { freeBytes: Number.MAX_SAFE_INTEGER, reserveBytes: RESERVE_BYTES_MAX }
  return {
    freeBytes: hasFewInodes(stats) ? 0 : bavail * bsize,
    reserveBytes: reserveBytesForDisk(totalBytes),
  }
}

/** Some file systems, such as btrfs, have no fixed number of inodes, and state 0. */
const hasFewInodes = ({ files, ffree }: fs.StatsFs): boolean => files > 0 && ffree < FREE_INODES_MIN

/** Whether too few inodes are free. A directory that does not exist yet lacks none. */
export const lacksInodes = (path: string): boolean => fs.existsSync(path) && hasFewInodes(fs.statfsSync(path))

/** With less free space than this, a failed write is blamed on a full disk. */
const FULL_BELOW_BYTES = 256 * 1024

/** Whether almost no space was free when these statistics were taken. */
export const showsFullDisk = (stats: fs.StatsFs): boolean => diskSpaceIn(stats).freeBytes < FULL_BELOW_BYTES

/** Whether almost no space is free. If the free space cannot be read, the disk does not count as full. */
export function isDiskFull(path: string): boolean {
  try {
    return showsFullDisk(fs.statfsSync(path))
  } catch {
    return false
  }
}
