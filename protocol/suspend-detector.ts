/**
 * Notices that the machine was suspended. A suspension stops the monotonic clock, so a lease that is measured
 * on it would last too long. The wall clock runs on, and so it gains on the monotonic clock. A process that
 * holds a lease gives it up after a suspension (docs/internals/leases.md).
 *
 * Setting the wall clock forward is mistaken for a suspension, which costs one renewal of the lease. The gain
 * is never added to the monotonic time, because that would shorten the waits for other processes' leases.
 */

/** The two clocks of a machine, in milliseconds. */
interface Clocks {
  monotonicMs(): number
  /** Whole milliseconds since 1970. */
  wallMs(): number
}

/**
 * The most time that suspensions can add up to before they are noticed. Every lease ends this much earlier,
 * because the drift of the clocks may use up the rest of its margin.
 */
export const UNDETECTED_SUSPEND_MS_MAX = 3
/** The wall clock counts whole milliseconds, so a measured gain may be wrong by this much. */
const ROUNDING_MS = 1

export class SuspendDetector {
  readonly #clocks: Clocks
  #wallMs: number
  /**
   * The least lead of the wall clock over the monotonic clock since the last suspension. Gains are measured
   * from it, and not from the previous reading, so that short suspensions add up.
   */
  #leastLeadMs: number
  #wokeAtMs = Number.NEGATIVE_INFINITY

  constructor(clocks: Clocks) {
    this.#clocks = clocks
    this.#wallMs = clocks.wallMs()
    this.#leastLeadMs = this.#wallMs - clocks.monotonicMs()
  }

  /**
   * Reads both clocks, and returns the monotonic time. Afterwards, `wallMs` and `wokeAtMs` are up to date.
   */
  nowMs(): number {
    let nowMs = this.#read()
    // Preemption between the two readings also looks like a gain. Unlike a real one, it is gone on a retry.
    if (this.#hasGained(nowMs)) nowMs = this.#read()
    if (!this.#hasGained(nowMs)) return nowMs
    this.#wokeAtMs = this.#clocks.monotonicMs()
    this.#leastLeadMs = this.#wallMs - this.#wokeAtMs
    return this.#wokeAtMs
  }

  /** The wall-clock time at the last call of `nowMs`. */
  get wallMs(): number {
    return this.#wallMs
  }

  /** The monotonic time at which `nowMs` last noticed a suspension. Leases requested by then are void. */
  get wokeAtMs(): number {
    return this.#wokeAtMs
  }

  /** Reads the wall clock last, so that a delay between the two readings never hides a gain. */
  #read(): number {
    const nowMs = this.#clocks.monotonicMs()
    this.#wallMs = this.#clocks.wallMs()
    this.#leastLeadMs = Math.min(this.#leastLeadMs, this.#wallMs - nowMs)
    return nowMs
  }

  #hasGained(nowMs: number): boolean {
    return this.#wallMs - nowMs - this.#leastLeadMs > UNDETECTED_SUSPEND_MS_MAX - ROUNDING_MS
  }
}
