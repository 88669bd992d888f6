import { LatencyHistogram } from '../../../runtime/latency.ts'
import { type LatencySummary, PERCENTILES } from '../results.ts'

/** Creates a histogram whose percentiles are accurate to within 0.2 %. */
export const createPreciseHistogram = (): LatencyHistogram => new LatencyHistogram({ bucketsPerE: 256 })

/** Summarizes the samples of one or more precise histograms. Returns null if they have none. */
export function summarizeLatencies(...histograms: readonly LatencyHistogram[]): LatencySummary | null {
  const all = createPreciseHistogram()
  for (const histogram of histograms) all.addAll(histogram)
  if (all.count === 0) return null
  return {
    count: all.count,
    meanUs: roundedUs(all.meanMs),
    p50Us: roundedUs(all.percentileMs(0.5)),
    p99Us: roundedUs(all.percentileMs(0.99)),
    maxUs: roundedUs(all.maxMs),
  }
}

/** A percentile is known only if at least this many samples lie above it. So the p99.9 needs 5,000. */
const SAMPLES_ABOVE_MIN = 5

/** Returns the first `PERCENTILES` of a histogram, as far as it has enough samples for them. */
export const listPercentilesUs = (histogram: LatencyHistogram): number[] =>
  PERCENTILES.filter(
    (percent) => Math.round((100 - percent) * histogram.count) >= 100 * SAMPLES_ABOVE_MIN,
  ).map((percent) => roundedUs(histogram.percentileMs(percent / 100)))

/** Converts to microseconds, with one decimal place. */
const roundedUs = (ms: number) => Math.round(ms * 1000 * 10) / 10
