import type { Timers } from '../../protocol/timers.ts'

/**
 * The least time from the end of one round to the start of the next, so that a burst of changes does not
 * cause a round for each change. A change that comes after this time starts a round at once.
 */
const ROUND_GAP_MIN_MS = 10

/**
 * Decides when the manager's next *round* begins, in which it makes and writes one plan: soon after a znode
 * has changed, or when some time has passed.
 */
export class PlanScheduler {
  /**
   * Whether clients are waiting for the manager's next decision, as they do during a move of hash slots and
   * after a fence was raised. The manager then does not keep `ROUND_GAP_MIN_MS` between its rounds.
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

  /**
   * Resolves after the next change or after `ms`, but not within `ROUND_GAP_MIN_MS` of this call, unless
   * `isUrgent` is set. In any case it resolves at `wakeAtMs` at the latest.
   */
  async untilNextRound(ms: number): Promise<void> {
    const nowMs = this.#timers.nowMs()
    const untilWakeAtMs = Math.max(0, Math.ceil(this.wakeAtMs - nowMs))
    this.wakeAtMs = Number.POSITIVE_INFINITY
    const earliestRoundAtMs = nowMs + Math.min(this.isUrgent ? 0 : ROUND_GAP_MIN_MS, untilWakeAtMs)
    if (!this.#isWoken) await this.#untilWoken(Math.min(ms, untilWakeAtMs))
    await this.pause(earliestRoundAtMs - this.#timers.nowMs())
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

  /** Waits for `ms`, even if a znode changes meanwhile. After `stop`, a new call returns at once. */
  async pause(ms: number): Promise<void> {
    if (!this.#isStopped && ms > 0) await new Promise<void>((resolve) => this.#timers.after(ms, resolve))
  }
}
