/** Tells a data directory from its copies, and keeps a copy that has proved to be a clone from starting. */

import { createHash } from 'node:crypto'
import { existsSync, readFileSync, statSync } from 'node:fs'
import { hostname } from 'node:os'
import { join } from 'node:path'
import { writeFileAtomically } from '../files/atomic-file.ts'
import { nodeStorage } from '../files/node-storage.ts'

const BOOT_ID_FILE = '/proc/sys/kernel/random/boot_id'
const CLONE_FILE = 'clone'

/**
 * Returns an id that is made from the directory's inode and the running kernel, so a copy has another id. The
 * directory's lock is tied to the same inode and kernel. So a process that holds the lock knows that every
 * earlier process with this id has ended.
 */
export function directoryCopyId(path: string): string {
  const { dev, ino } = statSync(path, { bigint: true })
  const kernel = existsSync(BOOT_ID_FILE) ? readFileSync(BOOT_ID_FILE, 'utf8') : hostname()
  return createHash('sha256').update(`${kernel} ${dev} ${ino}`).digest('hex').slice(0, 16)
}

/**
 * Marks a directory as a clone, and returns the message for the operator. Without the mark, a service manager
 * would start the clone again and again, until it took the place of the original during a restart.
 */
export function markAsClone(
  path: string,
  original: { readonly server: string; readonly host: string },
): string {
  const file = join(path, CLONE_FILE)
  const message = [
    `this is a clone of ${original.server}, which runs at ${original.host} with another copy of the data directory.`,
    '  To add this machine to the cluster, start it with an empty directory.',
    `  If this is the original, stop the other one for good, and delete ${file}.`,
  ].join('\n')
  writeFileAtomically(nodeStorage, file, `${message}\n`)
  return message
}

/** @throws if `markAsClone` has marked the directory. */
export function refuseIfMarkedAsClone(path: string): void {
  const file = join(path, CLONE_FILE)
  if (existsSync(file)) throw new Error(readFileSync(file, 'utf8').trimEnd())
}
