import fs from 'node:fs'

/**
 * Switches the effective user and group of this process from root to the owner of a directory. Otherwise the
 * owner could not read the files that we write, because they have mode 0600. Nothing changes if we are not
 * root, if root owns the directory, or if the directory does not exist.
 *
 * @returns a function that switches back to root.
 */
export function actAsDirectoryOwner(directory: string): () => void {
  const { uid = 0, gid = 0 } = fs.statSync(directory, { throwIfNoEntry: false }) ?? {}
  if (process.geteuid?.() !== 0 || uid === 0) return () => {}
  process.setegid?.(gid)
  process.seteuid?.(uid)
  return () => {
    process.seteuid?.(0)
    process.setegid?.(0)
  }
}
