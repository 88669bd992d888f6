/**
 * Draws numbers by Zipf's law: the probability of rank i is proportional to 1 / i^skew. `drawZipfRank` is
 * exact for any skew. `ZipfianGenerator` is the approximation that YCSB uses. YCSB calls the skew "constant".
 */

export interface UniformRng {
  /** Returns a number from 0 (inclusive) to 1 (exclusive). */
  fraction(): number
}

/** YCSB's default, which most benchmarks use. */
export const ZIPFIAN_CONSTANT = 0.99

/** `zipfianZetaSum` adds up this many terms one by one, and approximates the remaining terms. */
const EXACT_TERMS = 100_000

/**
 * Returns the sum of 1 / i^constant for i from `from` + 1 to `to`. Terms after the first hundred thousand are
 * approximated with the Euler-Maclaurin formula, to within about 1e-12.
 */
export function zipfianZetaSum(to: number, constant: number, from = 0): number {
  let sum = 0
  const exact = Math.min(to, Math.max(from, EXACT_TERMS))
  for (let i = from + 1; i <= exact; i++) sum += 1 / i ** constant
  if (to <= exact) return sum
  const power = 1 - constant
  const integral = power === 0 ? Math.log(to / exact) : (to ** power - exact ** power) / power
  const ends = (to ** -constant - exact ** -constant) / 2
  const slopes = (constant / 12) * (exact ** (-constant - 1) - to ** (-constant - 1))
  return sum + integral + ends + slopes
}

/**
 * Returns a rank from 1 to `count` by rejection-inversion (Hörmann and Derflinger, ACM TOMACS 1996). It
 * draws a point under the curve 1 / x^skew, and rounds it to a rank. The area around a rank is a little
 * larger than that rank's weight, so a point in the excess is drawn again.
 */
export function drawZipfRank(rng: UniformRng, { count, skew }: { count: number; skew: number }): number {
  const power = 1 - skew
  const areaUpTo = (x: number) => (power === 0 ? Math.log(x) : Math.expm1(power * Math.log(x)) / power)
  const positionOf = (area: number) => Math.exp(power === 0 ? area : Math.log1p(power * area) / power)
  // Rank 1 gets exactly its weight of 1, because its excess would be large.
  const areaMin = areaUpTo(1.5) - 1
  const areaMax = areaUpTo(count + 0.5)
  for (;;) {
    const area = areaMin + rng.fraction() * (areaMax - areaMin)
    const rank = Math.min(count, Math.max(1, Math.round(positionOf(area))))
    if (area >= areaUpTo(rank + 0.5) - rank ** -skew) return rank
  }
}

/**
 * Draws an item from 0 to `count` - 1 (Gray et al., "Quickly Generating Billion-Record Synthetic Databases",
 * SIGMOD 1994). Only the probabilities of items 0 and 1 are exact. Alpha, zeta and eta are the paper's names.
 */
export class ZipfianGenerator {
  readonly #constant: number
  readonly #alpha: number
  readonly #zetaTwo: number
  /**
   * The sum of the weights of items 0 and 1. `next` scales a random number to the total weight, and returns
   * item 1 if the result is between 1 and this sum.
   */
  readonly #weightOfFirstTwo: number
  #count: number
  #zeta: number
  #eta = 0

  /**
   * @param count - the number of items, at least 1.
   * @param options.constant - above 0 and not 1. Default: 0.99.
   * @param options.zeta - the zeta sum for `count` items, if it is known. Default: computed.
   */
  constructor(count: number, options: { constant?: number; zeta?: number } = {}) {
    const { constant = ZIPFIAN_CONSTANT } = options
    if (!(count >= 1)) throw new RangeError(`zipfian: ${count} items; at least 1 is needed`)
    if (!(constant > 0) || constant === 1)
      throw new RangeError(`zipfian: the constant is ${constant}; it must be above 0, and not 1`)
    this.#constant = constant
    this.#alpha = 1 / (1 - constant)
    this.#zetaTwo = zipfianZetaSum(2, constant)
    this.#weightOfFirstTwo = 1 + 0.5 ** constant
    this.#count = count
    this.#zeta = options.zeta ?? zipfianZetaSum(count, constant)
    this.#updateEta()
  }

  get zeta(): number {
    return this.#zeta
  }

  /** Raises the number of items, and extends the zeta sum by the new terms. */
  grow(count: number): void {
    if (count <= this.#count) return
    this.#zeta += zipfianZetaSum(count, this.#constant, this.#count)
    this.#count = count
    this.#updateEta()
  }

  next(rng: UniformRng): number {
    const fraction = rng.fraction()
    const weight = fraction * this.#zeta
    if (weight < 1) return 0
    if (weight < this.#weightOfFirstTwo) return Math.min(1, this.#count - 1)
    const item = Math.floor(this.#count * (this.#eta * fraction - this.#eta + 1) ** this.#alpha)
    return Math.min(item, this.#count - 1)
  }

  #updateEta(): void {
    const shareOfTwo = this.#zetaTwo / this.#zeta
    // With one or two items, `next` never needs `#eta`, a parameter of its approximation for later items.
    this.#eta = this.#count <= 2 ? 0 : (1 - (2 / this.#count) ** (1 - this.#constant)) / (1 - shareOfTwo)
  }
}
