import fs from 'node:fs'
import { RESERVE_BYTES_MAX, reserveBytesForDisk } from '../directory/reserve.ts'

export interface DiskSpace {
  /** Bytes that this process may still write. */
  readonly freeBytes: number
  /** The part of the disk that keys and values may not fill (docs/architecture/space.md). */
  readonly reserveBytes: number
}

export function diskSpaceAt(path: string): DiskSpace {
  const { bavail, blocks, bsize } = fs.statfsSync(path)
  const totalBytes = blocks * bsize
  // Some file systems, such as a tmpfs without a limit, state no size at all.
  if (totalBytes === 0) return { freeBytes: Number.MAX_SAFE_INTEGER, reserveBytes: RESERVE_BYTES_MAX }
  return { freeBytes: bavail * bsize, reserveBytes: reserveBytesForDisk(totalBytes) }
}

/** With less free space than this, a failed write is blamed on a full disk. */
const FULL_BELOW_BYTES = 256 * 1024

/** Whether almost no space is free. If the free space cannot be read, the disk does not count as full. */
export function isDiskFull(path: string): boolean {
  try {
    return diskSpaceAt(path).freeBytes < FULL_BELOW_BYTES
  } catch {
    return false
  }
}
