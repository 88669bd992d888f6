/** Reads a table in CSV or TSV as people save it: with any usual separator, and with a title above its header. */

import { formatCount } from '../../runtime/number-text.ts'
import { quoteForMessage } from '../output/bytes-as-text.ts'
import { CsvParser, type CsvRow, readText } from './csv-rows.ts'
import { LineError } from './numbered-lines.ts'

export interface TableOptions {
  /** The columns that the caller needs. The header is the row that has them all, in any case. */
  readonly needed: readonly string[]
  /** The names of all columns, for a file without a header. Null if the file has one. */
  readonly columns: readonly string[] | null
  /** The advice in the error if no row can be the header, or fits `columns`. Default: it names `--columns`. */
  readonly withoutHeader?: string
}

export interface Table {
  readonly columns: readonly string[]
  /** The line of the header, or 0 if there is none. */
  readonly headerLine: number
  /** The rows of data, in batches. A row without a problem has one cell for each column. */
  readonly rows: AsyncIterable<CsvRow[]>
}

interface Layout extends Omit<Table, 'rows'> {
  readonly separator: string
}

const SEPARATORS = [',', ';', '\t', '|']
/** The separator and the header are looked for in this many characters. */
const HEAD_LENGTH = 64 * 1024
/** A title may have this many rows. */
const HEAD_ROWS = 50
/** Excel's way to name the separator, in the first line. */
const SEPARATOR_LINE = /^"?sep=([,;\t|])"?[,;\t|]*(?=\n)/i
const TOTAL_LABEL = /^(sub|grand )?totals?:?$/i

/** @throws {LineError} here or in the iteration, if the text is not such a table. */
export async function openTable(chunks: AsyncIterable<Buffer>, options: TableOptions): Promise<Table> {
  const texts = readText(chunks)
  let head = ''
  let isWhole = false
  while (!isWhole && head.length < HEAD_LENGTH) {
    const next = await texts.next()
    isWhole = next.done === true
    head += next.value ?? '\n'
  }
  const named = SEPARATOR_LINE.exec(head)?.[1]
  head = head.replace(SEPARATOR_LINE, '')
  const samples = (named === undefined ? SEPARATORS : [named]).map((separator) => ({
    separator,
    rows: new CsvParser(separator).push(head).slice(0, HEAD_ROWS),
  }))
  const layout =
    options.columns === null
      ? findHeader(samples, options)
      : findSeparator(samples, options.columns, options.withoutHeader)

  async function* rows(): AsyncGenerator<CsvRow[], void, void> {
    const parser = new CsvParser(layout.separator)
    yield fitRows(parser.push(head), layout)
    for await (const text of texts) yield fitRows(parser.push(text), layout)
    yield fitRows(parser.end(), layout)
  }
  return { columns: layout.columns, headerLine: layout.headerLine, rows: rows() }
}

/** Returns the position of a column, or -1. A name in the same case is preferred. */
export function findColumn(columns: readonly string[], name: string): number {
  const exact = columns.indexOf(name)
  return exact >= 0 ? exact : columns.findIndex((column) => fold(column) === fold(name))
}

const fold = (name: string): string => name.normalize().toLowerCase()

/** The first rows of a file, as they read with one separator. */
interface Sample {
  readonly separator: string
  readonly rows: readonly CsvRow[]
}

/** Takes the widest row that has the needed names, because a title may mention them, too. */
function findHeader(
  samples: readonly Sample[],
  { needed, withoutHeader = 'If the file has no header, give --columns' }: TableOptions,
): Layout {
  const rows = samples
    .flatMap(({ separator, rows }) => rows.map((row) => ({ ...row, separator, width: widthOf(row.cells) })))
    .filter(({ problem }) => problem === null)
    .sort((a, b) => b.width - a.width || a.line - b.line)
  const header = rows.find(({ cells }) => needed.every((name) => findColumn(cells, name) >= 0))
  if (header === undefined) {
    const [likely] = rows
    if (likely === undefined) throw new LineError(1, 'there is no header and no row')
    const missing = needed.filter((name) => findColumn(likely.cells, name) < 0)
    throw new LineError(
      likely.line,
      `there is no column ${listOf(missing)} among ${listOf(likely.cells)}. ${withoutHeader}`,
    )
  }
  const names = header.cells.slice(0, header.width).map((name, i) => name || `column${i + 1}`)
  // `SKU,PRICE` must give the same fields as `sku,price`. A name such as `unitPrice` was spelled on purpose.
  const isOtherCase = needed.some((name) => name === fold(name) && !names.includes(name))
  const columns = names.map((name) => (isOtherCase && !/\p{Ll}\p{Lu}/u.test(name) ? fold(name) : name))
  const repeated = columns.find((name, i) => columns.indexOf(name) < i)
  if (repeated !== undefined)
    throw new LineError(header.line, `two columns are named ${quoteForMessage(repeated)}`)
  return { separator: header.separator, columns, headerLine: header.line }
}

/** Takes the separator with which most rows have as many cells as there are columns. */
function findSeparator(samples: readonly Sample[], columns: readonly string[], advice?: string): Layout {
  const [best, second] = samples
    .map(({ separator, rows }) => ({ separator, rows: rows.filter(({ cells }) => fits(cells, columns)) }))
    .sort((a, b) => b.rows.length - a.rows.length)
  const [row] = best?.rows ?? []
  if (best === undefined || row === undefined)
    throw new LineError(
      1,
      `no row has the ${columns.length} cells ${advice === undefined ? 'that --columns names' : `that are needed. ${advice}`}`,
    )
  if (columns.length > 1 && second?.rows.length === best.rows.length) {
    const both = [best, second].map(({ separator }) => JSON.stringify(separator)).join(' or ')
    throw new LineError(row.line, `the separator may be ${both}. Name it in a first line such as sep=;`)
  }
  return { separator: best.separator, columns, headerLine: 0 }
}

/** Leaves out the title and the header, and marks the rows that do not fit the columns. */
function fitRows(rows: readonly CsvRow[], { columns, headerLine }: Layout): CsvRow[] {
  const names = columns.map(fold)
  // Files that were joined repeat their header.
  const isHeader = (cells: readonly string[]) =>
    names.length > 1 && names.every((name, i) => cells[i]?.toLowerCase() === name)
  const fitted: CsvRow[] = []
  for (const row of rows) {
    const { line, cells } = row
    if (line <= headerLine || isHeader(cells)) continue
    let { problem } = row
    if (problem === null && !fits(cells, columns))
      problem = `the row has ${formatCount(cells.length, 'cell')}, but the table has ${columns.length} columns`
    else if (problem === null && headerLine > 0 && isRowOfTotals(cells))
      problem =
        'this seems to be a row of totals. Delete it, or name the columns with --columns if it is data'
    if (cells.length > columns.length) cells.length = columns.length
    fitted.push(problem === null ? row : { line, cells, problem })
  }
  return fitted
}

/** Spreadsheets may add empty cells to the end of a row. */
const widthOf = (cells: readonly string[]): number => cells.findLastIndex((cell) => cell !== '') + 1

const fits = (cells: readonly string[], { length }: readonly string[]): boolean =>
  cells.length === length || (cells.length > length && widthOf(cells) <= length)

const isRowOfTotals = (cells: readonly string[]): boolean =>
  TOTAL_LABEL.test(cells[0] ?? '') && cells.slice(1).every((cell) => !/\p{L}/u.test(cell))

const listOf = (names: readonly string[]): string => names.slice(0, 20).map(quoteForMessage).join(', ')
