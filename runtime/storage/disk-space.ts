import fs from 'node:fs'
import { join } from 'node:path'

export interface DiskSpace {
  /** Bytes that this process may still write. */
  readonly freeBytes: number
  /** A server with less free disk space than this is not added to any more chains. */
  readonly reserveBytes: number
}

/**
 * A server with less free disk space than this is not added to any more chains. The value is the size of one
 * log file. The server's existing chains keep writing until the disk is full.
 */
const RESERVE_BYTES = 64 * 1024 * 1024

export function diskSpaceAt(path: string): DiskSpace {
  const { bavail, bsize } = fs.statfsSync(path)
  return { freeBytes: bavail * bsize, reserveBytes: RESERVE_BYTES }
}

/** Whether almost no space is free. If the free space cannot be read, the disk does not count as full. */
export function isDiskFull(path: string): boolean {
  try {
    return diskSpaceAt(path).freeBytes < PROBE_BYTES
  } catch {
    return false
  }
}

/**
 * The free disk space that we require before we create a database. It is four times what LMDB, the storage
 * engine, writes for a new database.
 */
const PROBE_BYTES = 256 * 1024

/**
 * Checks that there is room for a new database, by writing and deleting a small file. The check is needed
 * because LMDB, the storage engine, memory-maps its files. If it cannot write its first pages, a signal kills
 * the process without any message.
 *
 * @throws `ENOSPC`, `EDQUOT` and other errors of the disk.
 */
export function checkDiskHasRoom(directory: string): void {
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
