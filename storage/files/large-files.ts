/**
 * Deletes large files without blocking the event loop. A file system frees the blocks of a file when the last
 * name and the last descriptor are gone, and that takes seconds for each gigabyte. So a descriptor is kept
 * while the name is deleted, and the blocks are freed through it in the background. If the process ends
 * first, the kernel frees the rest.
 */
import fs from 'node:fs'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { promisify } from 'node:util'

/** A file is truncated by this many bytes at a time, so that the log can sync between the steps. */
const TRUNCATE_STEP_BYTES = 16 * 1024 * 1024
/**
 * A deleted file is truncated only down to this size, and closing it frees the rest. A log segment is
 * normally smaller, so it stays intact for its open readers.
 */
const FREED_AT_ONCE_BYTES = 128 * 1024 * 1024

/** The files are freed one after the other, in one pool thread. This promise never rejects. */
let queue = Promise.resolve()

/** Deletes a file, or a directory with its content, if it exists. No file in it may be mapped into memory. */
export function removePath(path: string): void {
  const descriptors = openLargeFiles(path)
  try {
    fs.rmSync(path, { recursive: true, force: true })
  } finally {
    for (const fd of descriptors) closeDeletedFile(fd)
  }
}

/** Opens the files at or below `path` that are too large to be freed on the event loop. */
function openLargeFiles(path: string): number[] {
  try {
    const stats = fs.lstatSync(path, { throwIfNoEntry: false })
    if (stats?.isDirectory()) return fs.readdirSync(path).flatMap((name) => openLargeFiles(join(path, name)))
    return stats?.isFile() && stats.size > TRUNCATE_STEP_BYTES ? [fs.openSync(path, 'r+')] : []
  } catch {
    return [] // the file is then deleted in the usual way
  }
}

/** Frees and closes a deleted file in the background. */
export function closeDeletedFile(fd: number): void {
  const continueAfterPause = () => sleep(0, true, { ref: false })
  // After an error, the kernel still frees the file when it is closed.
  const ignore = () => {}
  queue = queue
    .then(() => truncateDeletedFile(fd, FREED_AT_ONCE_BYTES, continueAfterPause))
    .catch(ignore)
    .then(() => promisify(fs.close)(fd))
    .catch(ignore)
}

/**
 * Truncates a file in steps to `keptBytes`, unless it still has a name, such as a hard link.
 *
 * @param shouldContinue - is asked before each step.
 */
export async function truncateDeletedFile(
  fd: number,
  keptBytes: number,
  shouldContinue: () => boolean | Promise<boolean>,
): Promise<void> {
  const { size, nlink } = fs.fstatSync(fd)
  if (nlink !== 0) return
  let remainingBytes = size
  while (remainingBytes > keptBytes && (await shouldContinue())) {
    remainingBytes = Math.max(remainingBytes - TRUNCATE_STEP_BYTES, keptBytes)
    await promisify(fs.ftruncate)(fd, remainingBytes)
  }
}
