/** Makes a process slow without root privileges, by stopping and continuing it many times a second. */
import { spawn } from 'node:child_process'

const RUN_MS = 2
/** The longest pause. With longer pauses, the peers of the process could consider it dead instead of slow. */
const PAUSE_MS_MAX = 250

/**
 * Makes a process `times` times slower. Timers fire late, so the length of each pause is computed from
 * how long the process really ran. The process continues when the caller exits or is killed.
 *
 * @param options.times - must be greater than 1.
 * @param options.runMs - how long the process runs between two pauses. Default: 2.
 * @returns a function that lets the process run at full speed again.
 */
export function throttleProcess(
  pid: number,
  { times, runMs = RUN_MS }: { times: number; runMs?: number },
): () => void {
  // This shell sends SIGCONT when its input ends, which happens when the caller exits or is killed.
  const guard = spawn('sh', ['-c', `read line; kill -CONT ${pid}`], {
    stdio: ['pipe', 'ignore', 'ignore'],
    detached: true,
  })
  let timer: NodeJS.Timeout | undefined
  /** How long the process must still pause for the time that it has run. */
  let owedMs = 0
  const pause = (ranMs: number) => {
    if (!sendSignal(pid, 'SIGSTOP')) return stopThrottling()
    const pausedAtMs = performance.now()
    owedMs = Math.min(owedMs + ranMs * (times - 1), PAUSE_MS_MAX)
    timer = setTimeout(() => run(performance.now() - pausedAtMs), Math.max(0, owedMs))
  }
  const run = (pausedMs: number) => {
    const continuedAtMs = performance.now()
    sendSignal(pid, 'SIGCONT')
    owedMs -= pausedMs
    // If the pause was too long, the process runs longer in return.
    const forMs = runMs + Math.max(0, -owedMs) / (times - 1)
    timer = setTimeout(() => pause(performance.now() - continuedAtMs), forMs)
  }
  const stopThrottling = () => {
    clearTimeout(timer)
    if (guard.killed) return
    sendSignal(pid, 'SIGCONT')
    guard.kill('SIGKILL')
  }
  pause(runMs)
  return stopThrottling
}

/** Sends a signal. Returns false if that fails, usually because the process has exited. */
function sendSignal(pid: number, name: NodeJS.Signals): boolean {
  try {
    return process.kill(pid, name)
  } catch {
    return false
  }
}
