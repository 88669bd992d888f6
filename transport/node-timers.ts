import { performance } from 'node:perf_hooks'
import { clearInterval, clearTimeout, setImmediate, setInterval, setTimeout } from 'node:timers'
import type { EventLoop, TimerHandle, Timers } from '../protocol/timers.ts'

/** The real clock and timers of Node.js. Fake timers in a test replace only the globals, not these. */
export const nodeTimers: Timers = {
  nowMs: () => performance.now(),
  after(ms: number, run: () => void): TimerHandle {
    const timer = setTimeout(run, ms)
    return { cancel: () => clearTimeout(timer), unref: () => timer.unref() }
  },
  every(ms: number, run: () => void): TimerHandle {
    const timer = setInterval(run, ms)
    return { cancel: () => clearInterval(timer), unref: () => timer.unref() }
  },
}

/** The real event loop of Node.js. */
export const nodeEventLoop: EventLoop = {
  timers: nodeTimers,
  wallMs: () => Date.now(),
  nextIteration: (run) => void setImmediate(run),
}
