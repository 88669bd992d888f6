import fs from 'node:fs'
import { join } from 'node:path'

export interface DiskSpace {
  /** Bytes that this process may still write. */
  readonly freeBytes: number
  /** A server with less free space than this takes no further chain. */
  readonly reserveBytes: number
}

/** This is one segment of the log. Chains that a server already serves go on until the disk refuses. */
const RESERVE_BYTES = 64 * 1024 * 1024

export function diskSpaceAt(path: string): DiskSpace {
  const { bavail, bsize } = fs.statfsSync(path)
  return { freeBytes: bavail * bsize, reserveBytes: RESERVE_BYTES }
}

/** Whether next to nothing is free. A disk that cannot be asked does not count as full. */
export function isDiskFull(path: string): boolean {
  try {
    return diskSpaceAt(path).freeBytes < PROBE_BYTES
  } catch {
    return false
  }
}

/** LMDB writes a quarter of this to begin a store. */
const PROBE_BYTES = 256 * 1024

/**
 * Writes a little and deletes it again, before a store is created. LMDB maps its files: if it cannot write
 * the first pages, a signal ends the process without a word.
 *
 * @throws `ENOSPC`, `EDQUOT` and other errors of the disk.
 */
export function checkRoom(directory: string): void {
  const probe = join(directory, 'probe.tmp')
  try {
    fs.writeFileSync(probe, Buffer.alloc(PROBE_BYTES), { mode: 0o600 })
  } catch (cause) {
    const { message } = cause as Error
    throw new Error(
      `there is no room to create the store in ${directory}: ${message}. Make room, then start again`,
      {
        cause,
      },
    )
  } finally {
    fs.rmSync(probe, { force: true })
  }
}
