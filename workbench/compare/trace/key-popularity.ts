import { sumOf } from '../description/shares.ts'

/** Beyond this many keys, the rare ones are forgotten, until at most half are left. */
const KEYS_MAX = 100_000
/** The fit uses the ranks 1, 2, 4 and so on up to 1,024, but only keys with enough requests. */
const FIT = { ranks: Array.from({ length: 11 }, (_, i) => 2 ** i), countMin: 5, ranksMin: 2 }

/** Counts the requests for the popular keys of a trace. */
export class KeyPopularity {
  readonly #counts = new Map<number, number>()

  add(key: number): void {
    const counts = this.#counts
    counts.set(key, (counts.get(key) ?? 0) + 1)
    if (counts.size < KEYS_MAX) return
    for (let rareCount = 1; counts.size > KEYS_MAX / 2; rareCount *= 2)
      for (const [other, count] of counts) if (count <= rareCount) counts.delete(other)
  }

  /**
   * Returns the Zipf exponent: the slope of the keys' counts against their ranks, on logarithmic axes and by
   * least squares. It is null if too few keys repeat.
   */
  skew(): number | null {
    const ascending = Float64Array.from(this.#counts.values()).sort()
    const points = FIT.ranks.flatMap((rank) => {
      const count = ascending.at(-rank) ?? 0
      return count < FIT.countMin ? [] : [{ x: Math.log(rank), y: Math.log(count) }]
    })
    if (points.length < FIT.ranksMin) return null
    const meanX = sumOf(points.map(({ x }) => x)) / points.length
    const slope =
      sumOf(points.map(({ x, y }) => (x - meanX) * y)) / sumOf(points.map(({ x }) => (x - meanX) ** 2))
    return Math.max(0, -slope)
  }
}
