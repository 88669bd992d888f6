import fs from 'node:fs'
import { join } from 'node:path'
import type { Logger } from '../../runtime/logger.ts'
import { packageVersion } from '../../runtime/package-version.ts'
import { diskSpaceAt } from '../files/disk-space.ts'
import { createDirectoryDurably, nodeStorage } from '../files/node-storage.ts'
import { restrictToOwner } from '../files/private-files.ts'
import { checkDirectoryFormat } from './directory-format.ts'
import {
  type DataDirectory,
  IDENTITY_FILE,
  type LockedDirectoryOptions,
  openLockedDirectory,
} from './directory-identity.ts'
import { type DirectoryLock, lockDirectory } from './directory-lock.ts'
import { RETAINED_LOG_FOLDER, reserveShares } from './reserve.ts'

/**
 * Opens or creates a data directory and locks it for this process. Other accounts of the machine lose all
 * rights to the directory. If the disk is nearly full, the retained log is deleted to make room.
 *
 * @param options.id - for example `n1`; another server's directory is refused.
 * @param options.logger - gets a warning if other accounts' permissions cannot be removed.
 * @throws {Error} if the directory is in use, belongs to another server or kind of process, or is corrupt,
 * too old or too new. Its files are then unchanged, except perhaps the retained log.
 *
 * @example
 * const data = openDataDirectory({ path: 'data/n1', kind: 'server', id: 'n1' })
 * const incarnation = data.nextIncarnation()
 */
export function openDataDirectory(options: {
  path: string
  kind: LockedDirectoryOptions['kind']
  id: string
  logger?: Logger
}): DataDirectory {
  const { path, kind, id, logger } = options
  const file = join(path, IDENTITY_FILE)
  const release = packageVersion()
  checkFormatOfPart(path, path)
  const lock = createAndLock(path)
  try {
    const { freeBytes, reserveBytes } = diskSpaceAt(path)
    if (freeBytes < reserveBytes && fs.existsSync(file))
      nodeStorage.files.remove(join(path, RETAINED_LOG_FOLDER))
    const data = openLockedDirectory({
      environment: nodeStorage,
      path,
      kind,
      id,
      release,
      segmentBytesMax: reserveShares(reserveBytes).segmentBytes,
      unlock: () => lock.release(),
    })
    const warning = restrictToOwner(path)
    if (warning !== null) logger?.warn(warning)
    return data
  } catch (error) {
    lock.release()
    throw error
  }
}

/**
 * Checks the format of a data directory, if `path` is one.
 * @param wholePath - the directory that the error names: `path` itself, or the store that it is a part of.
 */
export function checkFormatOfPart(path: string, wholePath: string): void {
  const file = join(path, IDENTITY_FILE)
  if (fs.existsSync(file))
    checkDirectoryFormat({ path: wholePath, release: packageVersion() }, readText(file))
}

function createAndLock(path: string): DirectoryLock {
  try {
    createDirectoryDurably(path, 0o700)
    return lockDirectory(path)
  } catch (cause) {
    if (!(cause instanceof Error) || !('syscall' in cause)) throw cause
    const message = `data directory "${path}" cannot be used: ${cause.message}. Name a directory that this process may create and write to.`
    throw new Error(message, { cause })
  }
}

function readText(file: string): string {
  try {
    return fs.readFileSync(file, 'utf8')
  } catch (cause) {
    const message = `${file} cannot be read, but may be undamaged: ${(cause as Error).message}${ownershipAdvice(file)}`
    throw new Error(message, { cause })
  }
}

/** Returns advice if the file belongs to another account, such as root. Otherwise returns an empty string. */
function ownershipAdvice(file: string): string {
  const { uid } = fs.statSync(file)
  const processUid = process.geteuid?.() ?? uid
  return uid === processUid
    ? ''
    : `. It belongs to account ${uid}, and this process runs as ${processUid}: \`chown -R\` the directory`
}
