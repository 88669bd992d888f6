/** Reads the two formats of traces that are tables: CSV with a header, and Twitter's cache traces. */
import { fnv1a } from '../../../protocol/fnv1a.ts'
import { isWriteCommand } from '../../../server/redis/command.ts'
import { REDIS_COMMANDS_BY_NAME } from '../../../server/redis/registry.ts'
import { isSiteName, SITE_NAME_RULE } from '../../../workbench/compare/description/link-rules.ts'
import { CsvParser, type CsvRow, readText } from '../../files/csv-rows.ts'
import { LineError } from '../../files/numbered-lines.ts'
import { openTable } from '../../files/table.ts'
import { parseRecordedTime, TIME_RULE } from './recorded-time.ts'
import { accessesKeys, leaveOut, type TraceEntry } from './trace-entry.ts'

/** The position of each column, or -1 if the table lacks it. */
type Columns = Readonly<Record<keyof typeof COLUMN_NAMES, number>> & {
  /** The unit that the name of the time's column gives. */
  readonly timeUnit: string | undefined
}

/** The names that a column may have, in lower case and with only their letters. */
const COLUMN_NAMES = {
  time: /^(?:time|timestamp|ts|seconds?)(s|ms|us|ns)?$/,
  operation: /^(operation|op|command|cmd)$/,
  key: /^key$/,
  size: /^(size|valuesize|sizebytes|bytes)$/,
  client: /^(client|clientid)$/,
  site: /^(site|region)$/,
}
const FORMATS =
  'A trace is the output of redis-cli MONITOR, CSV with the columns time, operation and key, or a cache trace of Twitter'

/** Twitter's columns are second, key, key size, value size, client, operation and TTL. */
const TWITTER = {
  columns: { time: 0, key: 1, size: 3, client: 4, operation: 5, site: -1, timeUnit: 's' },
  columnCount: 7,
  row: /^\d+([,;\t|]).*\1\d+\1\d+\1[^,;\t|\n]+\1[a-z]+\1\d+\1*$/im,
}

/** Says for each operation whether it writes. Those after Redis's are memcached's, YCSB's and HTTP's. */
const WRITES_BY_OPERATION = new Map([
  ...[...REDIS_COMMANDS_BY_NAME.values()]
    .filter(accessesKeys)
    .map((one) => [one.name, isWriteCommand(one)] as const),
  ...['read', 'r', 'gets', 'head'].map((name) => [name, false] as const),
  ...[
    'write',
    'w',
    'add',
    'replace',
    'cas',
    'prepend',
    'delete',
    'insert',
    'update',
    'put',
    'post',
    'patch',
  ].map((name) => [name, true] as const),
])

/** Returns the separator if a text has a row of Twitter's traces with no header above it, and otherwise null. */
export function twitterSeparatorOf(start: string): string | null {
  const row = TWITTER.row.exec(start.replace(/[ "]/g, ''))
  return row === null || /key/i.test(row.input.slice(0, row.index)) ? null : (row[1] ?? null)
}

export async function* readTwitterTrace(
  chunks: AsyncIterable<Buffer>,
  separator: string,
): AsyncGenerator<TraceEntry[], void, void> {
  const parser = new CsvParser(separator)
  const toEntry = (row: CsvRow): TraceEntry => {
    const { cells, line } = row
    const extraCount = cells.findLastIndex((cell) => cell !== '') + 1 - TWITTER.columnCount
    if (extraCount < 0)
      return {
        type: 'unreadable',
        line,
        problem: `it lacks some of Twitter's ${TWITTER.columnCount} columns`,
      }
    // Some keys have commas, and no quotes.
    if (extraCount > 0) cells.splice(1, 0, cells.splice(1, 1 + extraCount).join(separator))
    return parseRow(row, TWITTER.columns)
  }
  for await (const text of readText(chunks)) yield parser.push(text).map(toEntry)
  yield parser.end().map(toEntry)
}

/** @throws {LineError} the file has no header with the time, the operation and the key. */
export async function* readTraceTable(
  chunks: AsyncIterable<Buffer>,
): AsyncGenerator<TraceEntry[], void, void> {
  const table = await openTable(chunks, { needed: ['key'], columns: null, withoutHeader: FORMATS })
  const names = table.columns.map((name) =>
    name
      .toLowerCase()
      .replace('µ', 'u')
      .replace(/[^a-z]/g, ''),
  )
  const find = (column: keyof typeof COLUMN_NAMES) =>
    names.findIndex((name) => COLUMN_NAMES[column].test(name))
  const missing = (['time', 'operation'] as const).find((column) => find(column) < 0)
  if (missing !== undefined)
    throw new LineError(table.headerLine, `there is no column "${missing}". ${FORMATS}`)
  const columns = {
    time: find('time'),
    timeUnit: COLUMN_NAMES.time.exec(names[find('time')] ?? '')?.[1],
    operation: find('operation'),
    key: find('key'),
    size: find('size'),
    client: find('client'),
    site: find('site'),
  }
  for await (const rows of table.rows) yield rows.map((row) => parseRow(row, columns))
}

function parseRow({ cells, line, problem }: CsvRow, columns: Columns): TraceEntry {
  const unreadable = (why: string): TraceEntry => ({ type: 'unreadable', line, problem: why })
  const cellAt = (index: number) => (index < 0 ? '' : (cells[index] ?? ''))
  if (problem !== null) return unreadable(problem)
  const time = parseRecordedTime(cellAt(columns.time), columns.timeUnit)
  if (time === null) return unreadable(`its time cannot be read: ${TIME_RULE}`)
  const operation = cellAt(columns.operation)
  const isWrite = WRITES_BY_OPERATION.get(operation.toLowerCase())
  const key = cellAt(columns.key)
  if (isWrite === undefined || key === '') return leaveOut(operation)
  const bytes = parseSize(cellAt(columns.size))
  if (bytes === null) return unreadable('its size is not a whole number of bytes')
  const site = columns.site < 0 ? null : cellAt(columns.site).normalize()
  if (site !== null && !isSiteName(site)) return unreadable(`its site is empty or invalid: ${SITE_NAME_RULE}`)
  const client = cellAt(columns.client)
  // Two sites may each have a client with the same name.
  const sender = client === '' ? null : fnv1a(site === null ? client : `${site}=${client}`)
  const { recordedMs, isWholeSecond } = time
  return {
    type: 'request',
    line,
    recordedMs,
    isWholeSecond,
    isWrite,
    key: fnv1a(key),
    sender,
    site,
    bytes,
  }
}

/** Returns 0 for an empty cell. A size has no fraction, so a dot or a comma before three digits groups them. */
function parseSize(text: string): number | null {
  if (/^\d*(\.0{1,2})?$|^\d(\.\d+)?e\+\d+$/i.test(text)) return Math.ceil(Number(text))
  return /^\d{1,3}([,.'\s]\d{3})+$/.test(text) ? Number(text.replace(/\D/g, '')) : null
}
