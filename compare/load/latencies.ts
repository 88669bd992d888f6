import { build } from 'hdr-histogram-js'
import type { LatencySummary } from './task.ts'

/** Histograms count tenths of microseconds: one digit more than reports display. */
const UNITS_PER_MS = 10_000
const UNITS_PER_US = 10
/**
 * The highest latency that is recorded: 200 seconds. Longer latencies are recorded as this value. It fits
 * into 32 bits, for which the histogram is faster.
 */
const UNITS_MAX = 2_000_000_000
const CDF_POINTS = 100

/** A histogram of the latencies of one kind of operation, with three significant digits. */
export class Latencies {
  readonly #histogram = build({
    bitBucketSize: 32,
    autoResize: false,
    lowestDiscernibleValue: 1,
    highestTrackableValue: UNITS_MAX,
    numberOfSignificantValueDigits: 3,
  })

  record(ms: number): void {
    const units = ms * UNITS_PER_MS
    this.#histogram.recordValue(units > UNITS_MAX ? UNITS_MAX : units < 1 ? 1 : Math.round(units))
  }

  add(other: Latencies): void {
    this.#histogram.add(other.#histogram)
  }

  summary(): LatencySummary {
    const histogram = this.#histogram
    const count = histogram.totalCount
    const at = (percentile: number) =>
      count === 0 ? 0 : histogram.getValueAtPercentile(percentile) / UNITS_PER_US
    return {
      count,
      meanUs: count === 0 ? 0 : Math.round(histogram.mean) / UNITS_PER_US,
      minUs: count === 0 ? 0 : histogram.minNonZeroValue / UNITS_PER_US,
      p50Us: at(50),
      p90Us: at(90),
      p95Us: at(95),
      p99Us: at(99),
      p999Us: at(99.9),
      maxUs: count === 0 ? 0 : histogram.maxValue / UNITS_PER_US,
      cdf: count === 0 ? [] : cdf(at),
    }
  }
}

/** Samples the cumulative distribution at every percent, and in smaller and smaller steps near 100%. */
function cdf(at: (percentile: number) => number): [number, number][] {
  const shares = Array.from({ length: CDF_POINTS - 1 }, (_, i) => (i + 1) / CDF_POINTS)
  shares.push(0.995, 0.999, 0.9995, 0.9999, 1)
  const points: [number, number][] = []
  for (const share of shares) {
    const us = at(share * 100)
    const last = points.at(-1)
    if (last !== undefined && last[0] === us) last[1] = share
    else points.push([us, share])
  }
  return points
}
