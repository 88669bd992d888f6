/** Reads the records of a file in any format of text that `import` takes. */

import { toByteString } from '../../client/arguments.ts'
import { parseWithoutLoss } from '../../client/lossless-json.ts'
import { isReservedKey } from '../../protocol/collections.ts'
import { escapeLine } from '../../protocol/escape-text.ts'
import { asKey } from '../../protocol/ids.ts'
import { KEY_BYTES_MAX, VALUE_BYTES_MAX } from '../../protocol/limits.ts'
import { readText } from '../files/csv-rows.ts'
import { parseEnvFile } from '../files/env-file.ts'
import { LineError, readNumberedLines } from '../files/numbered-lines.ts'
import { openTable } from '../files/table.ts'
import { UsageError } from '../options/parse-values.ts'
import { quoteForMessage } from '../output/bytes-as-text.ts'
import { DOCUMENT_BYTES_MAX, type FileFormat } from './file-format.ts'
import {
  checkStorable,
  decodeLine,
  type ImportExportRecord,
  InvalidRecordError,
  isOwnRecord,
  isPlainObject,
  jsonToText,
  parseImportRecord,
  parseJsonLine,
  RECORD_BYTES_MAX,
  recordFromJson,
  type TextRecord,
  withBuffers,
} from './record.ts'
import {
  createCellMapper,
  type KeyAndValue,
  mapObject,
  neededColumns,
  type RowMapping,
} from './row-mapping.ts'
import { SeenKeys } from './seen-keys.ts'

export interface RecordSource {
  /** Names the input in messages. */
  readonly name: string
  readonly format: FileFormat
  readonly mapping: RowMapping | null
  /** Is put before every key. */
  readonly prefix: string
  /** Earlier lines are neither checked nor stored. */
  readonly fromLine: number
  /** Is told the columns of a table. */
  readonly onHeader?: (columns: readonly string[], line: number) => void
}

/** A line's record. In a JSON array or object, `line` counts the items. Null stands for an earlier line. */
export interface NumberedRecord {
  readonly line: number
  readonly record: ImportExportRecord | TextRecord | InvalidRecordError | null
}

/** The keys of a table are kept in memory, to find duplicates. */
const ROWS_MAX = 10_000_000
const BATCH_ITEMS = 1024

/** Names a line for a message, such as `prices.csv:3`. */
export const placeOf = ({ name, format }: RecordSource, line: number): string =>
  format === 'json' ? `${name}, item ${line}` : `${name}:${line}`

/** Yields the records in batches. @throws if the rest of the file cannot be read. */
export async function* readRecords(
  chunks: AsyncIterable<Buffer>,
  source: RecordSource,
): AsyncGenerator<NumberedRecord[], void, void> {
  const { name, format, mapping } = source
  if (format !== 'table' && mapping?.columns)
    throw new UsageError(`--columns is for CSV, and ${name} is JSON`)
  const builder = new RecordBuilder(source)
  try {
    if (format === 'json-lines') yield* readJsonLines(chunks, mapping, builder)
    else if (format === 'table') yield* readTable(chunks, source, builder)
    else {
      const text = await readDocument(chunks)
      let batch: NumberedRecord[] = []
      for (const item of format === 'env' ? readEnv(text, builder) : readJson(text, source, builder))
        if (batch.push(item) === BATCH_ITEMS) {
          yield batch
          batch = []
        }
      yield batch
    }
  } catch (cause) {
    throw cause instanceof LineError ? new Error(`${name}:${cause.line}: ${cause.message}`, { cause }) : cause
  }
}

async function* readJsonLines(
  chunks: AsyncIterable<Buffer>,
  mapping: RowMapping | null,
  builder: RecordBuilder,
) {
  for await (const lines of readNumberedLines(chunks, RECORD_BYTES_MAX))
    yield lines
      .filter(({ bytes }) => bytes === null || !isBlank(bytes))
      .map(({ number, bytes }) =>
        builder.build(number, () => {
          if (bytes === null) throw new InvalidRecordError(`longer than ${RECORD_BYTES_MAX} bytes`)
          return mapping === null
            ? parseImportRecord(bytes)
            : mapObject(mapping, parseJsonLine(decodeLine(bytes)))
        }),
      )
}

const OPENING_BRACE = 0x7b
const isBlank = (line: Buffer): boolean => line[0] !== OPENING_BRACE && line.toString().trim() === ''

async function* readTable(
  chunks: AsyncIterable<Buffer>,
  { name, mapping, onHeader }: RecordSource,
  builder: RecordBuilder,
) {
  if (mapping === null) {
    await readText(chunks).next() // a file in another encoding looks like no format, so name that cause first
    throw new UsageError(`${name} is not JSON. If it is CSV, name the column of its keys with --key`)
  }
  const table = await openTable(chunks, { needed: neededColumns(mapping), columns: mapping.columns })
  if (table.headerLine > 0) onHeader?.(table.columns, table.headerLine)
  const mapCells = createCellMapper(mapping, table.columns)
  for await (const rows of table.rows)
    yield rows.map(({ line, cells, problem }) =>
      builder.build(line, () => (problem === null ? mapCells(cells) : refuse(problem))),
    )
}

async function readDocument(chunks: AsyncIterable<Buffer>): Promise<string> {
  let text = ''
  for await (const piece of readText(chunks)) {
    text += piece
    if (text.length > DOCUMENT_BYTES_MAX)
      throw new LineError(1, `it has more than ${DOCUMENT_BYTES_MAX} bytes. Give it as JSON lines or CSV`)
  }
  return text
}

function* readEnv(text: string, builder: RecordBuilder) {
  for (const variable of parseEnvFile(text))
    yield builder.build(variable.line, () =>
      'problem' in variable ? refuse(variable.problem) : [variable.name, variable.value],
    )
}

function* readJson(text: string, { name, mapping }: RecordSource, builder: RecordBuilder) {
  let json: unknown
  try {
    json = parseWithoutLoss(text)
  } catch (cause) {
    throw new Error(`${name} is not JSON: ${escapeLine((cause as Error).message)}`, { cause })
  }
  let line = 1
  if (mapping === null && isPlainObject(json) && !isOwnRecord(json))
    for (const [key, value] of Object.entries(json))
      yield builder.build(line++, () => [key, jsonToText(value)])
  else
    for (const item of Array.isArray(json) ? json : [json])
      yield builder.build(line++, () => (mapping === null ? recordFromJson(item) : mapObject(mapping, item)))
}

function refuse(problem: string): never {
  throw new InvalidRecordError(problem)
}

/** Does what all formats share: `--from-line`, `--prefix`, the store's limits, and the search for duplicates. */
class RecordBuilder {
  readonly #source: RecordSource
  readonly #prefixBytes: Buffer
  /** Only rows must be unique; in the other formats, the last line wins. */
  readonly #seen = new SeenKeys()

  constructor(source: RecordSource) {
    this.#source = source
    this.#prefixBytes = Buffer.from(source.prefix)
  }

  build(line: number, parse: () => ImportExportRecord | KeyAndValue): NumberedRecord {
    if (line < this.#source.fromLine) return { line, record: null }
    try {
      const parsed = parse()
      return { line, record: 'key' in parsed ? this.#fromRecord(parsed) : this.#fromText(line, parsed) }
    } catch (error) {
      if (error instanceof InvalidRecordError) return { line, record: error }
      throw error
    }
  }

  #fromRecord(parsed: ImportExportRecord): ImportExportRecord {
    const prefix = this.#prefixBytes
    const record = prefix.length === 0 ? parsed : { ...parsed, key: Buffer.concat([prefix, parsed.key]) }
    checkStorable(record)
    return record
  }

  #fromText(line: number, [key, value]: KeyAndValue): TextRecord {
    const { prefix, mapping, format } = this.#source
    if (key === '') refuse('the key is empty')
    const name = asKey(toByteString(prefix + key, 'a key'))
    const record = { name, value, expiresAt: null }
    // A character takes up to three bytes.
    if (name.length > KEY_BYTES_MAX || 3 * value.length > VALUE_BYTES_MAX || isReservedKey(name))
      checkStorable(withBuffers(record))
    if (mapping !== null) {
      const earlier = this.#seen.add(name, line)
      if (earlier !== null)
        refuse(
          `duplicate key ${quoteForMessage(key)}: ${format === 'json' ? 'item' : 'line'} ${earlier} has it, too`,
        )
      if (this.#seen.size > ROWS_MAX) throw new LineError(line, `a table may have ${ROWS_MAX} rows. Split it`)
    }
    return record
  }
}
