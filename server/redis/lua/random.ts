/** The generator behind `math.random`: the 48-bit one of Redis, which gives the same numbers everywhere. */
const FACTOR = 0x5deece66dn
const INCREMENT = 0xbn
const MASK = (1n << 48n) - 1n
/** State of the generator when Redis starts. */
const INITIAL_STATE = 0x1234abcd330en
const RANGE = 2 ** 31

export class LuaRandom {
  #state = INITIAL_STATE

  /** Restarts the generator from a seed. */
  seed(seed: number): void {
    this.#state = (BigInt(seed >>> 0) << 16n) | 0x330en
  }

  /** Returns a number from 0 up to, but not including, 1. */
  next(): number {
    this.#state = (this.#state * FACTOR + INCREMENT) & MASK
    return (Number(this.#state >> 17n) % (RANGE - 1)) / (RANGE - 1)
  }
}
