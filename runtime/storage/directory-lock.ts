import fs from 'node:fs'
import { join } from 'node:path'
import * as v from 'valibot'
import { parseJsonWithSchema, type SchemaOutput } from '../../protocol/json.ts'
import { createFileAtomically, writeFileAtomically } from './atomic-file.ts'

/** The process that holds the lock. Its start time is stored too, because a pid can be reused. */
type Holder = SchemaOutput<typeof holderSchema>
const holderSchema = v.object({
  pid: v.number(),
  /** Boot id and start time in clock ticks (Linux), or null if the system does not report them. */
  started: v.nullable(v.string()),
})

export interface DirectoryLock {
  release(): void
}

const ATTEMPTS_MAX = 20

/**
 * Locks a data directory for this process. The lock of a process that no longer runs is taken over at once.
 * The lock does not work between processes that cannot see each other's pids, such as two containers on one
 * volume.
 *
 * @throws {Error} naming the process that holds it.
 */
export function lockDirectory(directory: string): DirectoryLock {
  const path = join(directory, 'lock')
  const content = JSON.stringify(thisProcess())
  for (let attempt = 0; attempt < ATTEMPTS_MAX; attempt++) {
    if (createFileAtomically(path, content) || takeOver(path, content)) {
      return {
        release: () => {
          if (read(path) === content) fs.unlinkSync(path)
        },
      }
    }
    const holder = parse(read(path))
    if (holder !== null && isRunning(holder)) {
      throw new Error(
        `data directory ${directory} is in use by process ${holder.pid}. ` +
          'Stop that process, or give this one a directory of its own.',
      )
    }
  }
  throw new Error(`data directory ${directory}: other processes keep taking its lock`)
}

/**
 * Replaces the lock file of a dead process. Two processes must not do that at the same time, so a second lock
 * file is held during the replacement.
 */
function takeOver(path: string, content: string): boolean {
  const guard = `${path}.takeover`
  if (!createFileAtomically(guard, content)) {
    const other = parse(read(guard))
    if (other === null || !isRunning(other)) fs.rmSync(guard, { force: true })
    return false
  }
  try {
    const found = read(path)
    const holder = parse(found)
    if (found === null || (holder !== null && isRunning(holder))) return false
    writeFileAtomically(path, content)
    return true
  } finally {
    fs.rmSync(guard, { force: true })
  }
}

function thisProcess(): Holder {
  return { pid: process.pid, started: startOf(process.pid) }
}

function isRunning(holder: Holder): boolean {
  if (holder.started !== null) return startOf(holder.pid) === holder.started
  try {
    process.kill(holder.pid, 0)
    return true
  } catch (error) {
    return error instanceof Error && 'code' in error && error.code === 'EPERM'
  }
}

/**
 * Returns when a process started, so that a reused pid is recognised. Returns null if there is no such
 * process, or the system does not report it.
 */
function startOf(pid: number): string | null {
  try {
    const stat = fs.readFileSync(`/proc/${pid}/stat`, 'latin1')
    // The second field is the program's name in parentheses, which may contain spaces and parentheses itself.
    const fields = stat.slice(stat.lastIndexOf(')') + 2).split(' ')
    const boot = fs.readFileSync('/proc/sys/kernel/random/boot_id', 'latin1').trim()
    // A zombie (state Z) is dead, although its parent has not reaped it yet.
    return fields[0] === 'Z' || fields[19] === undefined ? null : `${boot}:${fields[19]}`
  } catch {
    return null
  }
}

function read(path: string): string | null {
  try {
    return fs.readFileSync(path, 'utf8')
  } catch {
    return null
  }
}

/**
 * Parses a lock file, or returns null if it is invalid. An invalid lock is treated as that of a dead process.
 */
function parse(content: string | null): Holder | null {
  return content === null ? null : parseJsonWithSchema(holderSchema, content)
}
