import { escapeLines } from '../../../protocol/escape-text.ts'
import { METRIC_NAMES } from '../description/metrics.ts'
import { predictMetricByFormula } from '../formulas/formulas.ts'
import type { ResultsAnalysis } from './analysis.ts'
import { METRIC_DEFINITIONS } from './metrics.ts'

/** The published names of the columns. `protocol` names the contender, and `figure` names the metric. */
const COLUMNS = [
  'origin',
  'case',
  'parameter',
  'x',
  'protocol',
  'figure',
  'unit',
  'median',
  'min',
  'max',
  'reads',
  'writes',
  'starts',
  'is_capped',
  'formula',
  'control',
  'noise',
  'is_best',
  'is_overloaded',
  'ratio',
] as const
type Row = Record<(typeof COLUMNS)[number], string | number | boolean | null>

/**
 * Returns one line for each point, contender and metric, also for the metrics that the experiment does not
 * show. `control` is the control's figure divided by the first contender's. `noise` is the factor below which
 * a difference names no winner. `is_best` is true for all contenders that the best one does not beat, and is
 * empty where no winner is named. `ratio` is the figure divided by the first contender's, in neighbouring starts.
 */
export function formatResultsCsv(analysis: ResultsAnalysis): string {
  const origin = analysis.experiment.costs === null ? 'measured' : 'simulated'
  const [first] = analysis.experiment.contenders
  const rows = analysis.experiment.cases.flatMap((experimentCase) =>
    experimentCase.points.flatMap((point) =>
      METRIC_NAMES.flatMap((metric) => {
        const control = analysis.control(point, metric)?.median ?? null
        const noise = analysis.noise(experimentCase, point, metric)
        const verdict = analysis.verdict(experimentCase, point, metric)
        return analysis.contenders.flatMap((contender) => {
          const figure = analysis.figure(point, contender, metric)
          if (figure === null || first === undefined) return []
          const { reads, writes, starts, isCapped } = analysis.sampleSize(point, contender)
          const row: Row = {
            origin,
            case: experimentCase.name,
            parameter: experimentCase.varies,
            x: point.x,
            protocol: contender.name,
            figure: metric,
            unit: METRIC_DEFINITIONS[metric].unit,
            median: figure.median,
            min: figure.min,
            max: figure.max,
            reads,
            writes,
            starts,
            is_capped: isCapped,
            formula: predictMetricByFormula(contender, point, metric),
            control,
            noise,
            is_best: verdict?.leaders.includes(contender) ?? null,
            is_overloaded: analysis.isOverloaded(point, contender),
            ratio: analysis.ratio(point, metric, [contender, first])?.median ?? null,
          }
          return [COLUMNS.map((column) => formatCell(row[column])).join(',')]
        })
      }),
    ),
  )
  return `${[COLUMNS.join(','), ...rows].join('\n')}\n`
}

function formatCell(value: string | number | boolean | null): string {
  if (typeof value === 'number') return String(Number.isInteger(value) ? value : Number(value.toPrecision(5)))
  // A spreadsheet takes a cell that begins like this for a formula, also in quotes. An apostrophe keeps it text.
  const text = escapeLines(String(value ?? '')).replace(/^(?=\s*[=+\-@＝＋－＠])/, "'")
  return /[",;\t\n]/.test(text) ? `"${text.replaceAll('"', '""')}"` : text
}
