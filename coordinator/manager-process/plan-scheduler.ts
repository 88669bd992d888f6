import type { Timers } from '../../protocol/timers.ts'

/**
 * After a znode changes, the manager waits this long before it plans, so that it handles a burst of changes
 * together.
 */
const DEBOUNCE_MS = 10

/** Decides when the manager plans again: soon after a znode has changed, or when some time has passed. */
export class PlanScheduler {
  /**
   * Whether clients are waiting for the manager's next decision, as they do during a move of hash slots and
   * after a fence was raised. The manager then plans without the `DEBOUNCE_MS` delay.
   */
  isUrgent = false
  /** The time at which a fenced lease ends, so that a plan is due. `untilNextRound` resets it. */
  wakeAtMs = Number.POSITIVE_INFINITY
  readonly #timers: Timers
  #isStopped = false
  #isWoken = false
  #endWait: () => void = () => {}

  constructor(timers: Timers) {
    this.#timers = timers
  }

  get isStopped(): boolean {
    return this.#isStopped
  }

  /**
   * Records a change, so that the manager plans again soon. It may be called at any time, even while the
   * manager is planning.
   */
  readonly wakeUp = (): void => {
    this.#isWoken = true
    this.#endWait()
  }

  stop(): void {
    this.#isStopped = true
    this.wakeUp()
  }

  /** Resolves after the next change, and at the latest after `ms`. */
  async untilNextRound(ms: number): Promise<void> {
    const nowMs = this.#timers.nowMs()
    const untilWakeAtMs = Math.max(0, Math.ceil(this.wakeAtMs - nowMs))
    this.wakeAtMs = Number.POSITIVE_INFINITY
    const earliestPlanAtMs = nowMs + Math.min(this.isUrgent ? 0 : DEBOUNCE_MS, untilWakeAtMs)
    if (!this.#isWoken) await this.#untilWoken(Math.min(ms, untilWakeAtMs))
    await this.pause(earliestPlanAtMs - this.#timers.nowMs())
    this.#isWoken = false
  }

  #untilWoken(ms: number): Promise<void> {
    return new Promise((resolve) => {
      const timer = this.#timers.after(ms, resolve)
      this.#endWait = () => {
        timer.cancel()
        resolve()
      }
    })
  }

  async pause(ms: number): Promise<void> {
    if (!this.#isStopped && ms > 0) await new Promise<void>((resolve) => this.#timers.after(ms, resolve))
  }
}
