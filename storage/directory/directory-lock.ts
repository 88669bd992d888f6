// The lock of a data directory is `flock` on the directory itself. The kernel ties it to an open file
// descriptor. So the lock works across containers, stays while its holder is frozen, and ends when its holder
// dies. Nobody can delete the lock, and taking it writes nothing.
//
// Node.js has no call for `flock`. On macOS and the BSDs, a flag of `open` takes the lock. On Linux the
// program `flock` takes it on a descriptor that it inherits, and the lock stays when that program has ended.
// Both util-linux and BusyBox have it, whereas the npm packages need a compiler or do not run on Alpine.
import { spawnSync } from 'node:child_process'
import fs from 'node:fs'
import { hostname } from 'node:os'
import { join } from 'node:path'
import * as v from 'valibot'
import { parseJsonWithSchema } from '../../protocol/json.ts'

export interface DirectoryLock {
  release(): void
}

/** Another process holds the lock of a directory. */
export class DirectoryInUseError extends Error {}

/** This file only names the holder, for operators and for the error message. */
export const LOCK_HOLDER_FILE = 'lock'
const holderSchema = v.object({ pid: v.number(), host: v.string() })

/** `O_EXLOCK` of macOS and the BSDs, which `fs.constants` lacks. */
const OPEN_WITH_LOCK = 0x20

/**
 * Locks a directory for this process, against all others of this machine.
 *
 * @throws {DirectoryInUseError} naming the process that holds it.
 */
export function lockDirectory(directory: string): DirectoryLock {
  const file = join(directory, LOCK_HOLDER_FILE)
  let fd = tryLock(directory)
  if (fd === null)
    throw new DirectoryInUseError(
      `data directory ${directory} is in use by ${describeHolder(file)}. ` +
        'Stop that process, or give this one a directory of its own.',
    )
  try {
    fs.rmSync(file, { force: true })
    fs.writeFileSync(file, JSON.stringify({ pid: process.pid, host: hostname() }), { flag: 'wx' })
  } catch {
    // The lock holds without the file, for example on a full disk.
  }
  return {
    release: () => {
      if (fd === null) return
      try {
        fs.rmSync(file, { force: true })
      } catch {
        // The file is harmless, and the disk may be read-only by now.
      }
      fs.closeSync(fd)
      fd = null
    },
  }
}

/** Whether a process holds the lock of a directory. If none does, the check holds it for a moment. */
export function isDirectoryLocked(directory: string): boolean {
  const fd = tryLock(directory)
  if (fd !== null) fs.closeSync(fd)
  return fd === null
}

/** Returns the descriptor that holds the lock, or null if the directory is already locked. */
const tryLock = (directory: string): number | null =>
  process.platform === 'linux' ? lockOnLinux(directory) : lockOnBsd(directory)

function lockOnLinux(directory: string): number | null {
  const fd = fs.openSync(directory, 'r')
  // -x: exclusive. -n: do not wait. 3: the child's number for `fd`, which is its index in `stdio`.
  const { status, stderr, error } = spawnSync('flock', ['-x', '-n', '3'], {
    stdio: ['ignore', 'ignore', 'pipe', fd],
    env: { PATH: `/usr/bin:/bin:${process.env['PATH'] ?? '/sbin'}` },
    encoding: 'utf8',
  })
  if (status === 0) return fd
  fs.closeSync(fd)
  if (status === 1 && stderr === '') return null
  throw new Error(
    `data directory ${directory} cannot be locked: ${error?.message ?? stderr.trim()}. ` +
      'This needs the program flock, of util-linux or BusyBox, and a file system that has locks.',
  )
}

function lockOnBsd(directory: string): number | null {
  try {
    return fs.openSync(directory, fs.constants.O_RDONLY | fs.constants.O_NONBLOCK | OPEN_WITH_LOCK)
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === 'EAGAIN') return null
    throw error
  }
}

function describeHolder(file: string): string {
  try {
    const holder = parseJsonWithSchema(holderSchema, fs.readFileSync(file, 'utf8'))
    if (holder !== null) return `process ${holder.pid} of ${holder.host}, which may be another container`
  } catch {
    // The holder has not written the file yet.
  }
  return 'another process'
}
