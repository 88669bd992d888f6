/**
 * The monotonic clock for leases, in milliseconds. The system's monotonic clock stops while a machine is
 * suspended, which would make a lease last too long. So if the wall clock has advanced over a second more
 * than the monotonic clock, this clock jumps ahead by the difference.
 */
export class LeaseClock {
  #offset = 0
  #monotonic = performance.now()
  #wall = Date.now()

  /** Returns the time. Call it often, because a jump is detected by comparing two consecutive calls. */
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
