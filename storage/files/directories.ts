/** Paths and directories of a `FileSystem`. */
import { type FileSystem, hasErrorCode } from './storage-environment.ts'

export const joinPath = (directory: string, name: string): string => `${directory.replace(/\/$/, '')}/${name}`

export const parentPath = (path: string): string =>
  path.includes('/') ? path.slice(0, Math.max(1, path.lastIndexOf('/'))) : '.'

export const baseName = (path: string): string => path.slice(path.lastIndexOf('/') + 1)

/** Makes the content of a file, or the names in a directory, survive a power cut. */
export function syncPath(files: FileSystem, path: string): void {
  const file = files.open(path, 'to-sync')
  try {
    file.sync()
  } finally {
    file.close()
  }
}

/** Does what `syncPath` does, but does not block the event loop. */
export async function syncPathAsync(files: FileSystem, path: string): Promise<void> {
  const file = files.open(path, 'to-sync')
  try {
    await file.syncAsync('all')
  } finally {
    file.close()
  }
}

/**
 * Creates a directory durably, unless it exists.
 * @throws if its parent is missing.
 */
export function createSubdirectoryDurably(files: FileSystem, path: string): void {
  if (files.size(path) !== null) return
  files.createDirectory(path)
  syncPath(files, parentPath(path))
}

/** Returns the sorted names in a directory. An operator may remove a directory, so a missing one is empty. */
export function namesIn(files: Pick<FileSystem, 'list'>, directory: string): string[] {
  try {
    return files.list(directory).sort()
  } catch (error) {
    if (hasErrorCode(error, 'ENOENT', 'ENOTDIR')) return []
    throw error
  }
}

/** Returns the size of the files in a directory, without its subdirectories. It is 0 if that is unknown. */
export function directoryBytes(files: FileSystem, path: string): number {
  try {
    return files.list(path).reduce((sum, name) => sum + (files.size(joinPath(path, name)) ?? 0), 0)
  } catch {
    return 0
  }
}
