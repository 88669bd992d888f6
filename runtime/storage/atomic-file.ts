import { randomBytes } from 'node:crypto'
import fs from 'node:fs'
import { dirname } from 'node:path'
import { promisify } from 'node:util'
import { syncDirectory, syncDirectoryAsync } from './wal/segments.ts'

/**
 * Replaces a file atomically, and makes it durable before returning. After a power cut, the file has either
 * all of its old content or all of its new content. A failed write leaves no temporary file, because callers
 * try again while a disk is full.
 */
export function writeFileAtomically(path: string, content: string): void {
  const temporary = temporaryFor(path)
  try {
    writeAndSync(temporary, content)
    fs.renameSync(temporary, path)
  } catch (error) {
    removeIfPossible(temporary)
    throw error
  }
  syncDirectory(dirname(path))
}

/** Replaces a file like `writeFileAtomically`, but does not block the event loop. */
export async function writeFileAtomicallyAsync(path: string, content: string): Promise<void> {
  const temporary = temporaryFor(path)
  try {
    await writeAndSyncAside(temporary, 'wx', content)
    await fs.promises.rename(temporary, path)
  } catch (error) {
    removeIfPossible(temporary)
    throw error
  }
  await syncDirectoryAsync(dirname(path))
}

/** A disk writes a sector whole or not at all. PostgreSQL's control file relies on that, too. */
const SECTOR_BYTES = 512

/**
 * Replaces a JSON file atomically and durably, in the background. A short text is padded with spaces to one
 * disk sector, because a disk writes a sector atomically. Later writes can then overwrite the file in place.
 * That takes one fast sync, whereas writing a new file and renaming it takes two slow ones.
 */
export async function writeJsonAtomicallyAsync(path: string, content: unknown): Promise<void> {
  const json = JSON.stringify(content)
  const room = SECTOR_BYTES - 1 - Buffer.byteLength(json)
  const text = `${json}${' '.repeat(Math.max(0, room))}\n`
  if (room < 0 || fs.statSync(path, { throwIfNoEntry: false })?.size !== SECTOR_BYTES)
    return writeFileAtomicallyAsync(path, text)
  await writeAndSyncAside(path, 'r+', text)
}

/** Overwrites the start of a file, or creates it, and syncs it in the background. This is not atomic. */
export const overwriteFileStartAsync = (path: string, content: string | Uint8Array): Promise<void> =>
  writeAndSyncAside(path, fs.constants.O_WRONLY | fs.constants.O_CREAT, content)

const temporaryFor = (path: string): string => `${path}.${randomBytes(6).toString('hex')}.tmp`

function removeIfPossible(path: string): void {
  try {
    fs.unlinkSync(path)
  } catch {
    // The caller reports the error of the write, which says more.
  }
}

function writeAndSync(path: string, content: string): void {
  const fd = fs.openSync(path, 'wx')
  try {
    fs.writeFileSync(fd, content)
    fs.fsyncSync(fd)
  } finally {
    fs.closeSync(fd)
  }
}

/**
 * Only the sync runs in a pool thread. The write fills the page cache, which is quicker than the handover.
 */
async function writeAndSyncAside(
  path: string,
  flags: 'r+' | 'wx' | number,
  content: string | Uint8Array,
): Promise<void> {
  const fd = fs.openSync(path, flags)
  try {
    fs.writeFileSync(fd, content)
    await promisify(flags === 'wx' ? fs.fsync : fs.fdatasync)(fd)
  } finally {
    fs.closeSync(fd)
  }
}
