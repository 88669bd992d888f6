/** Reads a table of round trips in milliseconds: a matrix with the sites in its header, or rows of pairs. */
import { isSiteName, SITE_NAME_RULE } from '../../workbench/compare/description/link-rules.ts'
import type { RoundTripTable } from '../../workbench/compare/description/network.ts'
import { SWEEP_PARAMETERS } from '../../workbench/compare/description/parameters.ts'
import type { CsvRow } from '../files/csv-rows.ts'
import type { DataFile } from '../files/data-file.ts'
import { LineError } from '../files/numbered-lines.ts'
import { findColumn, openTable, type Table } from '../files/table.ts'
import { quoteForMessage } from '../output/bytes-as-text.ts'

interface Layout {
  readonly isMatrix: boolean
  /** Returns the texts of each round trip in a row: its two sites, and its milliseconds. */
  cellsOf(cells: readonly string[]): (string | undefined)[][]
}

const FORMS = 'Give a matrix with the sites in its first row and column, or rows such as east,west,80'
const NO_VALUE = /^(|-|–|—|n\/?a|x)$/i
const MILLISECONDS = /^(\d+(?:[.,]\d+)?(?:e[+-]\d+)?)\s?(?:ms)?$/i
/** Matches a first line that ends with a number in its third cell, and so is no header. */
const ROW_WITHOUT_HEADER = /^\s*\S.*([,;\t|]).*\1 *"?\d[\d.,]* ?(ms)?"?[,;\t| ]*(\r|\n|$)/i
/** Among several columns of numbers, such as those of `ping`, this one has the round trip. */
const MEAN_COLUMN = /^(avg|average|mean|rtt|round.?trip|latency|ms)/i
const ROUND_TRIP_MS_MAX = 2 * SWEEP_PARAMETERS.delay.max
const ROWS_MAX = 100_000

/** @throws {LineError} the file is no such table. */
export async function readRoundTrips({ first, chunks }: DataFile): Promise<RoundTripTable> {
  const hasHeader = !ROW_WITHOUT_HEADER.test(new TextDecoder().decode(first))
  const table = await openTable(chunks, {
    needed: [],
    columns: hasHeader ? null : ['from', 'to', 'ms'],
    withoutHeader: FORMS,
  })
  const rows: CsvRow[] = []
  for await (const batch of table.rows)
    if (rows.push(...batch) > ROWS_MAX) throw new LineError(ROWS_MAX, 'there are too many rows')
  const { columns, headerLine } = table
  if (rows.length === 0 || columns.length < 2)
    throw new LineError(headerLine, `there is no round trip. ${FORMS}`)

  const { isMatrix, cellsOf } = findLayout(table, rows)
  return rows.flatMap(({ cells, line, problem }) => {
    // A triangular matrix may leave out the empty cells at the end of a row.
    if (problem !== null && !(isMatrix && cells.length < columns.length)) throw new LineError(line, problem)
    return cellsOf(cells).flatMap(([from = '', to = '', text = '']) =>
      NO_VALUE.test(text)
        ? []
        : [[parseSiteName(from, line), parseSiteName(to, line), parseMs(text, line)] as const],
    )
  })
}

/** Rows of pairs have two columns of names. A matrix has one, and its header repeats them. */
function findLayout({ columns, headerLine }: Table, rows: readonly CsvRow[]): Layout {
  const columnAt = (index: number) => rows.map(({ cells }) => cells[index] ?? '')
  const isName = (text: string) => !NO_VALUE.test(text) && !MILLISECONDS.test(text)
  const indexes = [...columns.keys()]
  const nameColumns = indexes.filter((i) => columnAt(i).filter(isName).length > rows.length / 2)
  const inHeader = (site: string) => findColumn(columns, site)
  const labels = nameColumns.find((i) => columnAt(i).some((site) => inHeader(site) >= 0))
  const [from = 0, to] = labels === undefined ? nameColumns : [labels]
  if (to === undefined) {
    // The header may spell a site in another case than its row.
    const sites = columns.map((name, i) => columnAt(from).find((site) => inHeader(site) === i) ?? name)
    const siteColumns = indexes.filter(
      (i) => i !== from && (!nameColumns.includes(i) || columnAt(from).includes(sites[i] ?? '')),
    )
    return { isMatrix: true, cellsOf: (cells) => siteColumns.map((i) => [cells[from], sites[i], cells[i]]) }
  }
  const others = indexes.filter((i) => i !== from && i !== to)
  const value = others.length === 1 ? others[0] : others.find((i) => MEAN_COLUMN.test(columns[i] ?? ''))
  if (value === undefined) throw new LineError(headerLine, `no column is named rtt or avg. ${FORMS}`)
  return { isMatrix: false, cellsOf: (cells) => [[cells[from], cells[to], cells[value]]] }
}

function parseSiteName(text: string, line: number): string {
  if (isSiteName(text)) return text.normalize()
  throw new LineError(line, `${quoteForMessage(text)} cannot be a site: ${SITE_NAME_RULE}`)
}

function parseMs(text: string, line: number): number {
  const ms = Number(MILLISECONDS.exec(text)?.[1]?.replace(',', '.'))
  if (/^1,\d{3}\b/.test(text))
    throw new LineError(
      line,
      `${quoteForMessage(text)} may have grouped thousands or a decimal comma. Write it without the comma, or with a dot`,
    )
  if (ms <= ROUND_TRIP_MS_MAX) return ms
  throw new LineError(line, `${quoteForMessage(text)} is not a round trip of 0 to ${ROUND_TRIP_MS_MAX} ms`)
}
