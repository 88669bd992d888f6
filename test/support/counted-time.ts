import { clearInterval, clearTimeout, setInterval, setTimeout } from 'node:timers'
import { afterAll, beforeAll } from 'vitest'
import type { TimerHandle } from '../../protocol/timers.ts'
import { nodeTimers } from '../../transport/node-timers.ts'

/** One iteration of the event loop counts as at most this long, however long it really takes. */
const ITERATION_MS_MAX = 20

/**
 * Gives the clients and coordinators of this test file a clock that leaves out the stalls of this process. On
 * an idle machine it runs like the real clock. On a busy machine it runs slower, so a short session or request
 * does not time out just because other programs had the CPU.
 *
 * It replaces the clock and the timeouts of `nodeTimers`. Intervals stay real: a stall skips their ticks.
 */
export function useCountedTime(): void {
  const real = { ...nodeTimers }
  let realMs = real.nowMs()
  let countedMs = realMs
  let counter: NodeJS.Timeout | undefined

  const countedAt = (atMs: number) => countedMs + Math.min(atMs - realMs, ITERATION_MS_MAX)
  const nowMs = () => countedAt(real.nowMs())

  function count(): void {
    const atMs = real.nowMs()
    countedMs = countedAt(atMs)
    realMs = atMs
  }

  function after(ms: number, run: () => void): TimerHandle {
    const dueMs = nowMs() + ms
    let timer = setTimeout(onTimeout, ms)
    function onTimeout(): void {
      const leftMs = dueMs - nowMs()
      if (leftMs <= 0 || counter === undefined) run()
      else timer = timer.hasRef() ? setTimeout(onTimeout, leftMs) : setTimeout(onTimeout, leftMs).unref()
    }
    return { cancel: () => clearTimeout(timer), unref: () => timer.unref() }
  }

  beforeAll(() => {
    counter = setInterval(count, ITERATION_MS_MAX / 2).unref()
    Object.assign(nodeTimers, { nowMs, after })
  })
  afterAll(() => {
    Object.assign(nodeTimers, real)
    clearInterval(counter)
    counter = undefined
  })
}
