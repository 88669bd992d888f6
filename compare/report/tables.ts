/** The tables of a report, as rows of text. The terminal and the Markdown file show the same ones. */
import { formatFactor, formatLatencyUs, formatRatePerSecond } from '../../runtime/number-text.ts'
import type { ComparedProtocolOrStore } from '../description/contenders.ts'
import type { ExperimentCase, MeasurementConditions } from '../description/experiment.ts'
import type { MetricName } from '../description/metrics.ts'
import { SWEEP_PARAMETERS } from '../description/parameters.ts'
import type { TimeSliceResult } from '../results.ts'
import { formatMedianAndRange, medianOrZero } from '../statistics.ts'
import type { ResultsAnalysis } from './analysis.ts'
import { comparedSystemLabel, describeSharedConditions, formatRatio } from './captions.ts'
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
  const single = cases.filter(({ varies }) => varies === null)
  const tables = cases.map((one) => caseTable(analysis, one))
  return single.length > 1 ? [...tables, winnersTable(analysis, single)] : tables
}

const isMeasured = (analysis: ResultsAnalysis) => (point: MeasurementConditions) =>
  analysis.contenders.some((contender) => analysis.slicesOf(point, contender).length > 0)

function caseTable(analysis: ResultsAnalysis, one: ExperimentCase): ReportTable {
  const { name, varies, show } = one
  const head = [
    varies === null ? '' : SWEEP_PARAMETERS[varies].title,
    'protocol',
    ...show.flatMap((metric) => [`${METRIC_DEFINITIONS[metric].title} (range)`, 'formula']),
    'remarks',
  ]
  const rows = one.points.filter(isMeasured(analysis)).flatMap((point) => {
    const x = varies === null || point.x === null ? '' : SWEEP_PARAMETERS[varies].text(point.x)
    return pointRows(analysis, one, point).map((row, i) => [i === 0 ? x : '', ...row])
  })
  const isFilled = (_: string, column: number) => rows.some((row) => (row[column] ?? '') !== '')
  return {
    title: `${name === '' ? '' : `${name}: `}${describeSharedConditions(one).join(', ')}`,
    head: head.filter(isFilled),
    rows: rows.map((row) => row.filter(isFilled)),
  }
}

/** Returns a row for each contender, one for the control, and one for the winner. */
function pointRows(analysis: ResultsAnalysis, one: ExperimentCase, point: MeasurementConditions): string[][] {
  const figures = analysis.contenders.map((contender) => [
    comparedSystemLabel(contender),
    ...one.show.flatMap((metric) => {
      const { text } = METRIC_DEFINITIONS[metric]
      const figure = analysis.figure(point, contender, metric)
      const predicted = predictMetricByFormula({ analysis, one, point, contender }, metric)
      return [
        figure === null ? 'not measured' : formatMedianAndRange(figure, text),
        predicted === null ? '' : text(predicted),
      ]
    }),
    remarksOn(analysis, point, contender).join('; '),
  ])
  const row = (title: string, cellOf: (metric: MetricName) => string) => [
    title,
    ...one.show.flatMap((metric) => [cellOf(metric), '']),
    '',
  ]
  const control = row('control ÷ first', (metric) => {
    const ratio = analysis.control(point, metric)
    return ratio === null ? 'not measured' : formatMedianAndRange(ratio, formatRatio)
  })
  const winner = row('→ winner', (metric) => verdictText(analysis, one, point, metric))
  return [...figures, control, ...(analysis.contenders.length > 1 ? [winner] : [])]
}

function verdictText(
  analysis: ResultsAnalysis,
  one: ExperimentCase,
  point: MeasurementConditions,
  metric: MetricName,
): string {
  const verdict = analysis.verdict(one, point, metric)
  if (verdict === null) return 'too few samples'
  const { leaders, lead } = verdict
  const areOverloaded = leaders.every((contender) => analysis.isOverloaded(point, contender))
  if (lead === null) return areOverloaded ? 'none: all are overloaded' : 'none: within the noise'
  const margin = Number.isFinite(lead) ? `, by ${formatFactor(lead)}` : '; the rest is overloaded'
  return `${leaders.map(comparedSystemLabel).join(' = ')}${margin}`
}

/** Lists what a reader must know before trusting a figure. */
function remarksOn(
  analysis: ResultsAnalysis,
  point: MeasurementConditions,
  contender: ComparedProtocolOrStore,
): string[] {
  const slices = analysis.slicesOf(point, contender)
  if (slices.length === 0) return []
  const typical = (of: (slice: TimeSliceResult) => number | null) =>
    medianOrZero(slices.map((slice) => of(slice) ?? 0))
  const errors = slices.reduce((sum, slice) => sum + slice.errors, 0)
  const changed = slices.filter(({ events }) => events.length > 0).length
  const starts = new Set(slices.map(({ start }) => start)).size
  const [fault] = point.faults
  const waits = fault === undefined ? null : writesWaitForFaultyReplica(contender, fault)
  return [
    starts < analysis.experiment.starts ? `only ${starts} of ${analysis.experiment.starts} starts` : '',
    analysis.isOverloaded(point, contender)
      ? `overloaded at ${formatRatePerSecond(typical((s) => s.perSecond))}`
      : '',
    fault === undefined
      ? ''
      : `longest wait ${formatLatencyUs(typical((slice) => slice.all?.maxUs ?? null))}`,
    waits === null ? '' : `in theory, writes ${waits ? 'wait' : 'go on'}`,
    errors > 0 ? `${errors} failed in ${slices.length} ${slices.length === 1 ? 'slice' : 'slices'}` : '',
    fault === undefined && changed > 0 ? `roles changed in ${changed} of ${slices.length} slices` : '',
    typical((slice) => slice.clientCpuShare) > BUSY_SHARE ? 'the load generator was busy' : '',
    typical((slice) => slice.relayCpuShare ?? null) > BUSY_SHARE / 2 ? 'the relay was busy' : '',
    typical((slice) => slice.machineCpuShare) > BUSY_SHARE ? 'all cores were busy' : '',
  ].filter((remark) => remark !== '')
}

function winnersTable(analysis: ResultsAnalysis, cases: readonly ExperimentCase[]): ReportTable {
  const rows = cases.flatMap((one) =>
    one.points.flatMap((point) =>
      one.show.map((metric) => [
        one.name,
        METRIC_DEFINITIONS[metric].title,
        verdictText(analysis, one, point, metric),
      ]),
    ),
  )
  return { title: 'Who wins where', head: ['case', 'figure', 'winner'], rows }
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
