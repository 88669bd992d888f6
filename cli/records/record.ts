/**
 * One record of `import` and `export`: `{"key": "a", "value": "b"}`. A value that is not a string is stored
 * as JSON. Bytes that are not UTF-8 are in `keyBase64` and `valueBase64`.
 * `expiresAt` is an ISO 8601 time with a time zone.
 *
 * A hash is `{"key": "a", "type": "hash", "fields": {"name": "value"}}`, and `MEMBER_FIELDS` shows the other
 * types. A large collection has several records: those with `"more": true` add members to it.
 */

import { isUtf8 } from 'node:buffer'
import { parseWithoutLoss } from '../../client/lossless-json.ts'
import {
  COLLECTION_TYPES,
  type CollectionType,
  isCollectionRoot,
  isReservedKey,
} from '../../protocol/collections.ts'
import { asKey, type Key } from '../../protocol/ids.ts'
import { KEY_BYTES_MAX, VALUE_BYTES_MAX } from '../../protocol/limits.ts'
import { decodeUserText } from '../../protocol/user-text.ts'
import { bytesToJsonField, fromBase64 } from '../../runtime/json-records.ts'
import { parseInstantMs } from '../options/parse-instant.ts'

/** The fields that every record has. */
interface KeyRecord {
  readonly key: Buffer
  /** When the key expires, or null for never. A number means milliseconds since 1970. */
  readonly expiresAt: Date | number | null
}

interface ValueRecord extends KeyRecord {
  readonly value: Buffer
}

/**
 * The name and the value of one member of a collection. A member of a set has an empty value, and the value
 * in a sorted set is the score. The name of a list's item is not used.
 */
type Member = readonly [name: Buffer, value: Buffer]

/** Some or all members of a collection. A large collection is split into several records. */
export interface CollectionRecord extends KeyRecord {
  readonly type: CollectionType
  readonly members: readonly Member[]
  /** Whether the members are added to the existing collection. Otherwise they replace the key's value. */
  readonly more: boolean
}

export type ImportExportRecord = ValueRecord | CollectionRecord

/** A row of a table or a document. While a file is checked, strings cost far less time and memory than buffers. */
export interface TextRecord {
  /** The key, with one character for each byte. */
  readonly name: Key
  readonly value: string
  readonly expiresAt: null
}

export const withBuffers = (record: ImportExportRecord | TextRecord): ImportExportRecord =>
  'name' in record
    ? { key: Buffer.from(record.name, 'latin1'), value: Buffer.from(record.value), expiresAt: null }
    : record

/**
 * Longest record: the largest value, key and field name, with each byte escaped as `\u00xx`, plus room for
 * the JSON syntax.
 */
export const RECORD_BYTES_MAX = 6 * (2 * KEY_BYTES_MAX + VALUE_BYTES_MAX) + 1024

type Encoding = 'utf8' | 'base64'

/**
 * The JSON field that holds the members of each type. If the field's name ends in `Base64`, all members are
 * in base64.
 */
const MEMBER_FIELDS = {
  hash: { name: 'fields', example: '{"name": "value"}' },
  zset: { name: 'scores', example: '{"member": "1.5"}' },
  set: { name: 'members', example: '["member"]' },
  list: { name: 'values', example: '["value"]' },
} as const satisfies Record<CollectionType, { readonly name: string; readonly example: string }>

/** The last line of a failed export. `import` refuses it, so that `export | import` fails as a whole. */
export const INCOMPLETE_EXPORT_LINE = '{"error":"this export is incomplete"}'

/** The input is not a record. The message says what is wrong with it. */
export class InvalidRecordError extends Error {}
/** The input is the last line of a failed export. */
export class IncompleteExportError extends InvalidRecordError {}

/** @throws {InvalidRecordError} if the bytes are not a valid record. */
export function parseImportRecord(bytes: Buffer): ImportExportRecord {
  const line = decodeLine(bytes)
  if (line === INCOMPLETE_EXPORT_LINE)
    throw new IncompleteExportError('the export that wrote this input has failed, so keys are missing')
  return recordFromJson(parseJsonLine(line))
}

export function decodeLine(bytes: Buffer): string {
  try {
    return decodeUserText(bytes)
  } catch (error) {
    throw new InvalidRecordError(`${(error as Error).message}, with other bytes as keyBase64 and valueBase64`)
  }
}

export function parseJsonLine(line: string): unknown {
  try {
    return parseWithoutLoss(line)
  } catch (error) {
    throw new InvalidRecordError(`not JSON: ${(error as Error).message}`)
  }
}

/** Whether parsed JSON is an object. A number that `parseWithoutLoss` has kept has no prototype. */
export const isPlainObject = (json: unknown): json is Record<string, unknown> =>
  json instanceof Object && !Array.isArray(json)

/** Whether an object is meant as a record, and not as a list of keys with their values. */
export const isOwnRecord = (json: Record<string, unknown>): boolean =>
  ('key' in json || 'keyBase64' in json) && RECORD_MARKS.some((name) => name in json)
const RECORD_MARKS = ['value', 'valueBase64', 'type']

/** Returns what is stored for a JSON value: a string as it is, and anything else as JSON. */
export const jsonToText = (json: unknown): string => (typeof json === 'string' ? json : JSON.stringify(json))

/** @throws {InvalidRecordError} if the store would refuse a record, so that the check of a file finds it. */
export function checkStorable(record: ImportExportRecord): void {
  const { key } = record
  checkLength('key', key, KEY_BYTES_MAX)
  if (key[0] === 0 && isReservedKey(asKey(key.toString('latin1'))))
    throw new InvalidRecordError('the key is reserved for the store itself')
  if (!('value' in record)) return
  checkLength('value', record.value, VALUE_BYTES_MAX)
  if (isCollectionRoot(record.value))
    throw new InvalidRecordError('the value begins with bytes that are reserved for collections')
}

function checkLength(name: string, { length }: Buffer, bytesMax: number): void {
  if (length > bytesMax)
    throw new InvalidRecordError(`the ${name} has ${length} bytes; the limit is ${bytesMax}`)
}

/** @throws {InvalidRecordError} if parsed JSON is not a valid record. */
export function recordFromJson(data: unknown): ImportExportRecord {
  if (!isPlainObject(data))
    throw new InvalidRecordError('not a JSON object such as {"key": "a", "value": "b"}')
  const unknownField = Object.keys(data).find((name) => !FIELD_NAMES.has(name))
  if (unknownField !== undefined)
    throw new InvalidRecordError(
      `unknown field "${unknownField}"; the fields are ${[...FIELD_NAMES].join(', ')}. For plain objects, give --key`,
    )
  const key = parseBytes(data, 'key', KEY_BYTES_MAX)
  if (key.length === 0) throw new InvalidRecordError('the key is empty')
  const expiresAt = parseExpiry(data['expiresAt'])
  if (data['type'] !== undefined) return parseCollection(data, { key, expiresAt })
  const misplaced = Object.keys(data).find((name) => name === 'more' || MEMBER_FIELD_NAMES.includes(name))
  if (misplaced !== undefined) throw new InvalidRecordError(`"${misplaced}" needs a "type"`)
  const value = parseBytes(data, 'value', VALUE_BYTES_MAX)
  return { key, value, expiresAt }
}

function parseCollection(data: Record<string, unknown>, keyRecord: KeyRecord): CollectionRecord {
  const type = COLLECTION_TYPES.find((each) => each === data['type'])
  if (type === undefined)
    throw new InvalidRecordError(
      `"type" must be one of ${COLLECTION_TYPES.join(', ')}, or left out for a plain value`,
    )
  const { more = false } = data
  if (typeof more !== 'boolean') throw new InvalidRecordError('"more" must be true or false')
  const { name, example } = MEMBER_FIELDS[type]
  const base64 = data[`${name}Base64`]
  const members = parseMembers(type, base64 ?? data[name], base64 === undefined ? 'utf8' : 'base64')
  if (members === null || members.length === 0)
    throw new InvalidRecordError(`a ${type} needs "${name}", such as ${example}`)
  const used = base64 === undefined ? name : `${name}Base64`
  const other = ['value', 'valueBase64', ...MEMBER_FIELD_NAMES].find((each) => each !== used && each in data)
  if (other !== undefined) throw new InvalidRecordError(`has both "${used}" and "${other}"`)
  return { ...keyRecord, type, members, more }
}

/** Parses the members of a collection. Returns null if they do not have the form of this type. */
function parseMembers(type: CollectionType, given: unknown, encoding: Encoding): Member[] | null {
  if (typeof given !== 'object' || given === null) return null
  const expectsArray = hasMembersInArray(type)
  if (Array.isArray(given) !== expectsArray) return null
  const members: Member[] = []
  for (const [name, text] of Object.entries(given)) {
    const value = typeof text === 'string' ? decodeText(text, encoding) : null
    const nameBytes = expectsArray ? NO_BYTES : decodeText(name, encoding)
    if (value === null || nameBytes === null) return null
    members.push(type === 'set' ? [value, NO_BYTES] : [nameBytes, value])
  }
  return members
}

/** Whether the members of this type are written as a JSON array. Those of other types are a JSON object. */
const hasMembersInArray = (type: CollectionType): boolean => type === 'set' || type === 'list'

const NO_BYTES = Buffer.alloc(0)
const decodeText = (text: string, encoding: Encoding): Buffer | null =>
  encoding === 'utf8' ? Buffer.from(text, 'utf8') : fromBase64(text)

const MEMBER_FIELD_NAMES = Object.values(MEMBER_FIELDS).flatMap(({ name }) => [name, `${name}Base64`])

/**
 * The field names that a record may have. They include the extra fields that `get --json` and `scan --json`
 * print, so that their output can be imported.
 */
const FIELD_NAMES = new Set([
  'key',
  'keyBase64',
  'value',
  'valueBase64',
  'expiresAt',
  'version',
  'committed',
  'type',
  'more',
  ...MEMBER_FIELD_NAMES,
])

/** Reads the key or the value, from the field `name` or from its base64 form. Exactly one must be given. */
function parseBytes(data: Record<string, unknown>, name: 'key' | 'value', bytesMax: number): Buffer {
  const text = data[name]
  const base64 = data[`${name}Base64`]
  if (text !== undefined && base64 !== undefined)
    throw new InvalidRecordError(`has both "${name}" and "${name}Base64"`)
  if (text === undefined && base64 === undefined)
    throw new InvalidRecordError(`has neither "${name}" nor "${name}Base64"`)
  // A value may be any JSON but null, which could also mean that the key is absent.
  const given = text === undefined ? base64 : name === 'value' && text !== null ? jsonToText(text) : text
  if (typeof given !== 'string') {
    throw new InvalidRecordError(
      `"${text === undefined ? `${name}Base64` : name}" must be a string, not ${describeJsonType(given)}`,
    )
  }
  const bytes = text === undefined ? fromBase64(given) : Buffer.from(given, 'utf8')
  if (bytes === null) throw new InvalidRecordError(`"${name}Base64" is not base64`)
  checkLength(name, bytes, bytesMax)
  return bytes
}

function describeJsonType(value: unknown): string {
  if (value === null) return 'null'
  if (Array.isArray(value)) return 'an array'
  return typeof value === 'object' ? 'an object' : `a ${typeof value}`
}

function parseExpiry(given: unknown): Date | null {
  if (given === undefined || given === null) return null
  const wallMs = typeof given === 'string' ? parseInstantMs(given) : null
  if (wallMs !== null && wallMs > 0) return new Date(wallMs)
  throw new InvalidRecordError(
    '"expiresAt" must be a time since 1970 in ISO 8601 with a time zone, such as "2030-01-31T12:00:00Z"',
  )
}

/** Returns a record as one line of JSON, without a line break. */
export function recordToJsonLine(record: ImportExportRecord): string {
  const { key, expiresAt } = record
  return JSON.stringify({
    ...bytesToJsonField('key', key),
    ...('value' in record ? bytesToJsonField('value', record.value) : membersToJsonFields(record)),
    ...(expiresAt === null ? {} : { expiresAt: new Date(expiresAt).toISOString() }),
  })
}

function membersToJsonFields({ type, members, more }: CollectionRecord): Record<string, unknown> {
  const isText = members.every((member) => member.every(isUtf8))
  const texts = members.map((member) => member.map((bytes) => bytes.toString(isText ? 'utf8' : 'base64')))
  const json = hasMembersInArray(type)
    ? texts.map(([name, value]) => (type === 'set' ? name : value))
    : Object.fromEntries(texts)
  return { type, [`${MEMBER_FIELDS[type].name}${isText ? '' : 'Base64'}`]: json, ...(more ? { more } : {}) }
}
