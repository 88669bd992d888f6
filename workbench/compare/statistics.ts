/** The median of repeated measurements, and how far they lie apart. */

export interface MedianAndRange {
  readonly median: number
  readonly min: number
  readonly max: number
}

/** @returns null where nothing was measured. */
export function medianAndRange(values: readonly number[]): MedianAndRange | null {
  if (values.length === 0) return null
  const sorted = [...values].sort((a, b) => a - b)
  const middle = (sorted.length - 1) / 2
  const low = sorted[Math.floor(middle)] ?? 0
  const high = sorted[Math.ceil(middle)] ?? 0
  return { median: (low + high) / 2, min: sorted[0] ?? 0, max: sorted.at(-1) ?? 0 }
}

/** The median; 0 where nothing was measured. */
export const medianOrZero = (values: readonly number[]): number => medianAndRange(values)?.median ?? 0

export function formatMedianAndRange(summary: MedianAndRange, format: (value: number) => string): string {
  return summary.min === summary.max
    ? format(summary.median)
    : `${format(summary.median)} (${format(summary.min)} … ${format(summary.max)})`
}

/** A rate that rises by less than this factor is level. */
const CLIMB_MIN = 1.05

/** Whether the later half of some rates, in the order of time, is clearly above the earlier half. */
export function isClimbing(rates: readonly number[]): boolean {
  const half = Math.floor(rates.length / 2)
  const sum = (part: readonly number[]) => part.reduce((total, rate) => total + rate, 0)
  return sum(rates.slice(rates.length - half)) > CLIMB_MIN * sum(rates.slice(0, half))
}
