import { readFileSync } from 'node:fs'

/** The unit of /proc: Linux tells user space hundredths of a second, whatever the kernel counts in. */
const TICKS_PER_SECOND = 100
/** Fields of /proc/<pid>/stat after the program's name: the state is the first. */
const USER = 11
const SYSTEM = 12

/**
 * CPU time that a process has used so far, in seconds: all its threads, in user and in kernel mode; not its
 * children.
 *
 * @returns null where there is no such process, or no /proc.
 */
export function cpuSecondsOf(pid: number): number | null {
  const stat = textOf(`/proc/${pid}/stat`)
  // The name stands in brackets and may hold anything, brackets and blanks too.
  const fields = stat.slice(stat.lastIndexOf(')') + 2).split(' ')
  const ticks = Number(fields[USER]) + Number(fields[SYSTEM])
  return Number.isFinite(ticks) ? ticks / TICKS_PER_SECOND : null
}

/**
 * Memory of a process in bytes. A page that several processes share is divided among them, so that figures
 * add up.
 *
 * @returns null where there is no such process, or no /proc.
 */
export function memoryBytesOf(pid: number): number | null {
  const kib = /^Pss:\s+(\d+) kB$/m.exec(textOf(`/proc/${pid}/smaps_rollup`))?.[1]
  return kib === undefined ? null : Number(kib) * 1024
}

/** Reads a file that comes and goes with a process; empty where there is none. */
export function textOf(path: string): string {
  try {
    return readFileSync(path, 'utf8')
  } catch {
    return ''
  }
}
