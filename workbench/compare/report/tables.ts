/** The tables of a report, as rows of text. The terminal and the Markdown file show the same ones. */
import { formatFactor, formatLatencyUs, formatRatePerSecond } from '../../../runtime/number-text.ts'
import type { Contender } from '../description/contenders.ts'
import type { ExperimentCase, MeasurementPoint } from '../description/experiment.ts'
import type { MetricName } from '../description/metrics.ts'
import type { TimeSliceResult } from '../results.ts'
import { formatMedianAndRange, medianOrZero } from '../statistics.ts'
import type { ResultsAnalysis, SampleSize } from './analysis.ts'
import { axisOf, contenderLabel, describeSharedConditions, formatCount, formatRatio } from './captions.ts'
import { predictMetricByFormula, writesWaitForFaultyReplica } from './formulas.ts'
import { METRIC_DEFINITIONS } from './metrics.ts'

export interface ReportTable {
  readonly title: string
  readonly head: readonly string[]
  readonly rows: readonly (readonly string[])[]
}

/** A process or machine that is busy for more than this share of the time was probably the bottleneck. */
const BUSY_SHARE = 0.9

/** Returns one table for each case. If there are several, a last table lists only their winners. */
export function buildResultTables(analysis: ResultsAnalysis): ReportTable[] {
  const cases = analysis.experiment.cases.filter(({ points }) => points.some(isMeasured(analysis)))
  const singlePointCases = cases.filter(({ varies }) => varies === null)
  const tables = cases.map((experimentCase) => caseTable(analysis, experimentCase))
  return singlePointCases.length > 1 ? [...tables, winnersTable(analysis, singlePointCases)] : tables
}

const isMeasured = (analysis: ResultsAnalysis) => (point: MeasurementPoint) =>
  analysis.contenders.some((contender) => analysis.slicesOf(point, contender).length > 0)

function caseTable(analysis: ResultsAnalysis, experimentCase: ExperimentCase): ReportTable {
  const { name, varies, show } = experimentCase
  const head = [
    varies === null ? '' : axisOf(experimentCase).title,
    'protocol',
    ...show.flatMap((metric) => [`${METRIC_DEFINITIONS[metric].title} (range)`, 'formula']),
    'reads',
    'writes',
    'remarks',
  ]
  const rows = experimentCase.points.filter(isMeasured(analysis)).flatMap((point) => {
    const x = point.x === null ? '' : axisOf(experimentCase).text(point.x)
    return pointRows(analysis, experimentCase, point).map((row, i) => [i === 0 ? x : '', ...row])
  })
  const isFilled = (_: string, column: number) => rows.some((row) => (row[column] ?? '') !== '')
  return {
    title: `${name === '' ? '' : `${name}: `}${describeSharedConditions(experimentCase).join(', ')}`,
    head: head.filter(isFilled),
    rows: rows.map((row) => row.filter(isFilled)),
  }
}

/** Returns a row for each contender, one for the control, one for the winner, and one for each price. */
function pointRows(
  analysis: ResultsAnalysis,
  experimentCase: ExperimentCase,
  point: MeasurementPoint,
): string[][] {
  const figures = analysis.contenders.map((contender) => [
    contenderLabel(contender),
    ...experimentCase.show.flatMap((metric) => {
      const { text } = METRIC_DEFINITIONS[metric]
      const figure = analysis.figure(point, contender, metric)
      const predicted = predictMetricByFormula(contender, point, metric)
      return [
        figure === null ? 'not measured' : formatMedianAndRange(figure, text),
        predicted === null ? '' : text(predicted),
      ]
    }),
    ...countsOf(analysis.sampleSize(point, contender)),
    remarksOn(analysis, point, contender).join('; '),
  ])

  const row = (
    title: string,
    cellOf: (metric: MetricName) => string,
    { counts = ['', ''], remark = '' } = {},
  ) => [
    title,
    ...experimentCase.show.flatMap((metric) => [hasWinner(metric) ? cellOf(metric) : '', '']),
    ...counts,
    remark,
  ]
  const controlText = (metric: MetricName) => {
    const ratio = analysis.control(point, metric)
    if (ratio === null) return 'not measured'
    return `${formatMedianAndRange(ratio, formatRatio)}${analysis.controlHolds(point, metric) ? '' : ' FAILS'}`
  }
  const control = row('control ÷ first', controlText, {
    counts: countsOf(analysis.sampleSize(point, 'control')),
  })
  if (analysis.contenders.length === 1) return [...figures, control]
  const winner = row('→ winner', (metric) => verdictText(analysis, experimentCase, point, metric))
  const prices = pricesOf(analysis, experimentCase, point).map((price) =>
    row('→ price', () => '', { remark: price }),
  )
  return [...figures, control, winner, ...prices]
}

const hasWinner = (metric: MetricName) => METRIC_DEFINITIONS[metric].better !== 'neither'

const countsOf = ({ reads, writes }: SampleSize) =>
  [reads, writes].map((count) => (count === 0 ? '' : formatCount(count)))

/** Describes the price of each winner: the metric in which a rival beats it most. */
function pricesOf(
  analysis: ResultsAnalysis,
  experimentCase: ExperimentCase,
  point: MeasurementPoint,
): string[] {
  const winners = experimentCase.show.flatMap((metric) => {
    const verdict = analysis.verdict(experimentCase, point, metric)
    return verdict === null || verdict.lead === null ? [] : verdict.leaders
  })
  return [...new Set(winners)].map((winner) => {
    const price = analysis.price(experimentCase, point, winner)
    if (price === null) return `${winner.title}: no rival is clearly better in throughput or latency`
    const { rival, factor, metric } = price
    return `${winner.title}: ${contenderLabel(rival)} is ${formatFactor(factor)} better in ${METRIC_DEFINITIONS[metric].title}`
  })
}

/** Names the winners of a figure and their lead, or says why there are none. */
export function verdictText(
  analysis: ResultsAnalysis,
  experimentCase: ExperimentCase,
  point: MeasurementPoint,
  metric: MetricName,
): string {
  if (analysis.controlHolds(point, metric) === false) return 'none: the control fails'
  if (analysis.isClimbing(point)) return 'none: a rate still climbs'
  const verdict = analysis.verdict(experimentCase, point, metric)
  if (verdict === null) return 'too few samples'
  const { leaders, lead } = verdict
  const areOverloaded = leaders.every((contender) => analysis.isOverloaded(point, contender))
  if (lead === null) return areOverloaded ? 'none: all are overloaded' : 'none: within the noise'
  const margin = Number.isFinite(lead) ? `, by ${formatFactor(lead)}` : '; the rest is overloaded'
  return `${leaders.map(contenderLabel).join(' = ')}${margin}`
}

/** Lists what a reader must know before trusting a figure. */
function remarksOn(analysis: ResultsAnalysis, point: MeasurementPoint, contender: Contender): string[] {
  const slices = analysis.slicesOf(point, contender)
  if (slices.length === 0) return []
  const median = (of: (slice: TimeSliceResult) => number | null) =>
    medianOrZero(slices.map((slice) => of(slice) ?? 0))
  const errors = slices.reduce((sum, slice) => sum + slice.errors, 0)
  const changed = slices.filter(({ events }) => events.length > 0).length
  const { starts, isCapped } = analysis.sampleSize(point, contender)
  const [fault] = point.faults
  const waits = fault === undefined ? null : writesWaitForFaultyReplica(contender, fault)

  const remarks: string[] = []
  if (starts < analysis.experiment.starts)
    remarks.push(`only ${starts} of ${analysis.experiment.starts} starts`)
  if (isCapped) remarks.push('capped: a slice ended with too few requests')
  if (analysis.isOverloaded(point, contender))
    remarks.push(`overloaded at ${formatRatePerSecond(median((slice) => slice.perSecond))}`)
  if (fault !== undefined)
    remarks.push(`longest wait ${formatLatencyUs(median((slice) => slice.all?.maxUs ?? null))}`)
  if (waits !== null) remarks.push(`in theory, writes ${waits ? 'wait' : 'go on'}`)
  if (errors > 0)
    remarks.push(`${errors} failed in ${slices.length} ${slices.length === 1 ? 'slice' : 'slices'}`)
  if (fault === undefined && changed > 0)
    remarks.push(`roles changed in ${changed} of ${slices.length} slices`)
  if (median((slice) => slice.clientCpuShare) > BUSY_SHARE) remarks.push('the load generator was busy')
  if (median((slice) => slice.relayCpuShare ?? null) > BUSY_SHARE / 2) remarks.push('the relay was busy')
  if (median((slice) => slice.machineCpuShare) > BUSY_SHARE) remarks.push('all cores were busy')
  return remarks
}

function winnersTable(analysis: ResultsAnalysis, cases: readonly ExperimentCase[]): ReportTable {
  const rows = cases.flatMap((experimentCase) =>
    experimentCase.points.flatMap((point) =>
      experimentCase.show
        .filter(hasWinner)
        .map((metric, i) => [
          experimentCase.name,
          METRIC_DEFINITIONS[metric].title,
          verdictText(analysis, experimentCase, point, metric),
          i === 0 ? pricesOf(analysis, experimentCase, point).join('; ') : '',
        ]),
    ),
  )
  return { title: 'Who wins where', head: ['case', 'figure', 'winner', 'price'], rows }
}

/** Lists what each contender guarantees, and how it was run. */
export function buildSystemGuaranteesTable({ results, contenders }: ResultsAnalysis): ReportTable {
  const rows = contenders.flatMap(({ name, title, isLinearizable }) => {
    const record = results.systems.find(({ id }) => id === name)
    if (record === undefined) return []
    const { version, year, reads = isLinearizable ? 'linearizable' : 'not linearizable', durability } = record
    return [[title, year === undefined ? version : `${version} (${year})`, reads, durability]]
  })
  return {
    title: 'Systems',
    head: ['system', 'version', 'reads', 'writes'],
    rows,
  }
}
