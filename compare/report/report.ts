/** Makes everything that `catenary compare` shows and saves, from the results of one experiment. */
import type { Results } from '../results.ts'
import { Analysis } from './analysis.ts'
import { controlOf, originOf } from './captions.ts'
import { chartsOf } from './chart.ts'
import { csvOf } from './csv.ts'
import { mdTable } from './markdown-table.ts'
import { systemsTable, type Table, tablesOf } from './tables.ts'

export interface Report {
  readonly tables: readonly Table[]
  /** Sentences that belong under the tables. */
  readonly remarks: readonly string[]
  /** The charts, the CSV and the Markdown, by the name of their file. */
  readonly files: Readonly<Record<string, string>>
}

/**
 * @param name - the beginning of the name of each file.
 * @throws {ExperimentError} the description in the results is invalid.
 */
export function reportOf(results: Results, name: string): Report {
  const analysis = new Analysis(results)
  const { title = name, note } = results.description
  const hasPeers = analysis.contenders.some(({ kind }) => kind === 'peer')
  const tables = [...(hasPeers ? [systemsTable(analysis)] : []), ...tablesOf(analysis)]
  const remarks = [
    originOf(analysis),
    controlOf(analysis),
    ...(note === undefined ? [] : [note]),
    ...results.problems.map(({ contender, what }) => `Not measured: ${contender}: ${what}`),
  ]
  const charts = chartsOf(analysis).map(
    (svg, i) => [`${name}${i === 0 ? '' : `-${i + 1}`}.svg`, svg] as const,
  )
  const markdown = [
    `# ${title}`,
    `\`${results.command}\``,
    ...remarks,
    ...charts.map(([file]) => `![${title}](${encodeURI(file)})`),
    ...tables.flatMap((table) => [`**${table.title}**`, mdTable(table.head, table.rows)]),
  ]
  const files = {
    ...Object.fromEntries(charts),
    [`${name}.csv`]: csvOf(analysis),
    [`${name}.md`]: `${markdown.join('\n\n')}\n`,
  }
  return { tables, remarks, files }
}
