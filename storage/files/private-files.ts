/** Keeps files with keys and values readable by this process's account alone. */
import fs from 'node:fs'
import { join } from 'node:path'

/** All rights of the group and of the other accounts. */
const GROUP_AND_OTHERS_MODE = 0o077

/** The umask with which this process was started, once `setPrivateUmask` has replaced it. */
let inheritedUmask: number | null = null

/**
 * Sets the umask, so that only this account can access the files that this process and its children create.
 */
export function setPrivateUmask(): void {
  const replaced = process.umask(GROUP_AND_OTHERS_MODE)
  inheritedUmask ??= replaced
}

/**
 * Undoes `setPrivateUmask`, for a command whose files are meant to be published.
 *
 * @returns the umask with which this process was started.
 */
export function restoreUmask(): number {
  // The only safe way to read the umask is to replace it.
  const umask = inheritedUmask ?? process.umask(GROUP_AND_OTHERS_MODE)
  process.umask(umask)
  return umask
}

/**
 * Removes other accounts' permissions from a directory and its content. Symbolic links inside it are not
 * followed, because an attacker could plant one to change the permissions of another file.
 *
 * @returns null on success, or a warning if the file system or the file's owner does not allow the change.
 */
export function restrictToOwner(path: string): string | null {
  const [error] = restrict(path, fs.statSync)
  return error === undefined
    ? null
    : `other accounts of this machine may read what is in ${path}: ${error.message}`
}

/**
 * Restricts a path recursively, and returns the errors. It continues after an error, because the root of a
 * volume and its `lost+found` often belong to another account.
 *
 * @param stat - decides whether `path` itself is followed if it is a symbolic link.
 */
function restrict(path: string, stat: (path: string) => fs.Stats): Error[] {
  const errors: Error[] = []
  const attempt = <Result>(work: () => Result): Result | undefined => {
    try {
      return work()
    } catch (error) {
      errors.push(error as Error)
      return undefined
    }
  }
  const stats = attempt(() => stat(path))
  if (stats === undefined || !(stats.isDirectory() || stats.isFile())) return errors
  if ((stats.mode & GROUP_AND_OTHERS_MODE) !== 0) attempt(() => fs.chmodSync(path, stats.mode & 0o700))
  if (!stats.isDirectory()) return errors
  const names = attempt(() => fs.readdirSync(path)) ?? []
  for (const name of names) errors.push(...restrict(join(path, name), fs.lstatSync))
  return errors
}
