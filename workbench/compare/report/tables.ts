/**
 * The tables of a report, as rows of text. The terminal and the Markdown file show the same ones. A table has
 * a column for each contender, and a row for each figure at each point.
 */

import { listOf } from '../../../runtime/list-text.ts'
import { formatLatencyUs, formatRatePerSecond } from '../../../runtime/number-text.ts'
import type { Contender } from '../description/contenders.ts'
import type { Experiment, ExperimentCase } from '../description/experiment.ts'
import type { MeasurementPoint } from '../description/measurement-point.ts'
import type { MetricName } from '../description/metrics.ts'
import { hasJitter, sitesOfClients } from '../description/network.ts'
import { predictMetricByFormula } from '../formulas/formulas.ts'
import { describePlacement } from '../formulas/placement.ts'
import { writesWaitForFaultyReplica } from '../formulas/protocols.ts'
import type { TimeSliceResult } from '../results.ts'
import { type MedianAndRange, medianOrZero } from '../statistics.ts'
import type { ResultsAnalysis } from './analysis.ts'
import {
  axisOf,
  contenderInSentence,
  contenderLabel,
  describeSharedConditions,
  formatRatio,
} from './captions.ts'
import { METRIC_DEFINITIONS } from './metrics.ts'
import { canHaveWinner, decideContest } from './verdicts.ts'

export interface ReportTable {
  readonly title: string
  readonly head: readonly string[]
  readonly rows: readonly (readonly string[])[]
  /** Sentences that belong under the table. */
  readonly notes: readonly string[]
}

/** The subject of one row. With a site, it counts only the requests of the clients there. */
interface Row {
  readonly point: MeasurementPoint
  readonly metric: MetricName
  readonly site?: string
}

interface Column {
  readonly title: string
  cellOf(row: Row): string
}

/** A process or machine that is busy for more than this share of the time was probably the bottleneck. */
const BUSY_SHARE = 0.9
/** The relay has a lower threshold, because it delays messages long before it is the bottleneck. */
const RELAY_BUSY_SHARE = BUSY_SHARE / 2
/** Further contenders go into another table, so that each table fits a terminal. */
const CONTENDERS_PER_TABLE = 4
const IGNORED_JITTER = 'The formulas ignore the jitter. The simulator and real processes have it.'

/** Returns what the formulas expect, for each case in which they predict at least one figure. */
export function buildEstimateTables({ cases, contenders }: Experiment): ReportTable[] {
  return cases.flatMap((experimentCase) => {
    const predict = (contender: Contender, { point, metric, site }: Row) =>
      predictMetricByFormula(contender, point, metric, site)
    const rows = rowsOf(experimentCase).filter((row) => contenders.some((one) => predict(one, row) !== null))
    const columns = contenders.map((contender) => ({
      title: contenderLabel(contender),
      cellOf(row: Row) {
        const predicted = predict(contender, row)
        return predicted === null ? '' : METRIC_DEFINITIONS[row.metric].text(predicted)
      },
    }))
    const title = `ESTIMATED by the formulas. ${titleOf(experimentCase)}`
    const notes = [
      ...placementNotes(experimentCase, contenders),
      ...notesByPoint(experimentCase, ({ network }) => (hasJitter(network) ? IGNORED_JITTER : null)),
    ]
    return rows.length === 0 ? [] : tablesOf(experimentCase, { title, rows, columns, notes })
  })
}

/** Returns the tables of each case of which something was measured. */
export function buildResultTables(analysis: ResultsAnalysis): ReportTable[] {
  const { contenders, experiment } = analysis
  return experiment.cases.flatMap((experimentCase) => {
    const rows = rowsOf(experimentCase).filter(({ point, metric, site }) =>
      contenders.some((contender) => analysis.figure(point, contender, metric, site) !== null),
    )
    const columns = contenders.map((contender) => ({
      title: contenderLabel(contender),
      cellOf: (row: Row) => figureCell(analysis, experimentCase, { ...row, contender }),
    }))
    const control = { title: 'control', cellOf: (row: Row) => controlCell(analysis, row) }
    const title = `${experiment.costs === null ? 'MEASURED' : 'SIMULATED'}. ${titleOf(experimentCase)}`
    const notes = [
      ...placementNotes(experimentCase, contenders),
      ...undecidedNotes(analysis, experimentCase, rows),
      ...contenders.flatMap((contender) =>
        notesByPoint(experimentCase, (point) => {
          const remarks = remarksOn(analysis, point, contender)
          return remarks.length === 0 ? null : `${contenderInSentence(contender)}: ${remarks.join('; ')}.`
        }),
      ),
    ]
    return rows.length === 0 ? [] : tablesOf(experimentCase, { title, rows, columns, control, notes })
  })
}

function titleOf(experimentCase: ExperimentCase): string {
  const { name } = experimentCase
  return `${name === '' ? 'Conditions' : name}: ${describeSharedConditions(experimentCase).join(', ')}`
}

/** If the clients are at several sites, the first read metric and write metric also get a row per site. */
function rowsOf({ points, show }: ExperimentCase): Row[] {
  const metricsBySite = ['read-', 'write-'].map((kind) => show.find((metric) => metric.startsWith(kind)))
  return points.flatMap((point) => {
    const sites = [...new Set(sitesOfClients(point))].filter((site) => site !== null)
    return show.flatMap((metric) => [
      { point, metric },
      ...(sites.length > 1 && metricsBySite.includes(metric)
        ? sites.map((site) => ({ point, metric, site }))
        : []),
    ])
  })
}

/** Divides the contenders' columns among tables. The last table also gets the control and the notes. */
function tablesOf(
  experimentCase: ExperimentCase,
  parts: { title: string; rows: Row[]; columns: Column[]; control?: Column; notes: string[] },
): ReportTable[] {
  const { title, rows, columns, control, notes } = parts
  const axis = axisOf(experimentCase)
  const parameterColumn: Column = {
    title: axis.title,
    cellOf: (row) =>
      row === rows.find(({ point }) => point === row.point) ? axis.text(row.point.x ?? 0) : '',
  }
  const metricColumn: Column = {
    title: '',
    cellOf: ({ metric, site }) => (site === undefined ? METRIC_DEFINITIONS[metric].title : `– in ${site}`),
  }
  const labels = experimentCase.varies === null ? [metricColumn] : [parameterColumn, metricColumn]
  const tableCount = Math.ceil(columns.length / CONTENDERS_PER_TABLE)
  return Array.from({ length: tableCount }, (_, i) => {
    const isLast = i === tableCount - 1
    const shown = [
      ...labels,
      ...columns.slice(i * CONTENDERS_PER_TABLE, (i + 1) * CONTENDERS_PER_TABLE),
      ...(isLast && control !== undefined ? [control] : []),
    ]
    return {
      title: i === 0 ? title : 'The table above, continued',
      head: shown.map((column) => column.title),
      rows: rows.map((row) => shown.map((column) => column.cellOf(row))),
      notes: isLast ? notes : [],
    }
  })
}

/** Explains the marks in the cells of `buildResultTables`. */
export const TABLE_LEGEND =
  'A * marks the best figure, and all that tie with it. ± is the largest deviation of a start from the median. The control is a second run of the first protocol, divided by the first. Both runs count in its figure.'

function figureCell(
  analysis: ResultsAnalysis,
  experimentCase: ExperimentCase,
  { point, metric, site, contender }: Row & { contender: Contender },
): string {
  const figure = analysis.figure(point, contender, metric, site)
  if (figure === null) return 'none'
  const isContested = site === undefined && canHaveWinner(metric)
  const outcome = isContested ? decideContest({ analysis, experimentCase, point, metric }) : null
  const isWinner = outcome?.type === 'won' && outcome.leaders.includes(contender)
  return `${METRIC_DEFINITIONS[metric].text(figure.median)}${isWinner ? '*' : ''}${deviationOf(figure)}`
}

function controlCell(analysis: ResultsAnalysis, { point, metric, site }: Row): string {
  if (site !== undefined || !canHaveWinner(metric)) return ''
  const ratio = analysis.control(point, metric)
  if (ratio === null) return 'none'
  return `${formatRatio(ratio.median)}${analysis.controlHolds(point, metric) ? '' : ' FAILS'}`
}

function deviationOf({ median, min, max }: MedianAndRange): string {
  const percent = Math.round((100 * Math.max(max - median, median - min)) / median)
  return median > 0 && percent > 0 ? ` ±${percent}%` : ''
}

function placementNotes(experimentCase: ExperimentCase, contenders: readonly Contender[]): string[] {
  return contenders.flatMap((contender) =>
    notesByPoint(experimentCase, (point) =>
      point.placement === 'best' && point.chains === 1
        ? `${contenderInSentence(contender)} has ${describePlacement(contender, point)}.`
        : null,
    ),
  )
}

/** Says which figures have no winner, why, and what helps. */
function undecidedNotes(analysis: ResultsAnalysis, experimentCase: ExperimentCase, rows: Row[]): string[] {
  const undecided = rows.flatMap(({ point, metric, site }) => {
    if (site !== undefined || !canHaveWinner(metric) || analysis.contenders.length === 1) return []
    const outcome = decideContest({ analysis, experimentCase, point, metric })
    return outcome.type === 'won' ? [] : [{ point, metric, why: `${outcome.reason}. ${outcome.remedy}` }]
  })
  return [...new Set(undecided.map(({ why }) => why))].flatMap((why) =>
    notesByPoint(experimentCase, (point) => {
      const titles = undecided
        .filter((one) => one.point === point && one.why === why)
        .map(({ metric }) => `the ${METRIC_DEFINITIONS[metric].title}`)
      return titles.length === 0 ? null : `There is no winner in ${listOf(titles)}, because ${why}`
    }),
  )
}

/** Returns each distinct note once. If a note applies only to some points, it begins with a list of them. */
function notesByPoint(
  experimentCase: ExperimentCase,
  noteAt: (point: MeasurementPoint) => string | null,
): string[] {
  const { points } = experimentCase
  const notes = points.map(noteAt)
  return [...new Set(notes)].flatMap((note) => {
    if (note === null) return []
    const values = points
      .filter((_, i) => notes[i] === note)
      .map(({ x }) => axisOf(experimentCase).text(x ?? 0))
    return values.length === points.length ? note : `At ${listOf(values)}: ${note}`
  })
}

/** Lists what a reader must know before trusting a figure. */
function remarksOn(analysis: ResultsAnalysis, point: MeasurementPoint, contender: Contender): string[] {
  const slices = analysis.slicesOf(point, contender)
  if (slices.length === 0) return []
  const median = (of: (slice: TimeSliceResult) => number | null) =>
    medianOrZero(slices.map((slice) => of(slice) ?? 0))
  const errors = slices.reduce((sum, slice) => sum + slice.errors, 0)
  const changedSliceCount = slices.filter(({ events }) => events.length > 0).length
  const { isCapped } = analysis.sampleSize(point, contender)
  const starts = new Set(slices.map(({ start }) => start)).size
  const [fault] = point.faults
  const writesWait = fault === undefined ? null : writesWaitForFaultyReplica(contender, point, fault.replica)

  const remarks: string[] = []
  if (starts < analysis.experiment.starts)
    remarks.push(`only ${starts} of ${analysis.experiment.starts} starts`)
  if (isCapped) remarks.push('a slice ended with too few requests, and a higher --seconds helps')
  if (analysis.isOverloaded(point, contender))
    remarks.push(`overloaded at ${formatRatePerSecond(median((slice) => slice.perSecond))}`)
  if (fault !== undefined)
    remarks.push(`longest wait ${formatLatencyUs(median((slice) => slice.all?.maxUs ?? null))}`)
  if (writesWait !== null) remarks.push(`in theory, writes ${writesWait ? 'wait' : 'go on'}`)
  if (errors > 0)
    remarks.push(
      `${errors} of the requests failed in ${slices.length} ${slices.length === 1 ? 'slice' : 'slices'}`,
    )
  if (fault === undefined && changedSliceCount > 0)
    remarks.push(`roles changed in ${changedSliceCount} of ${slices.length} slices`)
  if (median((slice) => slice.clientCpuShare) > BUSY_SHARE) remarks.push('the load generator was busy')
  if (median((slice) => slice.relayCpuShare ?? null) > RELAY_BUSY_SHARE) remarks.push('the relay was busy')
  if (median((slice) => slice.machineCpuShare) > BUSY_SHARE) remarks.push('all cores were busy')
  return remarks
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
    notes: [],
  }
}
