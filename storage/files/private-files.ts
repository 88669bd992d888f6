/** Keeps files with keys and values readable by this process's account alone. */
import fs from 'node:fs'
import { join } from 'node:path'

/** All rights of the group and of the other accounts. */
const OTHERS = 0o077

/** The umask with which this process was started, once `setPrivateUmask` has replaced it. */
let inheritedUmask: number | null = null

/**
 * Sets the umask, so that only this account can access the files that this process and its children create.
 */
export function setPrivateUmask(): void {
  const replaced = process.umask(OTHERS)
  inheritedUmask ??= replaced
}

/**
 * Undoes `setPrivateUmask`, for a command whose files are meant to be published.
 *
 * @returns the umask with which this process was started.
 */
export function restoreUmask(): number {
  const umask = inheritedUmask ?? process.umask(OTHERS)
  process.umask(umask)
  return umask
}

/**
 * Removes other accounts' permissions from a directory and its content. Symbolic links are not followed,
 * because an attacker could plant one to change the permissions of another file.
 *
 * @returns null on success, or a warning if the file system or the file's owner does not allow the change.
 */
export function restrictToOwner(path: string): string | null {
  try {
    const { mode } = fs.statSync(path)
    if ((mode & OTHERS) !== 0) fs.chmodSync(path, mode & 0o700)
    closeContent(path)
    return null
  } catch (error) {
    return `other accounts of this machine may read what is in ${path}: ${(error as Error).message}`
  }
}

function closeContent(path: string): void {
  for (const entry of fs.readdirSync(path, { withFileTypes: true })) {
    if (!entry.isDirectory() && !entry.isFile()) continue
    const inner = join(path, entry.name)
    const { mode } = fs.lstatSync(inner)
    if ((mode & OTHERS) !== 0) fs.chmodSync(inner, mode & 0o700)
    if (entry.isDirectory()) closeContent(inner)
  }
}
