/** How an axis maps values to pixels. */

export interface AxisScale {
  at(value: number): number
  readonly ticks: readonly number[]
  readonly isLogarithmic?: boolean
}

/** The pixels of the lowest and the highest value. */
type Span = readonly [from: number, to: number]

const TICKS_MAX = 6
/** The distance between two ticks of a linear axis is one of these numbers, times a power of ten. */
const ROUND_STEPS = [1, 2, 2.5, 5]
const ROUNDING_ERROR = 1e-9
/** By default, an axis is linear unless its largest value is more than this many times its smallest. */
const RATIO_MAX = 25
/** A logarithmic axis extends beyond its values by this factor. */
const LOG_MARGIN = 1.2
/** The powers of ten from 0.001 to 10^12. */
const DECADES = Array.from({ length: 16 }, (_, i) => 10 ** (i - 3))
/** A parameter's values differ widely if the largest is at least this many times the smallest above 0. */
const WIDE_RATIO = 10

const interpolate = ([from, to]: Span, share: number) => from + share * (to - from)

/** Returns a linear scale from zero, or a logarithmic one if the values differ by more than `ratioMax`. */
export function valueAxisScale(values: readonly number[], span: Span, ratioMax = RATIO_MAX): AxisScale {
  const positive = values.filter((value) => value > 0 && Number.isFinite(value))
  const low = Math.min(...positive)
  const high = Math.max(...positive, 0)
  return high > ratioMax * low
    ? logarithmic([low / LOG_MARGIN, high * LOG_MARGIN], span)
    : linear(high || 1, span)
}

function linear(high: number, span: Span): AxisScale {
  const stepMin = high / (TICKS_MAX - 1)
  const power = 10 ** Math.floor(Math.log10(stepMin))
  const step = power * (ROUND_STEPS.find((factor) => factor * power >= stepMin) ?? 10)
  const steps = Math.ceil(high / step - ROUNDING_ERROR)
  const ticks = Array.from({ length: steps + 1 }, (_, i) => Number((i * step).toPrecision(6)))
  return { at: (value) => interpolate(span, value / (steps * step)), ticks }
}

function logarithmic([low, high]: readonly [number, number], span: Span): AxisScale {
  const ticksOf = (factors: readonly number[]) =>
    DECADES.flatMap((decade) => factors.map((factor) => factor * decade)).filter((v) => v >= low && v <= high)
  // Use the densest ticks that fit: three in each decade, two, or else one.
  const ticks = [ticksOf([1, 2, 5]), ticksOf([1, 3])].find(({ length }) => length <= TICKS_MAX + 1)
  return {
    at: (value) => interpolate(span, Math.log(Math.max(value, low) / low) / Math.log(high / low)),
    ticks: ticks ?? ticksOf([1]),
    isLogarithmic: true,
  }
}

/**
 * Returns a scale with a tick at each of the values, which are in ascending order. If they differ widely, the
 * scale is logarithmic. Zero has no logarithm, so such values are spaced evenly if they include it.
 */
export function parameterAxisScale(values: readonly number[], span: Span): AxisScale {
  const low = values[0] ?? 0
  const high = values.at(-1) ?? 1
  const isWide = high >= WIDE_RATIO * (values.find((value) => value > 0) ?? high)
  const project = (value: number) => {
    if (!isWide) return value
    return low > 0 ? Math.log(value) : values.indexOf(value)
  }
  return {
    at: (value) => interpolate(span, (project(value) - project(low)) / (project(high) - project(low))),
    ticks: values,
  }
}
