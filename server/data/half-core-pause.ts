import { setImmediate as nextIteration, setTimeout as sleep } from 'node:timers/promises'

/** No timer is shorter than this. */
const TIMER_MS_MIN = 1
/** A pause that was too long shortens the next ones by at most this, so that no long burst follows it. */
const CREDIT_MS_MAX = 2

/**
 * Returns the pause that a long read of a store takes after each step, which began at `begunMs`. The pauses
 * are as long as the steps in sum, so the read uses about half of one CPU core. A step may be shorter than a
 * timer, so the difference is carried over.
 */
export function createHalfCorePause(): (begunMs: number) => Promise<void> {
  let owedMs = 0
  return async (begunMs) => {
    const endedMs = performance.now()
    owedMs += endedMs - begunMs
    await (owedMs < TIMER_MS_MIN ? nextIteration() : sleep(owedMs))
    owedMs = Math.max(owedMs - (performance.now() - endedMs), -CREDIT_MS_MAX)
  }
}
