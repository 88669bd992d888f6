/** The constants of the 32-bit FNV-1a hash. */
export const FNV_OFFSET_BASIS = 0x811c9dc5
export const FNV_PRIME = 0x01000193

/**
 * A seeded random number generator (mulberry32): the same seed gives the same numbers on every machine.
 * `fork` gives each part of a run its own generator, so that an extra draw in one part does not affect the
 * others.
 */
export class Rng {
  readonly #seed: number
  #state: number

  constructor(seed: number) {
    this.#seed = seed >>> 0
    this.#state = this.#seed
  }

  /** Creates a generator that depends only on this seed and the name, not on earlier draws. */
  fork(name: string): Rng {
    let hash = this.#seed ^ FNV_OFFSET_BASIS
    for (let i = 0; i < name.length; i++) hash = Math.imul(hash ^ name.charCodeAt(i), FNV_PRIME)
    const forked = new Rng(hash)
    forked.fraction() // discard the first number, which is similar for similar seeds
    return forked
  }

  /** A number from 0 (inclusive) to 1 (exclusive). */
  fraction(): number {
    this.#state = (this.#state + 0x6d2b79f5) >>> 0
    let t = this.#state
    t = Math.imul(t ^ (t >>> 15), t | 1)
    t ^= t + Math.imul(t ^ (t >>> 7), t | 61)
    return ((t ^ (t >>> 14)) >>> 0) / 2 ** 32
  }

  /** An alias of `fraction`, under the name that the protocol code (Raft, the client) expects. */
  next(): number {
    return this.fraction()
  }

  /** A whole number from 0 to `count - 1`. */
  below(count: number): number {
    return Math.floor(this.fraction() * count)
  }

  /** A whole number from `from` to `to`, both included. */
  between(from: number, to: number): number {
    return from + this.below(to - from + 1)
  }

  /**
   * A whole number from `from` to `to` on a logarithmic scale: it is as likely between 1 and 10 as between 10
   * and 100. This suits durations of unknown magnitude. `from` must be above 0.
   */
  scale(from: number, to: number): number {
    return Math.round(from * (to / from) ** this.fraction())
  }

  chance(probability: number): boolean {
    return this.fraction() < probability
  }

  pick<T>(choices: readonly T[]): T {
    const choice = choices[this.below(choices.length)]
    if (choice === undefined) throw new RangeError('pick: nothing to choose from')
    return choice
  }

  /** Picks a name with a probability that is proportional to its weight. The weights are whole numbers. */
  pickWeighted<Name extends string>(weights: Readonly<Record<Name, number>>): Name {
    const entries = Object.entries(weights) as [Name, number][]
    let left = this.below(entries.reduce((sum, [, weight]) => sum + weight, 0))
    for (const [name, weight] of entries) {
      if (left < weight) return name
      left -= weight
    }
    throw new RangeError('pickWeighted: nothing to choose from')
  }

  shuffled<T>(items: readonly T[]): T[] {
    const list = [...items]
    for (let i = list.length - 1; i > 0; i--) {
      const j = this.below(i + 1)
      const a = list[i] as T
      const b = list[j] as T
      list[i] = b
      list[j] = a
    }
    return list
  }
}
