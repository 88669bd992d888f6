/** Turns the rows of a table, or plain JSON objects, into keys and values: `--key`, `--value` and `--columns`. */
import { KEY_BYTES_MAX } from '../../protocol/limits.ts'
import { findColumn } from '../files/table.ts'
import { UsageError } from '../options/parse-values.ts'
import { quoteForMessage } from '../output/bytes-as-text.ts'
import { InvalidRecordError, isPlainObject, jsonToText } from './record.ts'

interface KeyColumn {
  readonly name: string
  /** The number of digits to which the cell is padded with zeros, or null. */
  readonly width: number | null
}

export interface RowMapping {
  readonly key: readonly KeyColumn[]
  /** The only column to store, or null for the whole row as JSON. */
  readonly value: string | null
  /** The columns of a table without a header. */
  readonly columns: readonly string[] | null
}

/** The key without the prefix, and the value. */
export type KeyAndValue = readonly [key: string, value: string]

/** Returns null without `--key`. @throws {UsageError} if the options do not fit together. */
export function parseRowMapping(args: {
  readonly key: readonly string[] | undefined
  readonly value: string | undefined
  readonly columns: string | undefined
}): RowMapping | null {
  if (args.key === undefined) {
    if (args.value === undefined && args.columns === undefined) return null
    throw new UsageError('--value and --columns need --key, which names the column of the keys')
  }
  const key = splitNames('--key', args.key.join(',')).map(parseKeyColumn)
  const columns = args.columns === undefined ? null : splitNames('--columns', args.columns)
  const mapping = { key, value: args.value ?? null, columns }
  const missing = columns && neededColumns(mapping).find((name) => findColumn(columns, name) < 0)
  if (typeof missing === 'string') throw new UsageError(`--columns does not name ${quoteForMessage(missing)}`)
  return mapping
}

function splitNames(option: string, list: string): string[] {
  const names = list.split(',').map((name) => name.trim())
  if (!names.includes('') && new Set(names).size === names.length) return names
  throw new UsageError(`${option} ${JSON.stringify(list)}: give different names, separated by commas`)
}

function parseKeyColumn(text: string): KeyColumn {
  const [, name, digits] = /^(.+):(\d+)$/.exec(text) ?? []
  if (name === undefined) return { name: text, width: null }
  const width = Number(digits)
  if (width >= 1 && width <= KEY_BYTES_MAX) return { name, width }
  throw new UsageError(`--key ${text}: use a number of digits from 1 to ${KEY_BYTES_MAX}`)
}

export const neededColumns = ({ key, value }: RowMapping): string[] => [
  ...key.map(({ name }) => name),
  ...(value === null ? [] : [value]),
]

/** Returns the function that maps the cells of a row. It throws `InvalidRecordError`. */
export function createCellMapper(
  { key, value }: RowMapping,
  columns: readonly string[],
): (cells: readonly string[]) => KeyAndValue {
  const keyCells = key.map((column) => ({ column, index: findColumn(columns, column.name) }))
  const valueIndex = value === null ? null : findColumn(columns, value)
  // Text is joined, because an object would reorder a column named `2030`, and lose one named `__proto__`.
  const parts = [...columns.flatMap((name, i) => [`${i === 0 ? '{' : ','}${JSON.stringify(name)}:`, '']), '}']
  const toJson = (cells: readonly string[]) => {
    for (let i = 0; i < columns.length; i++) parts[2 * i + 1] = JSON.stringify(cells[i])
    return parts.join('')
  }
  return (cells) => [
    keyCells.map(({ column, index }) => toKeyPart(column, cells[index] ?? '')).join(':'),
    valueIndex === null ? toJson(cells) : (cells[valueIndex] ?? ''),
  ]
}

/** @throws {InvalidRecordError} if the row is not an object with the needed fields. */
export function mapObject({ key, value }: RowMapping, row: unknown): KeyAndValue {
  if (!isPlainObject(row)) throw new InvalidRecordError('not a JSON object')
  const fieldOf = (name: string): unknown => {
    if (Object.hasOwn(row, name)) return row[name]
    const names = Object.keys(row)
    const other = names[findColumn(names, name)]
    if (other !== undefined) return row[other]
    const present = names.slice(0, 20).map(quoteForMessage).join(', ')
    throw new InvalidRecordError(`there is no field ${quoteForMessage(name)} among ${present || 'none'}`)
  }
  const parts = key.map((column) => {
    const field = fieldOf(column.name) ?? ''
    if (isPlainObject(field) || Array.isArray(field))
      throw new InvalidRecordError(`the key's field ${quoteForMessage(column.name)} must be text or a number`)
    return toKeyPart(column, jsonToText(field))
  })
  return [parts.join(':'), jsonToText(value === null ? row : fieldOf(value))]
}

function toKeyPart({ name, width }: KeyColumn, cell: string): string {
  if (cell === '') throw new InvalidRecordError(`the key is empty: ${quoteForMessage(name)} has no value`)
  if (width === null) return cell
  if (cell.length <= width && /^\d+$/.test(cell)) return cell.padStart(width, '0')
  throw new InvalidRecordError(
    `${quoteForMessage(name)} is ${quoteForMessage(cell)}, but only a whole number of up to ${width} digits can be padded`,
  )
}
