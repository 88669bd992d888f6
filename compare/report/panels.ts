/**
 * Draws one figure of one case: as lines over the parameter that varies, as lines over time if there are
 * faults, and otherwise as bars.
 */
import type { ComparedProtocolOrStore } from '../description/contenders.ts'
import type { ExperimentCase, MeasurementConditions } from '../description/experiment.ts'
import { describeReplicaKillOrSlowdown } from '../description/faults.ts'
import type { MetricName } from '../description/metrics.ts'
import { type MedianAndRange, medianAndRange } from '../statistics.ts'
import type { ResultsAnalysis } from './analysis.ts'
import { axisOf, comparedSystemLabel } from './captions.ts'
import { predictMetricByFormula } from './formulas.ts'
import { METRIC_DEFINITIONS } from './metrics.ts'
import { type AxisScale, parameterAxisScale, valueAxisScale } from './scale.ts'
import {
  DIM_TEXT_COLOUR,
  GRID_COLOUR,
  type SeriesStyle,
  SVG_CHARACTER_WIDTH_PX,
  type SvgPoint,
  svgCross,
  svgFilledArea,
  svgLine,
  svgMarker,
  svgRect,
  svgText,
  TEXT_COLOUR,
  WARNING_COLOUR,
} from './svg.ts'

export interface ChartPanel {
  readonly analysis: ResultsAnalysis
  readonly one: ExperimentCase
  readonly metric: MetricName
  readonly lines: readonly { readonly contender: ComparedProtocolOrStore; readonly look: SeriesStyle }[]
}

export interface RenderedChartPanel {
  readonly parts: readonly string[]
  readonly height: number
  /** Sentences that explain the special marks that were drawn. */
  readonly keys: readonly string[]
}

const PLOT = { left: 54, top: 8, bottom: 228, marginRight: 16 }
const HEIGHT = PLOT.bottom + 44
const BAR = 22
const CONTROL = { fill: DIM_TEXT_COLOUR, 'fill-opacity': 0.22 }

const KEYS = {
  control: 'Grey: the spread of the control, inside which no winner is named.',
  formula: '×: what the formula predicts.',
  noWinner: 'A red ! marks a point at which the control fails.',
  logarithmic: 'A vertical axis without 0 is logarithmic.',
  failed: 'Hollow mark: some requests failed.',
  published: '×: the number in the paper.',
  overloaded: 'Hollow mark: the system did not keep up with the rate.',
}

export const isBarChart = ({ one, metric }: Pick<ChartPanel, 'one' | 'metric'>): boolean =>
  one.varies === null &&
  (one.points[0]?.faults.length === 0 || METRIC_DEFINITIONS[metric].during === undefined)

/** @param alike - the panels that share this one's axis of values, so that they can be compared by eye. */
export function renderChartPanel(
  panel: ChartPanel,
  options: { width: number; alike: readonly ChartPanel[] },
): RenderedChartPanel {
  const [point] = panel.one.points
  if (point === undefined) return { parts: [], height: 0, keys: [] }
  if (isBarChart(panel)) return bars(panel, point, options)
  return panel.one.varies === null ? timeline(panel, point, options) : sweep(panel, options)
}

// Lines over a parameter

interface Sample {
  readonly x: number
  readonly figure: MedianAndRange
  readonly hasErrors: boolean
}

const samplesOf = ({ analysis, one, metric }: ChartPanel, contender: ComparedProtocolOrStore) =>
  one.points.flatMap((point) => {
    const figure = analysis.figure(point, contender, metric)
    return figure === null ? [] : [{ point, x: point.x ?? 0, figure }]
  })

/** Returns the numbers of the paper if the experiment has any, and otherwise those of the formulas. */
function expectationsOf(
  { analysis, one, metric }: ChartPanel,
  contender: ComparedProtocolOrStore,
): SvgPoint[] {
  const { description, cases } = analysis.experiment
  if (description.published !== undefined) {
    const isFirst = one === cases[0] && metric === one.show[0]
    const published = isFirst ? (description.published[contender.name] ?? []) : []
    return published.flatMap(([x = 0, y = 0]) => (one.points.some((point) => point.x === x) ? [[x, y]] : []))
  }
  return one.points.flatMap((point): SvgPoint[] => {
    const predicted = predictMetricByFormula(contender, point, metric)
    return predicted === null ? [] : [[point.x ?? 0, predicted]]
  })
}

function sweep(
  panel: ChartPanel,
  { width, alike }: { width: number; alike: readonly ChartPanel[] },
): RenderedChartPanel {
  const { analysis, one, metric, lines } = panel
  const parameter = axisOf(one)
  const values = alike.flatMap((other) =>
    lines.flatMap(({ contender }) => [
      ...samplesOf(other, contender).flatMap(({ figure }) => [figure.min, figure.max]),
      ...expectationsOf(other, contender).map(([, value]) => value),
    ]),
  )
  const y = valueAxisScale(
    values,
    [PLOT.bottom, PLOT.top],
    METRIC_DEFINITIONS[metric].unit === 'ratio' ? Infinity : undefined,
  )
  const x = parameterAxisScale(
    one.points.map((point) => point.x ?? 0),
    [PLOT.left + 28, width - PLOT.marginRight - 28],
  )
  const keys = new Set<string>(y.isLogarithmic ? [KEYS.logarithmic] : [])
  const at = (value: number, height: number): SvgPoint => [x.at(value), y.at(height)]
  const drawn = lines.flatMap(({ contender, look }, i) => {
    // Later marks are smaller, so that equal figures do not hide each other.
    const scale = 1 + 0.16 * (lines.length / 2 - i)
    const samples = samplesOf(panel, contender)
    const expected = expectationsOf(panel, contender).map((position) =>
      svgCross(at(...position), look.colour),
    )
    if (expected.length > 0)
      keys.add(analysis.experiment.description.published ? KEYS.published : KEYS.formula)
    const marks = samples.flatMap(({ point, x: value, figure }) => {
      const noise =
        contender === analysis.experiment.contenders[0] ? analysis.noise(one, point, metric) : null
      const isOverloaded = analysis.isOverloaded(point, contender)
      if (noise !== null) keys.add(KEYS.control)
      if (isOverloaded) keys.add(KEYS.overloaded)
      const [middle] = at(value, 0)
      const top = Math.max(PLOT.top, y.at(figure.median * (noise ?? 1)))
      return [
        noise === null ? '' : svgRect([middle - 7, top], [middle + 7, y.at(figure.median / noise)], CONTROL),
        svgLine([at(value, figure.min), at(value, figure.max)], look.colour),
        svgMarker(at(value, figure.median), look, { isHollow: isOverloaded, scale }),
      ]
    })
    const path = samples.map(({ x: value, figure }) => at(value, figure.median))
    return [path.length > 1 ? svgLine(path, look.colour, { 'stroke-width': 2 }) : '', ...marks, ...expected]
  })
  const warnings = one.points
    .filter((point) => analysis.controlHolds(point, metric) === false)
    .map((point) => controlWarning([x.at(point.x ?? 0) + 10, PLOT.bottom - 4]))
  if (warnings.length > 0) keys.add(KEYS.noWinner)
  const frame = axes({ x, y, width, metric, title: parameter.title, xText: parameter.text })
  return { parts: [...frame, ...drawn, ...warnings], height: HEIGHT, keys: [...keys] }
}

const controlWarning = (position: SvgPoint) =>
  svgText(position, '!', { fill: WARNING_COLOUR, 'font-weight': 'bold', 'font-size': 16 })

// Lines over time

function timelineOf({ analysis, one, metric }: ChartPanel, contender: ComparedProtocolOrStore): Sample[] {
  const intervals = one.points
    .flatMap((point) => analysis.slicesOf(point, contender))
    .flatMap((slice) => slice.timeline ?? [])
  return [...new Set(intervals.map(({ atMs }) => atMs))].flatMap((atMs) => {
    const same = intervals.filter((interval) => interval.atMs === atMs)
    const figure = medianAndRange(
      same.flatMap((interval) => METRIC_DEFINITIONS[metric].during?.(interval) ?? []),
    )
    return figure === null
      ? []
      : [{ x: atMs / 1000, figure, hasErrors: same.some(({ errors }) => errors > 0) }]
  })
}

function timeline(
  panel: ChartPanel,
  point: MeasurementConditions,
  options: { width: number; alike: readonly ChartPanel[] },
): RenderedChartPanel {
  const { metric, lines } = panel
  const { width, alike } = options
  const values = alike
    .flatMap((other) => lines.flatMap(({ contender }) => timelineOf(other, contender)))
    .flatMap(({ figure }) => [figure.min, figure.max])
  const y = valueAxisScale(values, [PLOT.bottom, PLOT.top + 14])
  const x = valueAxisScale([point.sliceMs / 1000], [PLOT.left, width - PLOT.marginRight])
  const drawn = lines.flatMap(({ contender, look }, i) => {
    const samples = timelineOf(panel, contender)
    if (samples.length === 0) return []
    const edge = (of: keyof MedianAndRange) =>
      samples.map((one): SvgPoint => [x.at(one.x), y.at(one.figure[of])])
    return [
      svgFilledArea([...edge('max'), ...edge('min').reverse()], look.colour, { 'fill-opacity': 0.1 }),
      svgLine(edge('median'), look.colour, { 'stroke-width': 1.6, 'stroke-linejoin': 'round' }),
      ...edge('median').flatMap((position, k) => {
        const hasErrors = samples[k]?.hasErrors === true
        return hasErrors || k % lines.length === i ? [svgMarker(position, look, { isHollow: hasErrors })] : []
      }),
    ]
  })
  const faults = point.faults.flatMap((fault, i) => {
    const at = x.at(fault.atMs / 1000)
    return [
      svgLine(
        [
          [at, PLOT.top],
          [at, PLOT.bottom],
        ],
        WARNING_COLOUR,
        { 'stroke-dasharray': '4 3' },
      ),
      svgText([at + 4, PLOT.top + 8 + 13 * i], describeReplicaKillOrSlowdown(fault), {
        fill: WARNING_COLOUR,
      }),
    ]
  })
  const title = 'time at which a request was due'
  const frame = axes({ x, y, width, metric, title, xText: (seconds) => `${seconds} s` })
  const hasErrors = lines.some(({ contender }) => timelineOf(panel, contender).some((one) => one.hasErrors))
  const keys = [...(y.isLogarithmic ? [KEYS.logarithmic] : []), ...(hasErrors ? [KEYS.failed] : [])]
  return { parts: [...frame, ...faults, ...drawn], height: HEIGHT, keys }
}

function axes(options: {
  readonly x: AxisScale
  readonly y: AxisScale
  readonly width: number
  readonly metric: MetricName
  readonly title: string
  xText(value: number): string
}): string[] {
  const { x, y, metric, title, xText } = options
  const right = options.width - PLOT.marginRight
  const rule = (height: number, colour: string) =>
    svgLine(
      [
        [PLOT.left, height],
        [right, height],
      ],
      colour,
    )
  const centred = { 'text-anchor': 'middle' }
  let freeFrom = 0
  const labels = x.ticks.flatMap((tick) => {
    const half = (xText(tick).length * SVG_CHARACTER_WIDTH_PX) / 2
    if (x.at(tick) - half < freeFrom) return []
    freeFrom = x.at(tick) + half
    return [svgText([x.at(tick), PLOT.bottom + 16], xText(tick), centred)]
  })
  return [
    ...y.ticks.flatMap((tick) => [
      rule(y.at(tick), GRID_COLOUR),
      svgText([PLOT.left - 5, y.at(tick) + 4], tickText(metric, tick), { 'text-anchor': 'end' }),
    ]),
    rule(PLOT.bottom, DIM_TEXT_COLOUR),
    ...labels,
    svgText([(PLOT.left + right) / 2, PLOT.bottom + 33], title, centred),
  ]
}

/** Formats a round number without the zeros after its point. */
const tickText = (metric: MetricName, tick: number) =>
  tick === 0 ? '0' : METRIC_DEFINITIONS[metric].text(tick).replace(/\.0+(?!\d)|(?<=\.[1-9])0+(?!\d)/, '')

// Bars

function barRowsOf({ analysis, one, metric, lines }: ChartPanel) {
  return one.points.flatMap((point) =>
    lines.flatMap(({ contender, look }) => {
      const figure = analysis.figure(point, contender, metric)
      const predicted = predictMetricByFormula(contender, point, metric)
      return figure === null ? [] : [{ contender, look, figure, predicted }]
    }),
  )
}

function bars(
  panel: ChartPanel,
  point: MeasurementConditions,
  { width, alike }: { width: number; alike: readonly ChartPanel[] },
): RenderedChartPanel {
  const { analysis, one, metric } = panel
  const rows = barRowsOf(panel)
  const left =
    10 +
    SVG_CHARACTER_WIDTH_PX *
      Math.max(0, ...rows.map(({ contender }) => comparedSystemLabel(contender).length))
  const right = width - 90
  const highest =
    Math.max(...alike.flatMap(barRowsOf).flatMap(({ figure, predicted }) => [figure.max, predicted ?? 0])) ||
    1
  const at = (value: number) => left + Math.min(1, value / highest) * (right - left)
  const noise = analysis.noise(one, point, metric)
  const parts = rows.flatMap(({ contender, look, figure, predicted }, i) => {
    const middle = 12 + i * BAR
    const band =
      noise !== null && contender === analysis.experiment.contenders[0]
        ? svgRect([at(figure.median / noise), middle - 10], [at(figure.median * noise), middle + 10], CONTROL)
        : ''
    return [
      svgText([left - 6, middle + 4], comparedSystemLabel(contender), {
        'text-anchor': 'end',
        fill: TEXT_COLOUR,
      }),
      band,
      svgRect([left, middle - 7], [at(figure.median), middle + 7], {
        fill: look.colour,
        'fill-opacity': 0.7,
      }),
      svgLine(
        [
          [at(figure.min), middle],
          [at(figure.max), middle],
        ],
        TEXT_COLOUR,
        { 'stroke-width': 1.4 },
      ),
      predicted === null ? '' : svgCross([at(predicted), middle], TEXT_COLOUR),
      svgText([right + 22, middle + 4], METRIC_DEFINITIONS[metric].text(figure.median), {
        fill: TEXT_COLOUR,
      }),
    ]
  })
  const hasFormula = rows.some(({ predicted }) => predicted !== null)
  const keys = [...(noise === null ? [] : [KEYS.control]), ...(hasFormula ? [KEYS.formula] : [])]
  if (analysis.controlHolds(point, metric) === false) {
    parts.push(controlWarning([width - 14, 17]))
    keys.push(KEYS.noWinner)
  }
  return { parts, height: rows.length * BAR + 14, keys }
}
