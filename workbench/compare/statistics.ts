/** Summarizes repeated measurements: their median, their range, and whether they are still rising. */

export interface MedianAndRange {
  readonly median: number
  readonly min: number
  readonly max: number
}

/** @returns null if there are no values. */
export function medianAndRange(values: readonly number[]): MedianAndRange | null {
  if (values.length === 0) return null
  const sorted = [...values].sort((a, b) => a - b)
  const middle = (sorted.length - 1) / 2
  const low = sorted[Math.floor(middle)] ?? 0
  const high = sorted[Math.ceil(middle)] ?? 0
  return { median: (low + high) / 2, min: sorted[0] ?? 0, max: sorted.at(-1) ?? 0 }
}

/** Returns the median, or 0 if there are no values. */
export const medianOrZero = (values: readonly number[]): number => medianAndRange(values)?.median ?? 0

export function formatMedianAndRange(summary: MedianAndRange, format: (value: number) => string): string {
  return summary.min === summary.max
    ? format(summary.median)
    : `${format(summary.median)} (${format(summary.min)} … ${format(summary.max)})`
}

/** A rate that rises by less than this factor counts as steady. */
const CLIMB_FACTOR_MIN = 1.05

/** Whether the later half of the rates is clearly above the earlier half. The oldest rate comes first. */
export function isClimbing(rates: readonly number[]): boolean {
  const half = Math.floor(rates.length / 2)
  const sum = (part: readonly number[]) => part.reduce((total, rate) => total + rate, 0)
  return sum(rates.slice(rates.length - half)) > CLIMB_FACTOR_MIN * sum(rates.slice(0, half))
}
