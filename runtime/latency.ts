import { type CumulativeLatencyHistogram, LATENCY_BUCKET_BOUNDS_MS } from '../protocol/status.ts'

/** The buckets of a histogram reach from 1 to e^23 microseconds, which is more than two hours. */
const EXPONENT_MAX = 23

/** The minimum, maximum and mean of latencies, in milliseconds. */
export class LatencyStats {
  count = 0
  maxMs = 0
  #minMs = Number.POSITIVE_INFINITY
  #sumMs = 0

  /** @param count - the number of samples with this latency. */
  add(ms: number, count = 1): void {
    this.count += count
    this.#sumMs += ms * count
    if (ms > this.maxMs) this.maxMs = ms
    if (ms < this.#minMs) this.#minMs = ms
  }

  /** Adds all samples of `other`. */
  addAll(other: this): void {
    this.count += other.count
    this.#sumMs += other.#sumMs
    this.maxMs = Math.max(this.maxMs, other.maxMs)
    this.#minMs = Math.min(this.#minMs, other.#minMs)
  }

  /** The smallest latency, or 0 if there are no samples. */
  get minMs(): number {
    return this.count === 0 ? 0 : this.#minMs
  }

  /** The mean latency, or 0 if there are no samples. */
  get meanMs(): number {
    return this.count === 0 ? 0 : this.#sumMs / this.count
  }

  get sumMs(): number {
    return this.#sumMs
  }

  reset(): void {
    this.count = 0
    this.maxMs = 0
    this.#minMs = Number.POSITIVE_INFINITY
    this.#sumMs = 0
  }
}

/** Adds percentiles to `LatencyStats`. Its buckets have a logarithmic scale, so its size is constant. */
export class LatencyHistogram extends LatencyStats {
  readonly #bucketsPerE: number
  readonly #buckets: Uint32Array

  /**
   * @param options.bucketsPerE - the number of buckets for each factor of e. With the default, a bucket is about
   * 3 % wide, a percentile is off by at most half of that, and the histogram takes 3 KB.
   */
  constructor({ bucketsPerE = 32 } = {}) {
    super()
    this.#bucketsPerE = bucketsPerE
    this.#buckets = new Uint32Array(EXPONENT_MAX * bucketsPerE)
  }

  override add(ms: number, count = 1): void {
    super.add(ms, count)
    const bucket = this.#bucketOf(ms)
    this.#buckets[bucket] = (this.#buckets[bucket] ?? 0) + count
  }

  /** Adds all samples of `other`, which must have the same `bucketsPerE`. */
  override addAll(other: this): void {
    super.addAll(other)
    for (let bucket = 0; bucket < this.#buckets.length; bucket++)
      this.#buckets[bucket] = (this.#buckets[bucket] ?? 0) + (other.#buckets[bucket] ?? 0)
  }

  /**
   * Returns a percentile, or 0 if there are no samples.
   * @param fraction - for example 0.99 for the 99th percentile.
   */
  percentileMs(fraction: number): number {
    let left = Math.ceil(this.count * fraction)
    for (let bucket = 0; bucket < this.#buckets.length; bucket++) {
      left -= this.#buckets[bucket] ?? 0
      if (left > 0) continue
      const middleMs = Math.exp(bucket / this.#bucketsPerE) / 1000
      return Math.min(this.maxMs, Math.max(this.minMs, middleMs))
    }
    return this.maxMs
  }

  /** Returns, for each bound, the number of samples known to be at or below it. The bounds must ascend. */
  countsAtMost(boundsMs: readonly number[]): number[] {
    const counts: number[] = []
    let count = 0
    let bucket = 0
    for (const boundMs of boundsMs) {
      // The bucket of the bound itself is left out, because it may hold longer latencies.
      for (const end = this.#bucketOf(boundMs); bucket < end; bucket++) count += this.#buckets[bucket] ?? 0
      counts.push(count)
    }
    return counts
  }

  /** A summary of the histogram, in the form that `/status` and `/metrics` use. */
  get summary(): CumulativeLatencyHistogram {
    return { count: this.count, sumMs: this.sumMs, atMost: this.countsAtMost(LATENCY_BUCKET_BOUNDS_MS) }
  }

  override reset(): void {
    super.reset()
    this.#buckets.fill(0)
  }

  #bucketOf(ms: number): number {
    const us = ms * 1000
    return us <= 1 ? 0 : Math.min(this.#buckets.length - 1, Math.round(Math.log(us) * this.#bucketsPerE))
  }
}
