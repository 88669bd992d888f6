import type { UniformRng } from '../workload/zipfian.ts'

/**
 * The times at which the requests of an open loop are due. Time is divided into periods of 1 / `perSecond`
 * seconds, and one request is due at a random time in each. So the rate is exact even in a short measurement,
 * and the requests are not synchronized with a timer or with each other.
 */
export class OpenLoopArrivalSchedule {
  readonly #startMs: number
  readonly #periodMs: number
  readonly #rng: UniformRng
  #nextPeriodIndex = 0
  /** When the next request is due. */
  dueMs = 0

  constructor(options: { startMs: number; perSecond: number; rng: UniformRng }) {
    this.#startMs = options.startMs
    this.#periodMs = 1000 / options.perSecond
    this.#rng = options.rng
    this.take() // draws the first `dueMs`
  }

  /** Returns `dueMs`, and moves on to the next request. */
  take(): number {
    const { dueMs } = this
    this.dueMs = this.#startMs + (this.#nextPeriodIndex++ + this.#rng.fraction()) * this.#periodMs
    return dueMs
  }
}
