/**
 * The generator behind `math.random`. Redis uses the linear congruential generator of POSIX's `lrand48`, which
 * gives the same numbers everywhere. The constants are those of that standard.
 */

const FACTOR = 0x5deece66dn
const INCREMENT = 0xbn
const MASK = (1n << 48n) - 1n
/** State of the generator when Redis starts. */
const INITIAL_STATE = 0x1234abcd330en
/** A seed fills the high 32 bits of the state, and this constant fills the rest. */
const SEED_LOW_BITS = 0x330en
/** `lrand48` drops the low bits of the state, and returns the high 31 bits. */
const DROPPED_BITS = 17n
const RESULT_MAX = 2 ** 31 - 1

export class LuaRandom {
  #state = INITIAL_STATE

  /** Restarts the generator from a seed. */
  seed(seed: number): void {
    this.#state = (BigInt(seed >>> 0) << 16n) | SEED_LOW_BITS
  }

  /** Returns a number from 0 up to, but not including, 1. */
  next(): number {
    this.#state = (this.#state * FACTOR + INCREMENT) & MASK
    // As in Redis, the remainder turns the largest result into 0, so that the quotient is never 1.
    return (Number(this.#state >> DROPPED_BITS) % RESULT_MAX) / RESULT_MAX
  }
}
