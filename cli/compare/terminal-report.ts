/** Formats the tables and sentences of a comparison for a terminal of 100 columns. */
import type { ComparisonReport } from '../../workbench/compare/report/report.ts'
import type { ReportTable } from '../../workbench/compare/report/tables.ts'
import { wordsOf, wrapText } from '../../workbench/compare/report/wrap-text.ts'
import { formatTable } from '../output/print.ts'

const TERMINAL_WIDTH = 100
/** Each cell has a line on its left, and a space on both sides. */
const CELL_FRAME_WIDTH = 3

export const formatParagraphs = (paragraphs: readonly string[]): string =>
  paragraphs.flatMap((text) => wrapText(text, TERMINAL_WIDTH)).join('\n')

export function formatReportTable({ title, head: header, rows, notes }: ReportTable): string {
  return [formatParagraphs([title]), formatCompactTable(header, rows), formatParagraphs(notes)]
    .join('\n')
    .trimEnd()
}

export const formatAdvice = ({ caseName, sentences }: ComparisonReport['advice'][number]): string =>
  formatParagraphs(caseName === '' ? sentences : [`${caseName}:`, ...sentences])

/** Formats a table without lines between its rows. A cell that is too long continues in the next line. */
export function formatCompactTable(header: readonly string[], rows: readonly (readonly string[])[]): string {
  const widths = fitWidths(header, rows)
  const wrapped = [header, ...rows].map((row) => row.map((cell, i) => wrapText(cell, widths[i] ?? 0)))
  // The header is passed as a row, because `formatTable` allows several lines only in rows.
  const lines = formatTable([], wrapped).split('\n')
  const headerRuleIndex = lines.findIndex((line) => line.startsWith('├'))
  return lines.filter((line, i) => i === headerRuleIndex || !line.startsWith('├')).join('\n')
}

/**
 * Returns column widths with which the table fits the terminal. It first wraps only the header, and then also
 * the cells, but never splits a word. Each step narrows the column that has the most width to spare.
 */
function fitWidths(header: readonly string[], rows: readonly (readonly string[])[]): number[] {
  const longest = (texts: readonly string[]) => Math.max(0, ...texts.map(({ length }) => length))
  const columns = header.map((label, i) => {
    const cells = rows.map((row) => row[i] ?? '')
    const wordWidth = longest([label, ...cells].flatMap(wordsOf))
    return { width: longest([label, ...cells]), cellWidth: Math.max(wordWidth, longest(cells)), wordWidth }
  })
  const tableWidth = () => columns.reduce((sum, { width }) => sum + width + CELL_FRAME_WIDTH, 1)
  // A column may shrink to `cellWidth` without wrapping a cell, and to `wordWidth` without splitting a word.
  for (const floor of ['cellWidth', 'wordWidth'] as const)
    while (tableWidth() > TERMINAL_WIDTH) {
      const [widest] = columns.toSorted((a, b) => b.width - b[floor] - (a.width - a[floor]))
      if (widest === undefined || widest.width <= widest[floor]) break
      widest.width--
    }
  return columns.map(({ width }) => width)
}
