/** Reads the CPU time and the memory of a process from Linux's /proc. */
import { readdirSync, readFileSync } from 'node:fs'

/** /proc reports CPU time in hundredths of a second, whatever tick rate the kernel uses internally. */
const TICKS_PER_SECOND = 100
/**
 * Field indexes in /proc/<pid>/stat. Index 0 is the process state, the first field after the program's name.
 */
const USER_TIME_FIELD = 11
const SYSTEM_TIME_FIELD = 12

/**
 * Returns the CPU time that a process has used so far, in seconds. It covers all threads, in user and in
 * kernel mode, but not the child processes.
 *
 * @returns null if there is no such process, or no /proc.
 */
export function readCpuSeconds(pid: number): number | null {
  const stat = readFileOrEmpty(`/proc/${pid}/stat`)
  // The name is in parentheses and may contain any character, including parentheses and spaces.
  const fields = stat.slice(stat.lastIndexOf(')') + ') '.length).split(' ')
  const ticks = Number(fields[USER_TIME_FIELD]) + Number(fields[SYSTEM_TIME_FIELD])
  return Number.isFinite(ticks) ? ticks / TICKS_PER_SECOND : null
}

/**
 * Returns the CPU time that the live threads of a process have used so far, in microseconds. It is far more
 * exact than `readCpuSeconds`, and takes longer to read.
 *
 * @returns null if there is no such process, or no /proc.
 */
export function readLiveThreadsTotalCpuUs(pid: number): number | null {
  try {
    // The first field of a thread's `schedstat` is its CPU time in nanoseconds.
    const ns = readdirSync(`/proc/${pid}/task`)
      .map((task) => Number.parseInt(readFileOrEmpty(`/proc/${pid}/task/${task}/schedstat`), 10) || 0)
      .reduce((sum, one) => sum + one, 0)
    return ns === 0 ? null : ns / 1000
  } catch {
    return null
  }
}

/**
 * Returns the memory of a process in bytes. A page that several processes share is divided among them, so
 * that the sum over all processes counts it once.
 *
 * @returns null if there is no such process, or no /proc.
 */
export function readProcessMemoryBytes(pid: number): number | null {
  const kib = /^Pss:\s+(\d+) kB$/m.exec(readFileOrEmpty(`/proc/${pid}/smaps_rollup`))?.[1]
  return kib === undefined ? null : Number(kib) * 1024
}

/** Reads a file that disappears when its process exits. Returns an empty string if the file is missing. */
export function readFileOrEmpty(path: string): string {
  try {
    return readFileSync(path, 'utf8')
  } catch {
    return ''
  }
}
