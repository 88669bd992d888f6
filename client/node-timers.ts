import type { EventLoop, Timer, Timers } from '../protocol/timers.ts'

/** The time of this very process. */
export const nodeTimers: Timers = {
  nowMs: () => performance.now(),
  after(ms: number, run: () => void): Timer {
    const timer = setTimeout(run, ms)
    return { cancel: () => clearTimeout(timer), unref: () => timer.unref() }
  },
  every(ms: number, run: () => void): Timer {
    const timer = setInterval(run, ms)
    return { cancel: () => clearInterval(timer), unref: () => timer.unref() }
  },
}

/** The event loop of this very process. */
export const nodeLoop: EventLoop = {
  timers: nodeTimers,
  wallMs: () => Date.now(),
  nextIteration: (run) => void setImmediate(run),
}
