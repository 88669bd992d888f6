import { readFileSync } from 'node:fs'

/**
 * Returns the CPU time that this thread has used, in milliseconds. If neither Node.js nor Linux reports it,
 * the CPU time of the whole process is used, which includes compiler threads and the store's writer.
 */
export function threadCpuTimeMs(): number {
  const { threadCpuUsage } = process as { threadCpuUsage?: () => NodeJS.CpuUsage }
  if (threadCpuUsage !== undefined) return sumMs(threadCpuUsage())
  try {
    return (
      Number.parseInt(readFileSync('/proc/thread-self/schedstat', 'latin1'), 10) / 1e6 ||
      sumMs(process.cpuUsage())
    )
  } catch {
    return sumMs(process.cpuUsage())
  }
}

const sumMs = ({ user, system }: NodeJS.CpuUsage): number => (user + system) / 1000
