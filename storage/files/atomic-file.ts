import { parentPath, syncPath, syncPathAsync } from './directories.ts'
import type { FileSystem, OpenMode, StorageEnvironment } from './storage-environment.ts'

/**
 * Replaces a file atomically, and makes it durable before returning. After a power cut, the file has either
 * all of its old content or all of its new content. A failed write leaves no temporary file, because callers
 * try again while a disk is full.
 */
export function writeFileAtomically(environment: StorageEnvironment, path: string, content: string): void {
  const { files } = environment
  const temporary = temporaryFor(environment, path)
  try {
    writeAndSync(files, temporary, content)
    files.rename(temporary, path)
  } catch (error) {
    removeIfPossible(files, temporary)
    throw error
  }
  syncPath(files, parentPath(path))
}

/** Replaces a file like `writeFileAtomically`, but does not block the event loop. */
export async function writeFileAtomicallyAsync(
  environment: StorageEnvironment,
  path: string,
  content: string,
): Promise<void> {
  const { files } = environment
  const temporary = temporaryFor(environment, path)
  try {
    await writeAndSyncAsync(files, temporary, 'new', content)
    await files.renameAsync(temporary, path)
  } catch (error) {
    removeIfPossible(files, temporary)
    throw error
  }
  await syncPathAsync(files, parentPath(path))
}

/** A disk writes a sector whole or not at all. PostgreSQL's control file relies on that, too. */
const SECTOR_BYTES = 512

/**
 * Replaces a JSON file atomically and durably, in the background. A short text is padded with spaces to one
 * disk sector, because a disk writes a sector atomically. Later writes can then overwrite the file in place.
 * That takes one fast sync, whereas writing a new file and renaming it takes two slow ones.
 */
export async function writeJsonAtomicallyAsync(
  environment: StorageEnvironment,
  path: string,
  content: unknown,
): Promise<void> {
  const json = JSON.stringify(content)
  const paddingBytes = SECTOR_BYTES - 1 - toBytes(json).length
  const text = `${json}${' '.repeat(Math.max(0, paddingBytes))}\n`
  if (paddingBytes < 0 || environment.files.size(path) !== SECTOR_BYTES)
    return writeFileAtomicallyAsync(environment, path, text)
  await writeAndSyncAsync(environment.files, path, 'existing', text)
}

/** Overwrites the start of a file, or creates it, and syncs it in the background. This is not atomic. */
export const overwriteFileStartAsync = (
  files: FileSystem,
  path: string,
  content: string | Uint8Array,
): Promise<void> => writeAndSyncAsync(files, path, 'any', content)

/** Reads a file as UTF-8. */
export const readTextFile = (files: Pick<FileSystem, 'read'>, path: string): string =>
  new TextDecoder().decode(files.read(path))

/** Returns an unused name beside `path`. The last 12 characters of a `randomId` are all random. */
const temporaryFor = (environment: StorageEnvironment, path: string): string =>
  `${path}.${environment.randomId().slice(-12)}.tmp`

const toBytes = (content: string | Uint8Array) =>
  typeof content === 'string' ? new TextEncoder().encode(content) : content

function removeIfPossible(files: FileSystem, path: string): void {
  try {
    files.remove(path)
  } catch {
    // The caller reports the error of the write, which says more.
  }
}

function writeAndSync(files: FileSystem, path: string, content: string): void {
  const file = files.open(path, 'new')
  try {
    file.write([toBytes(content)], 0)
    file.sync()
  } finally {
    file.close()
  }
}

/** Syncs in a pool thread. The write only fills the page cache, so it is fast enough for the event loop. */
async function writeAndSyncAsync(
  files: FileSystem,
  path: string,
  mode: OpenMode,
  content: string | Uint8Array,
): Promise<void> {
  const file = files.open(path, mode)
  try {
    file.write([toBytes(content)], 0)
    await file.syncAsync(mode === 'new' ? 'all' : 'data')
  } finally {
    file.close()
  }
}
