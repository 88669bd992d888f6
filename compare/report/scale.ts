/**
 * How a chart's axis maps values to positions: linearly, logarithmically, or with equal distances between the
 * given values (`steps`).
 */

export type ScaleKind = 'linear' | 'log' | 'steps'

export interface Scale {
  at(value: number): number
  readonly ticks: readonly number[]
}

interface ScaleOptions {
  readonly kind: ScaleKind
  readonly values: readonly number[]
  readonly from: number
  readonly to: number
  readonly ticksMax: number
  /**
   * Applies only to a linear scale. If true, the axis starts at zero and ends at a tick mark. Otherwise it
   * covers exactly the range of the values.
   */
  readonly zero?: boolean
}

export function scaleOf(options: ScaleOptions): Scale {
  const { kind, from, to } = options
  const values = options.values.filter((value) => Number.isFinite(value) && (kind !== 'log' || value > 0))
  if (values.length === 0) return { at: () => from, ticks: [] }
  if (kind === 'steps') return steps(values, options)
  const { bottom, top, ticks, project } =
    kind === 'linear' ? linear(values, options) : logarithmic(values, options)
  return { at: (value) => from + ((project(value) - bottom) / (top - bottom)) * (to - from), ticks }
}

function linear(values: readonly number[], { ticksMax, zero = true }: ScaleOptions) {
  const low = Math.min(...values, zero ? 0 : Infinity)
  const high = Math.max(...values)
  const step = niceStep((high - low || 1) / ticksMax)
  const isWhole = zero || high === low
  const bottom = isWhole ? Math.floor(low / step + 1e-9) * step : low
  const top = isWhole ? Math.ceil(high / step - 1e-9) * step || step : high
  const ticks: number[] = []
  for (let i = Math.ceil(bottom / step - 1e-9); i * step <= top + 1e-9 * step; i++) ticks.push(i * step)
  return { bottom, top, ticks, project: (value: number) => value }
}

function niceStep(rough: number): number {
  const power = 10 ** Math.floor(Math.log10(rough))
  const factor = [1, 2, 2.5, 5, 10].find((one) => one * power >= rough * 0.999) ?? 10
  return factor * power
}

function logarithmic(values: readonly number[], { ticksMax }: ScaleOptions) {
  const [low, high] = [Math.min(...values) / 1.15, Math.max(...values) * 1.15]
  const within = (tick: number) => tick >= low && tick <= high
  const decades = Array.from({ length: 40 }, (_, i) => 10 ** (i - 12))
  const fine = decades.flatMap((decade) => [decade, 2 * decade, 5 * decade]).filter(within)
  const coarse = decades.filter(within)
  const every = Math.ceil(coarse.length / ticksMax)
  const ticks = fine.length <= ticksMax ? fine : coarse.filter((_, i) => i % every === 0)
  const project = (value: number) => Math.log10(Math.max(value, low))
  return { bottom: Math.log10(low), top: Math.log10(high), ticks, project }
}

function steps(values: readonly number[], { from, to }: ScaleOptions): Scale {
  const ticks = [...new Set(values)].sort((a, b) => a - b)
  const width = (to - from) / (ticks.length - 1)
  return { at: (value) => (ticks.length < 2 ? (from + to) / 2 : from + ticks.indexOf(value) * width), ticks }
}
