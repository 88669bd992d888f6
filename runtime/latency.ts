import { type CumulativeLatencyHistogram, LATENCY_BUCKET_BOUNDS_MS } from '../protocol/status.ts'

/**
 * The histogram divides the range between two powers of two into 2^SUB_BITS = 16 buckets. So a percentile is
 * off by at most one sixteenth of its value.
 */
const SUB_BITS = 4
const BUCKETS = 32 << SUB_BITS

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

/** Like `LatencyStats`, but also gives percentiles. It takes 2 KiB of memory, however many samples it has. */
export class LatencyHistogram extends LatencyStats {
  readonly #buckets = new Uint32Array(BUCKETS)

  override add(ms: number, count = 1): void {
    super.add(ms, count)
    const bucket = bucketOf(Math.min(0x7fffffff, Math.max(0, ms * 1000)) | 0)
    this.#buckets[bucket] = (this.#buckets[bucket] ?? 0) + count
  }

  /**
   * Returns a percentile, or 0 if there are no samples.
   * @param part - for example 0.99 for the 99th percentile.
   */
  percentileMs(part: number): number {
    let left = this.count * part
    for (const [bucket, count] of this.#buckets.entries()) {
      left -= count
      if (left <= 0 && count > 0) return Math.min(this.maxMs, (topOf(bucket) + 1) / 1000)
    }
    return this.maxMs
  }

  /** Returns, for each bound, the number of samples at or below it. The bounds must be in ascending order. */
  countsAtMost(boundsMs: readonly number[]): number[] {
    const counts: number[] = []
    let count = 0
    let bucket = 0
    for (const boundMs of boundsMs) {
      for (; bucket < BUCKETS && topOf(bucket) <= boundMs * 1000; bucket++)
        count += this.#buckets[bucket] ?? 0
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
}

/** Finds the bucket of a number of microseconds. Each number below 16 has its own bucket. */
function bucketOf(micros: number): number {
  const shift = Math.max(0, 31 - SUB_BITS - Math.clz32(micros))
  return (shift << SUB_BITS) + (micros >> shift)
}

/** The largest number in a bucket. */
function topOf(bucket: number): number {
  if (bucket < 2 << SUB_BITS) return bucket
  const shift = (bucket >> SUB_BITS) - 1
  const leading = bucket - (shift << SUB_BITS)
  return (leading + 1) * 2 ** shift - 1
}
