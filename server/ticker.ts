import type { Timer, Timers } from '../protocol/timers.ts'

/** A server rests after this many ticks in which nothing was to do. */
const IDLE_TICKS = 8
/** Ticks are this many times rarer then. A heartbeat must still come within `4 * retryMs`. */
const RESTING_FACTOR = 4

/**
 * Gives a data server its ticks, and fewer of them while it has nothing to do. Each tick and each heartbeat
 * wakes a process, and that is nearly all that an idle server costs.
 */
export class Ticker {
  readonly #timers: Timers
  readonly #tickMs: number
  readonly #tick: () => 'idle' | 'busy'
  #timer: Timer | null = null
  #idleTicks = 0

  constructor(timers: Timers, tickMs: number, tick: () => 'idle' | 'busy') {
    this.#timers = timers
    this.#tickMs = tickMs
    this.#tick = tick
    this.#tickEvery(tickMs)
  }

  get isResting(): boolean {
    return this.#idleTicks >= IDLE_TICKS
  }

  /** Goes back to the usual interval. */
  wake(): void {
    if (this.isResting) this.#tickEvery(this.#tickMs)
    this.#idleTicks = 0
  }

  cancel(): void {
    this.#timer?.cancel()
  }

  #tickEvery(ms: number): void {
    this.cancel()
    this.#timer = this.#timers.every(ms, () => {
      if (this.#tick() === 'busy') this.wake()
      else if (++this.#idleTicks === IDLE_TICKS) this.#tickEvery(RESTING_FACTOR * this.#tickMs)
    })
  }
}
