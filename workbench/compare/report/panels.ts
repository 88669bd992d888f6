/**
 * Draws one metric of one case: as lines over the parameter that varies, as lines over time if there are
 * faults, and otherwise as bars.
 */
import type { Contender } from '../description/contenders.ts'
import type { ExperimentCase } from '../description/experiment.ts'
import { describeReplicaFault } from '../description/faults.ts'
import type { MeasurementPoint } from '../description/measurement-point.ts'
import type { MetricName } from '../description/metrics.ts'
import { predictMetricByFormula } from '../formulas/formulas.ts'
import { medianAndRange } from '../statistics.ts'
import type { ResultsAnalysis } from './analysis.ts'
import { CENTRED_BASELINE, PLOT, PLOT_HEIGHT, renderAxes, tickText } from './axes.ts'
import { axisOf, contenderLabel } from './captions.ts'
import { METRIC_DEFINITIONS } from './metrics.ts'
import { parameterAxisScale, valueAxisScale } from './scale.ts'
import type { ChartSeries } from './sheet.ts'
import {
  type SvgPoint,
  svgCross,
  svgLine,
  svgMarker,
  svgRect,
  svgText,
  TEXT_COLOUR,
  WARNING_COLOUR,
} from './svg.ts'

export interface ChartPanel {
  readonly analysis: ResultsAnalysis
  readonly experimentCase: ExperimentCase
  readonly metric: MetricName
  readonly series: ChartSeries
}

export interface RenderedChartPanel {
  readonly parts: readonly string[]
  readonly height: number
  /** Sentences that explain the special marks that were drawn. */
  readonly footnotes: readonly string[]
}

// All lengths in this file are in pixels.
const SWEEP = { inset: 28, markerScaleStep: 0.16, warningRight: 10, warningAbove: 4 }
const FAULT_LABEL = { headroom: 14, gap: 4, baseline: 8, lineHeight: 13 }
const BAR = {
  height: 34,
  thickness: 12,
  firstMiddle: 27,
  labelAbove: 10,
  gapBelow: 8,
  valueGap: 6,
  valueWidth: 70,
  winnerColour: '#0063a6',
  otherColour: '#aab3bd',
}

const FOOTNOTES = {
  formula: '×: the formula.',
  controlFails: '!: the control fails.',
  logarithmic: 'The vertical axis is logarithmic.',
  // The four panels of a rate chart share their footnotes, but each chooses its own scales.
  partlyLogarithmic: 'An axis that does not begin at 0 is logarithmic.',
  failed: 'Hollow mark: some requests failed.',
  published: '×: the number in the paper.',
  overloaded: 'Hollow mark: overloaded.',
}

export const isBarChart = ({
  experimentCase,
  metric,
}: Pick<ChartPanel, 'experimentCase' | 'metric'>): boolean =>
  experimentCase.varies === null &&
  (experimentCase.points[0]?.faults.length === 0 || METRIC_DEFINITIONS[metric].ofPart === undefined)

export function renderChartPanel(panel: ChartPanel, width: number): RenderedChartPanel {
  const [point] = panel.experimentCase.points
  if (point === undefined) return { parts: [], height: 0, footnotes: [] }
  if (isBarChart(panel)) return renderBars(panel, point, width)
  return panel.experimentCase.varies === null
    ? renderTimeline(panel, point, width)
    : renderSweep(panel, width)
}

// Lines over a parameter

/** Latencies are drawn over the rate that was served, because an overloaded system serves less than it gets. */
const isOverServedRate = ({ experimentCase, metric }: ChartPanel): boolean =>
  experimentCase.varies === 'rate' && METRIC_DEFINITIONS[metric].unit === 'microseconds'

function samplesOf(panel: ChartPanel, contender: Contender) {
  const { analysis, experimentCase, metric } = panel
  const samples = experimentCase.points.flatMap((point) => {
    const figure = analysis.figure(point, contender, metric)
    return figure === null ? [] : [{ point, x: point.x ?? 0, figure }]
  })
  if (!isOverServedRate(panel)) return samples
  // The line ends at the first overload. Beyond it, the rate can grow again, because the writes fall behind and
  // leave more room for reads.
  const overloadAt = samples.findIndex(({ point }) => analysis.isOverloaded(point, contender))
  return samples
    .slice(0, overloadAt < 0 ? samples.length : overloadAt + 1)
    .map((sample) => ({ ...sample, x: analysis.figure(sample.point, contender, 'throughput')?.median ?? 0 }))
}

function horizontalAxisOf(panel: ChartPanel, width: number) {
  const { experimentCase, series } = panel
  const right = width - PLOT.marginRight
  if (isOverServedRate(panel)) {
    const rates = series.flatMap(({ contender }) => [
      ...samplesOf(panel, contender).map(({ x }) => x),
      ...expectationsOf(panel, contender).map(([x]) => x),
    ])
    const xText = (rate: number) => tickText(METRIC_DEFINITIONS.throughput.text, rate)
    return { x: valueAxisScale(rates, [PLOT.left, right]), title: 'rate that was served', xText }
  }
  const { title, text: xText } = axisOf(experimentCase)
  const values = experimentCase.points.map((point) => point.x ?? 0)
  return { x: parameterAxisScale(values, [PLOT.left + SWEEP.inset, right - SWEEP.inset]), title, xText }
}

/** A value of the parameter that varies, and the metric's figure there. Neither is in pixels. */
type DataPoint = readonly [x: number, figure: number]

/** Returns the numbers of the paper if the experiment has any, and otherwise those of the formulas. */
function expectationsOf({ analysis, experimentCase, metric }: ChartPanel, contender: Contender): DataPoint[] {
  const { description, cases } = analysis.experiment
  if (description.published !== undefined) {
    // An experiment gives the paper's numbers only for the first metric of its first case.
    const isFirst = experimentCase === cases[0] && metric === experimentCase.show[0]
    const published = isFirst ? (description.published[contender.name] ?? []) : []
    return published.flatMap(([x = 0, y = 0]) =>
      experimentCase.points.some((point) => point.x === x) ? [[x, y]] : [],
    )
  }
  return experimentCase.points.flatMap((point): DataPoint[] => {
    const predicted = predictMetricByFormula(contender, point, metric)
    return predicted === null ? [] : [[point.x ?? 0, predicted]]
  })
}

function renderSweep(panel: ChartPanel, width: number): RenderedChartPanel {
  const { analysis, metric, series } = panel
  const figures = series.flatMap(({ contender }) => [
    ...samplesOf(panel, contender).flatMap(({ figure }) => [figure.min, figure.max]),
    ...expectationsOf(panel, contender).map(([, figure]) => figure),
  ])
  // The axis of a ratio is never logarithmic.
  const y = valueAxisScale(
    figures,
    [PLOT.bottom, PLOT.top],
    METRIC_DEFINITIONS[metric].unit === 'ratio' ? Infinity : undefined,
  )
  const { x, title, xText } = horizontalAxisOf(panel, width)
  const footnotes = new Set<string>()
  if (x.isLogarithmic || y.isLogarithmic)
    footnotes.add(isOverServedRate(panel) ? FOOTNOTES.partlyLogarithmic : FOOTNOTES.logarithmic)
  const at = (value: number, figure: number): SvgPoint => [x.at(value), y.at(figure)]

  const curves = series.flatMap(({ contender, style }, i) => {
    // Later marks are smaller, so that equal figures do not hide each other.
    const scale = 1 + SWEEP.markerScaleStep * (series.length / 2 - i)
    const samples = samplesOf(panel, contender)
    const expected = expectationsOf(panel, contender).map((position) =>
      svgCross(at(...position), style.colour),
    )
    if (expected.length > 0)
      footnotes.add(analysis.experiment.description.published ? FOOTNOTES.published : FOOTNOTES.formula)
    const marks = samples.flatMap(({ point, x: value, figure }) => {
      const isOverloaded = analysis.isOverloaded(point, contender)
      if (isOverloaded) footnotes.add(FOOTNOTES.overloaded)
      return [
        svgLine([at(value, figure.min), at(value, figure.max)], style.colour),
        svgMarker(at(value, figure.median), style, { isHollow: isOverloaded, scale }),
      ]
    })
    const path = samples.map(({ x: value, figure }) => at(value, figure.median))
    return [path.length > 1 ? svgLine(path, style.colour, { 'stroke-width': 2 }) : '', ...marks, ...expected]
  })

  const warnings = series
    .slice(0, 1)
    .flatMap(({ contender }) => samplesOf(panel, contender))
    .filter(({ point }) => analysis.controlHolds(point, metric) === false)
    .map((sample) => controlWarning([x.at(sample.x) + SWEEP.warningRight, PLOT.bottom - SWEEP.warningAbove]))
  if (warnings.length > 0) footnotes.add(FOOTNOTES.controlFails)
  const axes = renderAxes({ x, y, width, title, xText, yText: METRIC_DEFINITIONS[metric].text })
  return { parts: [...axes, ...curves, ...warnings], height: PLOT_HEIGHT, footnotes: [...footnotes] }
}

const controlWarning = (position: SvgPoint) =>
  svgText(position, '!', { fill: WARNING_COLOUR, 'font-weight': 'bold', 'font-size': 16 })

// Lines over time

interface TimelineSample {
  /** The seconds since the beginning of the slice. */
  readonly x: number
  readonly median: number
  readonly hasErrors: boolean
}

function timelineOf(
  { analysis, experimentCase, metric }: ChartPanel,
  contender: Contender,
): TimelineSample[] {
  const intervals = experimentCase.points
    .flatMap((point) => analysis.slicesOf(point, contender))
    .flatMap((slice) => slice.timeline ?? [])
  return [...new Set(intervals.map(({ atMs }) => atMs))].flatMap((atMs) => {
    const simultaneous = intervals.filter((interval) => interval.atMs === atMs)
    const figure = medianAndRange(
      simultaneous.flatMap((interval) => METRIC_DEFINITIONS[metric].ofPart?.(interval) ?? []),
    )
    return figure === null
      ? []
      : [{ x: atMs / 1000, median: figure.median, hasErrors: simultaneous.some(({ errors }) => errors > 0) }]
  })
}

function renderTimeline(panel: ChartPanel, point: MeasurementPoint, width: number): RenderedChartPanel {
  const { metric, series } = panel
  const medians = series.flatMap(({ contender }) => timelineOf(panel, contender)).map(({ median }) => median)
  const y = valueAxisScale(medians, [PLOT.bottom, PLOT.top + FAULT_LABEL.headroom])
  const x = valueAxisScale([point.sliceMs / 1000], [PLOT.left, width - PLOT.marginRight])

  const curves = series.flatMap(({ contender, style }, i) => {
    const samples = timelineOf(panel, contender)
    if (samples.length === 0) return []
    const path = samples.map((sample): SvgPoint => [x.at(sample.x), y.at(sample.median)])
    return [
      svgLine(path, style.colour, { 'stroke-width': 1.6, 'stroke-linejoin': 'round' }),
      ...path.flatMap((position, k) => {
        const hasErrors = samples[k]?.hasErrors === true
        // Each series marks different samples, so that the marks do not hide each other.
        return hasErrors || k % series.length === i
          ? [svgMarker(position, style, { isHollow: hasErrors })]
          : []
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
      svgText(
        [at + FAULT_LABEL.gap, PLOT.top + FAULT_LABEL.baseline + FAULT_LABEL.lineHeight * i],
        describeReplicaFault(fault),
        {
          fill: WARNING_COLOUR,
        },
      ),
    ]
  })

  const title = 'time at which a request was due'
  const axes = renderAxes({
    x,
    y,
    width,
    title,
    xText: (seconds) => `${seconds} s`,
    yText: METRIC_DEFINITIONS[metric].text,
  })
  const hasErrors = series.some(({ contender }) =>
    timelineOf(panel, contender).some((sample) => sample.hasErrors),
  )
  const footnotes = [
    ...(y.isLogarithmic ? [FOOTNOTES.logarithmic] : []),
    ...(hasErrors ? [FOOTNOTES.failed] : []),
  ]
  return { parts: [...axes, ...faults, ...curves], height: PLOT_HEIGHT, footnotes }
}

// Bars

/** Draws a bar for each contender below its name. Only the winners have a colour. */
function renderBars(panel: ChartPanel, point: MeasurementPoint, width: number): RenderedChartPanel {
  const { analysis, experimentCase, metric, series } = panel
  const rows = series.flatMap(({ contender }) => {
    const figure = analysis.figure(point, contender, metric)
    return figure === null ? [] : [{ contender, figure }]
  })
  const verdict = analysis.verdict(experimentCase, point, metric)
  const winners: readonly Contender[] = verdict === null || verdict.runnerUp === null ? [] : verdict.leaders
  const highest = Math.max(0, ...rows.map(({ figure }) => figure.max)) || 1
  const at = (value: number) => (value / highest) * (width - BAR.valueWidth)
  const parts = rows.flatMap(({ contender, figure }, i) => {
    const middle = BAR.firstMiddle + i * BAR.height
    const isWinner = winners.includes(contender)
    const font = { fill: TEXT_COLOUR, 'font-weight': isWinner ? 'bold' : 'normal' }
    return [
      svgText([0, middle - BAR.labelAbove], contenderLabel(contender), font),
      svgRect([0, middle - BAR.thickness / 2], [at(figure.median), middle + BAR.thickness / 2], {
        fill: isWinner ? BAR.winnerColour : BAR.otherColour,
      }),
      svgLine(
        [
          [at(figure.min), middle],
          [at(figure.max), middle],
        ],
        TEXT_COLOUR,
      ),
      svgText(
        [at(figure.max) + BAR.valueGap, middle + CENTRED_BASELINE],
        METRIC_DEFINITIONS[metric].text(figure.median),
        font,
      ),
    ]
  })
  return { parts, height: rows.length * BAR.height + BAR.gapBelow, footnotes: [] }
}
