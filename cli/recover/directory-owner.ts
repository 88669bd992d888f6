import fs from 'node:fs'

/**
 * Lets root work as the account that owns a directory. Otherwise that account could not read the files that
 * root writes, because they have mode 0600. Nothing changes if we are not root, or if root owns the
 * directory.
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
