/** Makes everything that `catenary compare` shows and saves, from the results of one experiment. */
import type { ExperimentResults } from '../results.ts'
import { ResultsAnalysis } from './analysis.ts'
import { describeControlRunAgreement, describeResultsProvenance, describeSampleSizes } from './captions.ts'
import { renderSvgCharts } from './chart.ts'
import { formatResultsCsv } from './csv.ts'
import { renderMeasuredDistributions } from './distribution-chart.ts'
import {
  escapeMarkdown,
  escapeMarkdownParagraph,
  formatMarkdownCode,
  formatMarkdownTable,
} from './markdown-table.ts'
import {
  buildEstimateTables,
  buildResultTables,
  buildSystemGuaranteesTable,
  type ReportTable,
  TABLE_LEGEND,
} from './tables.ts'
import { describeTippingPoints } from './tipping-points.ts'
import { describeTrace } from './trace-description.ts'
import { adviseOnCase } from './verdicts.ts'

export interface ComparisonReport {
  /** Sentences that say what the trace is. There are none for a generated workload. */
  readonly introduction: readonly string[]
  readonly tables: readonly ReportTable[]
  /** Sentences that belong under the tables. */
  readonly remarks: readonly string[]
  /** The sentences of each case that say which contender to choose, by how much, and at what price. */
  readonly advice: readonly { readonly caseName: string; readonly sentences: readonly string[] }[]
  /** The charts, the CSV and the Markdown, by the name of their file. */
  readonly files: Readonly<Record<string, string>>
}

/**
 * @param name - the beginning of the name of each file.
 * @throws {ExperimentError} the description in the results is invalid.
 */
export function buildComparisonReport(results: ExperimentResults, name: string): ComparisonReport {
  const analysis = new ResultsAnalysis(results)
  const { title = name, note } = results.description
  const hasThirdParty = analysis.contenders.some(({ kind }) => kind === 'peer')
  const tables = [
    ...(hasThirdParty ? [buildSystemGuaranteesTable(analysis)] : []),
    ...buildResultTables(analysis),
  ]
  const advice = analysis.experiment.cases
    .map((one) => ({
      caseName: one.name,
      sentences: [...adviseOnCase(analysis, one), ...describeTippingPoints(analysis.contenders, one)],
    }))
    .filter(({ sentences }) => sentences.length > 0)
  const remarks = [
    TABLE_LEGEND,
    describeResultsProvenance(analysis),
    describeSampleSizes(analysis),
    describeControlRunAgreement(analysis),
    ...(note === undefined ? [] : [note]),
    ...results.problems.map(({ contender, what }) => `Not measured: ${contender}: ${what}`),
  ]
  const introduction = describeTrace(analysis.experiment)
  const charts = [
    ...nameChartFiles(renderSvgCharts(analysis), name),
    ...nameChartFiles(renderMeasuredDistributions(analysis), `${name}-latencies`),
  ]
  const markdown = [
    `# ${escapeMarkdown(title)}`,
    formatMarkdownCode(results.command),
    ...introduction.map(escapeMarkdownParagraph),
    ...advice.map(formatAdvice),
    ...remarks.map(escapeMarkdownParagraph),
    ...charts.map(([file]) => `![${escapeMarkdown(title)}](${toLinkTarget(file)})`),
    ...[...tables, ...buildEstimateTables(analysis.experiment)].flatMap((table) => [
      `**${escapeMarkdown(table.title)}**`,
      formatMarkdownTable(
        table.head.map(escapeMarkdown),
        table.rows.map((row) => row.map(escapeMarkdown)),
      ),
      ...table.notes.map(escapeMarkdownParagraph),
    ]),
  ]
  const files = {
    ...Object.fromEntries(charts),
    [`${name}.csv`]: formatResultsCsv(analysis),
    [`${name}.md`]: `${markdown.join('\n\n')}\n`,
  }
  return { introduction, tables, remarks, advice, files }
}

/** Names the charts `NAME.svg`, `NAME-2.svg` and so on. */
export const nameChartFiles = (charts: readonly string[], name: string): [file: string, svg: string][] =>
  charts.map((svg, i) => [i === 0 ? `${name}.svg` : `${name}-${i + 1}.svg`, svg])

function formatAdvice({ caseName, sentences }: ComparisonReport['advice'][number]): string {
  const text = escapeMarkdownParagraph(sentences.join(' '))
  return caseName === '' ? text : `**${escapeMarkdown(caseName)}.** ${text}`
}

const toLinkTarget = (file: string): string =>
  encodeURIComponent(file.toWellFormed()).replaceAll('(', '%28').replaceAll(')', '%29')
