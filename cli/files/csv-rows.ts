/** Splits CSV into rows of cells, as a stream. `table.ts` finds the separator and the header. */
import Papa from 'papaparse'
import { VALUE_BYTES_MAX } from '../../protocol/limits.ts'
import { createUserTextDecoder, NotUtf8Error } from '../../protocol/user-text.ts'
import { LineError } from './numbered-lines.ts'

export interface CsvRow {
  /** The line in which the row begins, counted from 1. */
  readonly line: number
  /** The cells, without the spaces that are outside their quotes. */
  readonly cells: string[]
  /** The reason why the row is invalid, or null. */
  readonly problem: string | null
}

/** Yields the text of a stream, with LF for every kind of line end. @throws {LineError} if it is not UTF-8. */
export async function* readText(chunks: AsyncIterable<Buffer>): AsyncGenerator<string, void, void> {
  const decode = createUserTextDecoder()
  let line = 1
  let endsWithReturn = false
  let current: Buffer | null = null
  try {
    for await (current of chunks) {
      const decoded = decode(current, { stream: true })
      if (decoded === '') continue
      const text = decoded.slice(endsWithReturn && decoded.startsWith('\n') ? 1 : 0).replace(/\r\n?/g, '\n')
      endsWithReturn = decoded.endsWith('\r')
      line += countLineFeeds(text)
      yield text
    }
    current = null
    decode()
  } catch (error) {
    if (!(error instanceof NotUtf8Error)) throw error
    // A later chunk may begin inside a valid character.
    const lenient = (current?.toString() ?? '').replace(/^\uFFFD{1,3}/, line === 1 ? '$&' : '')
    throw new LineError(line + countLineFeeds(/^[^\uFFFD\0]*/.exec(lenient)?.[0] ?? ''), error.message)
  }
}

/** Parses CSV piece by piece. It leaves out the rows whose cells are all empty. */
export class CsvParser {
  readonly #separator: string
  /** Matches a cell in quotes, or the spaces in front of one. */
  readonly #spacesBeforeQuote: RegExp
  /** The beginning of a row whose end has not come yet. */
  #rest = ''
  #line = 1

  constructor(separator: string) {
    this.#separator = separator
    this.#spacesBeforeQuote = new RegExp(`(?<=^|[${separator}]) *("(?:[^"]|"")*")`, 'g')
  }

  /** Returns the rows that end in this piece of `readText`. @throws {LineError} if a row is too long. */
  push(text: string): CsvRow[] {
    const input = this.#rest + text
    const rows = input.includes('"') ? this.#parseWithQuotes(input) : this.#parsePlain(input)
    if (this.#rest.length > VALUE_BYTES_MAX)
      throw new LineError(
        this.#line,
        `the row is longer than ${VALUE_BYTES_MAX} bytes, or a quote is not closed`,
      )
    return rows
  }

  /** Returns the last row, if no line end follows it. @throws {LineError} if a quote is still open. */
  end(): CsvRow[] {
    const rows = this.push('\n')
    if (this.#rest !== '') throw new LineError(this.#line, QUOTE_PROBLEM)
    return rows
  }

  /** Without quotes, each line is a row. The parser then need not report each row's end, which is slow. */
  #parsePlain(input: string): CsvRow[] {
    const parser = new Papa.Parser({ delimiter: this.#separator, newline: '\n' })
    const { data }: Papa.ParseResult<string[]> = parser.parse(input, 0, true)
    const mayHaveSpaces = /[^\S\n]/.test(input)
    const rows: CsvRow[] = []
    for (const cells of data)
      this.#addRow(rows, this.#line++, mayHaveSpaces ? this.#trim(cells, null) : cells)
    this.#rest = input.slice(input.lastIndexOf('\n') + 1)
    return rows
  }

  #parseWithQuotes(input: string): CsvRow[] {
    const rows: CsvRow[] = []
    let from = 0
    const step = ({ data: [cells = []], errors, meta }: Papa.ParseStepResult<string[][]>) => {
      const source = input.slice(from, meta.cursor)
      const line = this.#line
      const hasQuotes = source.includes('"')
      from = meta.cursor
      this.#line += hasQuotes ? countLineFeeds(source) : 1
      if (errors.length > 0) return void rows.push({ line, cells, problem: QUOTE_PROBLEM })
      this.#addRow(
        rows,
        line,
        cells.some(hasOuterSpace) ? this.#trim(cells, hasQuotes ? source : null) : cells,
      )
    }
    new Papa.Parser({ delimiter: this.#separator, newline: '\n', step }).parse(input, 0, true)
    this.#rest = input.slice(from)
    return rows
  }

  #addRow(rows: CsvRow[], line: number, cells: string[]): void {
    if (cells.some((cell) => cell !== '')) rows.push({ line, cells, problem: null })
  }

  /** @param source - the text of the row if it has quotes. The parser takes `a, "b"` for cells without quotes. */
  #trim(cells: readonly string[], source: string | null): string[] {
    if (source === null) return cells.map((cell) => cell.trim())
    const quoted = new Set<string>()
    const tight = source.replace(this.#spacesBeforeQuote, (_, cell: string) => {
      quoted.add(cell.slice(1, -1).replaceAll('""', '"'))
      return cell
    })
    const [parsed = []] = Papa.parse<string[]>(tight, { delimiter: this.#separator, newline: '\n' }).data
    return parsed.map((cell) => (quoted.has(cell) ? cell : cell.trim()))
  }
}

const QUOTE_PROBLEM = 'a quote is not closed, or text follows it. Write a quote inside quotes as ""'

const hasOuterSpace = (cell: string): boolean => cell.trim().length < cell.length

export function countLineFeeds(text: string): number {
  let count = 0
  for (let at = text.indexOf('\n'); at >= 0; at = text.indexOf('\n', at + 1)) count++
  return count
}
