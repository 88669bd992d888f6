/** Draws the distribution of latencies: the time of a read, and of a write, against its percentile. */
import { formatLatencyUs } from '../../../runtime/number-text.ts'
import type { Contender } from '../description/contenders.ts'
import type { Experiment, ExperimentCase } from '../description/experiment.ts'
import type { MeasurementPoint } from '../description/measurement-point.ts'
import { REQUEST_KINDS, type RequestKind } from '../description/shares.ts'
import { predictLatencies } from '../formulas/formulas.ts'
import { percentileMs } from '../formulas/latencies.ts'
import { PERCENTILES } from '../results.ts'
import { medianOrZero } from '../statistics.ts'
import { workloadReadFraction } from '../workload/workloads.ts'
import type { ResultsAnalysis } from './analysis.ts'
import { PLOT, PLOT_HEIGHT, renderAxes } from './axes.ts'
import { axisOf } from './captions.ts'
import { type AxisScale, valueAxisScale } from './scale.ts'
import { type ChartSeries, divideIntoLineCharts, renderLegend, Sheet } from './sheet.ts'
import { type SvgPoint, svgLine, svgMarker } from './svg.ts'

/** Returns the latencies at the first `PERCENTILES`, in microseconds. The list is empty if none is known. */
type PercentileSource = (
  contender: Contender,
  point: MeasurementPoint,
  kind: RequestKind,
) => readonly number[]

const WIDTH = 800
const TICKS = [0, 50, 90, 99, 99.9]
/** Each further nine of a percentile gets the same width, so that the slowest requests can be seen. */
const ninesOf = (percent: number) => -Math.log10(1 - percent / 100)

/** Returns a chart for the first point of each case, with the median of all slices. */
export function renderMeasuredDistributions(analysis: ResultsAnalysis): string[] {
  const { experiment, contenders } = analysis
  const origin = experiment.costs === null ? '' : 'SIMULATED '
  return renderDistributions({ ...experiment, contenders }, origin, (contender, point, kind) => {
    const lists = analysis.slicesOf(point, contender).map((slice) => slice.percentilesUs?.[kind] ?? [])
    const length = Math.max(0, ...lists.map((list) => list.length))
    return Array.from({ length }, (_, i) => medianOrZero(lists.flatMap((list) => list[i] ?? [])))
  })
}

/** Returns a chart for the first point of each case that the formulas can estimate. */
export function renderEstimatedDistributions(experiment: Experiment): string[] {
  return renderDistributions(experiment, 'ESTIMATED ', (contender, point, kind) => {
    const occurs = workloadReadFraction(point.workload) !== (kind === 'reads' ? 0 : 1)
    const latencies = occurs ? predictLatencies(contender, point, kind) : null
    return latencies === null
      ? []
      : PERCENTILES.map((percent) => 1000 * percentileMs(latencies, percent / 100))
  })
}

function renderDistributions(
  { cases, contenders, description }: Experiment,
  origin: string,
  source: PercentileSource,
): string[] {
  return cases.flatMap((experimentCase) =>
    divideIntoLineCharts(contenders).flatMap((series) => {
      const [point] = experimentCase.points
      const panels = REQUEST_KINDS.flatMap((kind) => {
        const curves = series.map((one) => ({
          ...one,
          latenciesUs: point ? source(one.contender, point, kind) : [],
        }))
        return curves.some(({ latenciesUs }) => latenciesUs.length > 0)
          ? [{ title: kind, ...renderPanel(curves) }]
          : []
      })
      if (panels.length === 0) return []
      const title = experimentCase.name || (description.title ?? '')
      const sheet = new Sheet(WIDTH, {
        title,
        subtitle: `${origin}distribution of latencies${describeFirstPoint(experimentCase)}`,
      })
      sheet.add(renderLegend(series, sheet.width))
      sheet.addSideBySide(panels, WIDTH / 2)
      return sheet.finish(panels.flatMap(({ footnotes }) => footnotes))
    }),
  )
}

function describeFirstPoint(experimentCase: ExperimentCase): string {
  const { title, text } = axisOf(experimentCase)
  return experimentCase.varies === null ? '' : `, at ${text(experimentCase.points[0]?.x ?? 0)} (${title})`
}

function renderPanel(curves: readonly (ChartSeries[number] & { readonly latenciesUs: readonly number[] })[]) {
  const width = WIDTH / 2
  const y = valueAxisScale(
    curves.flatMap(({ latenciesUs }) => latenciesUs),
    [PLOT.bottom, PLOT.top],
  )
  const pixelsPerNine = (width - PLOT.marginRight - PLOT.left) / ninesOf(Math.max(...TICKS))
  const x: AxisScale = { at: (percent) => PLOT.left + pixelsPerNine * ninesOf(percent), ticks: TICKS }
  const lines = curves.flatMap(({ latenciesUs, style }, i) => {
    const path = latenciesUs.map((us, k): SvgPoint => [x.at(PERCENTILES[k] ?? 0), y.at(us)])
    // Each series marks different percentiles, so that equal lines do not hide each other.
    const marks = path.filter((_, k) => k % curves.length === i).map((position) => svgMarker(position, style))
    return path.length === 0 ? [] : [svgLine(path, style.colour, { 'stroke-width': 2 }), ...marks]
  })
  const axes = renderAxes({ x, y, width, title: 'percentile', xText: String, yText: formatLatencyUs })
  const endsEarly = curves.some(({ latenciesUs: { length } }) => length > 0 && length < PERCENTILES.length)
  const footnotes = [
    ...(y.isLogarithmic ? ['A vertical axis that does not begin at 0 is logarithmic.'] : []),
    ...(endsEarly ? ['A line ends where there are too few requests.'] : []),
  ]
  return { parts: [...axes, ...lines], height: PLOT_HEIGHT, footnotes }
}
