import type { EventLoop } from '../protocol/timers.ts'
import { BACKLOG } from './accept-queue.ts'

export const BACKLOG_LIMITS = {
  /** The rate of accepting is measured over this time, in which the kernel's queue was never empty. */
  measureMs: 1_000,
  /** The queue then takes only as many connections as the port accepts in this time. */
  waitMsMax: 1_000,
  /** The queue always takes this many, so that a few callers at once are not turned away. */
  backlogMin: 16,
} as const

type Loop = Pick<EventLoop, 'timers' | 'nextIteration'>

/**
 * Shortens the kernel's accept queue of a port while the process cannot empty it. Otherwise an overload
 * outlasts its cause:
 *
 * 1. Node.js accepts one connection in each iteration, and an overloaded process has few iterations.
 * 2. The queue fills. Its callers give up and dial again, but their connections stay in it.
 * 3. The process accepts the oldest first. So it spends its time on callers that have left, and reaches each
 *    new one only after that has left, too.
 *
 * The kernel ignores a caller that finds the queue full. That caller's own kernel tries again for as long as
 * it waits, and one that gives up has cost us nothing.
 */
export class BacklogLimiter {
  readonly #loop: Loop
  readonly #setBacklog: (length: number) => void
  #backlog: number = BACKLOG
  /** When the present measurement began, or null if the queue is empty. */
  #sinceMs: number | null = null
  #acceptedCount = 0
  /** Whether a connection was accepted in this iteration. An iteration without one shows an empty queue. */
  #hasAccepted = false

  constructor(loop: Loop, setBacklog: (length: number) => void) {
    this.#loop = loop
    this.#setBacklog = setBacklog
  }

  readonly onAccepted = (): void => {
    this.#hasAccepted = true
    const nowMs = this.#loop.timers.nowMs()
    if (this.#sinceMs === null) {
      this.#measureFrom(nowMs)
      this.#loop.nextIteration(this.#onIteration)
      return
    }
    const { measureMs, waitMsMax, backlogMin } = BACKLOG_LIMITS
    const elapsedMs = nowMs - this.#sinceMs
    this.#acceptedCount++
    if (elapsedMs < measureMs) return
    const reachable = Math.round((this.#acceptedCount * waitMsMax) / elapsedMs)
    this.#resize(Math.min(BACKLOG, Math.max(backlogMin, reachable)))
    this.#measureFrom(nowMs)
  }

  readonly #onIteration = (): void => {
    if (this.#hasAccepted) this.#loop.nextIteration(this.#onIteration)
    else {
      this.#sinceMs = null
      this.#resize(BACKLOG)
    }
    this.#hasAccepted = false
  }

  #measureFrom(nowMs: number): void {
    this.#sinceMs = nowMs
    this.#acceptedCount = 0
  }

  #resize(backlog: number): void {
    if (backlog !== this.#backlog) this.#setBacklog(backlog)
    this.#backlog = backlog
  }
}
