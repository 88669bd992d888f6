/**
 * The monotonic clock for leases, in milliseconds. A suspended machine stops it. So if the wall clock has
 * gained more than a second on it, it jumps ahead by as much, because a lease must not outlast the time after
 * which the others give it up.
 */
export class LeaseClock {
  #offset = 0
  #monotonic = performance.now()
  #wall = Date.now()

  /** Call often: what happens between two calls is what a jump is measured over. */
  nowMs(): number {
    const monotonic = performance.now()
    const wall = Date.now()
    const ahead = wall - this.#wall - (monotonic - this.#monotonic)
    if (ahead > JUMP_MS) this.#offset += ahead
    this.#monotonic = monotonic
    this.#wall = wall
    return monotonic + this.#offset
  }

  /** Wall-clock milliseconds as of the last `nowMs`. */
  get wallMs(): number {
    return this.#wall
  }
}

const JUMP_MS = 1000
