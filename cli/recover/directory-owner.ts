import fs from 'node:fs'

/**
 * Lets root work as the account that owns a directory. The process that uses the directory could not read
 * what root writes there, because everything has mode 0600.
 *
 * @returns gives root its rights back. Without root, or where the directory is root's, nothing changes.
 */
export function actAsOwnerOf(directory: string): () => void {
  const { uid = 0, gid = 0 } = fs.statSync(directory, { throwIfNoEntry: false }) ?? {}
  if (process.geteuid?.() !== 0 || uid === 0) return () => {}
  process.setegid?.(gid)
  process.seteuid?.(uid)
  return () => {
    process.seteuid?.(0)
    process.setegid?.(0)
  }
}
