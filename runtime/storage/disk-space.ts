import fs from 'node:fs'
import { join } from 'node:path'
import { RESERVE_BYTES_MAX, reserveBytesForDisk } from './reserve.ts'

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

/** Returns the size of the files in a directory, without its subdirectories. It is 0 if that is unknown. */
export function directoryBytes(path: string): number {
  try {
    return fs.readdirSync(path).reduce((sum, name) => sum + fs.statSync(join(path, name)).size, 0)
  } catch {
    return 0
  }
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
