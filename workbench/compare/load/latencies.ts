import type { LatencySummary } from '../results.ts'

/** The bounds of neighbouring buckets differ by 0.4 %, because each factor of e has this many buckets. */
const BUCKETS_PER_E = 256
/** The buckets reach from a microsecond to more than two hours. */
const BUCKETS = 23 * BUCKETS_PER_E

/** A histogram of latencies, whose percentiles are right to 0.2 %. */
export class LatencyHistogram {
  readonly #counts = new Uint32Array(BUCKETS)
  #count = 0
  #minUs = Number.POSITIVE_INFINITY
  #maxUs = 0

  record(ms: number): void {
    const us = ms * 1000
    const bucket = us <= 1 ? 0 : Math.min(BUCKETS - 1, Math.round(Math.log(us) * BUCKETS_PER_E))
    this.#counts[bucket] = (this.#counts[bucket] ?? 0) + 1
    this.#count++
    if (us < this.#minUs) this.#minUs = us
    if (us > this.#maxUs) this.#maxUs = us
  }

  /** Returns a histogram with the latencies of this one and of `other`. */
  plus(other: LatencyHistogram): LatencyHistogram {
    const sum = new LatencyHistogram()
    for (let i = 0; i < BUCKETS; i++) sum.#counts[i] = (this.#counts[i] ?? 0) + (other.#counts[i] ?? 0)
    sum.#count = this.#count + other.#count
    sum.#minUs = Math.min(this.#minUs, other.#minUs)
    sum.#maxUs = Math.max(this.#maxUs, other.#maxUs)
    return sum
  }

  /** Returns null if nothing was recorded. */
  summary(): LatencySummary | null {
    const count = this.#count
    if (count === 0) return null
    return { count, p50Us: this.#at(0.5), p99Us: this.#at(0.99), maxUs: tenths(this.#maxUs) }
  }

  /** Returns the lowest latency that this share of the latencies does not exceed. */
  #at(share: number): number {
    let bucket = -1
    for (let left = Math.ceil(share * this.#count); left > 0; ) left -= this.#counts[++bucket] ?? 0
    return tenths(Math.min(this.#maxUs, Math.max(this.#minUs, Math.exp(bucket / BUCKETS_PER_E))))
  }
}

const tenths = (us: number) => Math.round(us * 10) / 10
