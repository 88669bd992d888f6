/** Makes everything that `catenary compare` shows and saves, from the results of one experiment. */
import type { ExperimentResults } from '../results.ts'
import { ResultsAnalysis } from './analysis.ts'
import { describeControlRunAgreement, describeResultsProvenance, describeSampleSizes } from './captions.ts'
import { renderSvgCharts } from './chart.ts'
import { formatResultsCsv } from './csv.ts'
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
import { adviseOnCase } from './verdicts.ts'

export interface ComparisonReport {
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
    .map((one) => ({ caseName: one.name, sentences: adviseOnCase(analysis, one) }))
    .filter(({ sentences }) => sentences.length > 0)
  const remarks = [
    TABLE_LEGEND,
    describeResultsProvenance(analysis),
    describeSampleSizes(analysis),
    describeControlRunAgreement(analysis),
    ...(note === undefined ? [] : [note]),
    ...results.problems.map(({ contender, what }) => `Not measured: ${contender}: ${what}`),
  ]
  const chartFile = (index: number) => (index === 0 ? `${name}.svg` : `${name}-${index + 1}.svg`)
  const charts = renderSvgCharts(analysis).map((svg, i) => [chartFile(i), svg] as const)
  const markdown = [
    `# ${escapeMarkdown(title)}`,
    formatMarkdownCode(results.command),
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
  return { tables, remarks, advice, files }
}

function formatAdvice({ caseName, sentences }: ComparisonReport['advice'][number]): string {
  const text = escapeMarkdownParagraph(sentences.join(' '))
  return caseName === '' ? text : `**${escapeMarkdown(caseName)}.** ${text}`
}

const toLinkTarget = (file: string): string =>
  encodeURIComponent(file.toWellFormed()).replaceAll('(', '%28').replaceAll(')', '%29')
