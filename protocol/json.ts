/**
 * Reads JSON from disks, znodes and peers with a schema of the library valibot. A schema drops the fields
 * that it does not know, so a newer version may add some.
 *
 * The message of a schema says what was expected, as a noun: "a whole number". `describeMismatch` makes a
 * sentence of it.
 */

import * as v from 'valibot'
import type { ChainId, Epoch, Incarnation, Seq, ServerId } from './ids.ts'
import { asChainId, asEpoch, asIncarnation, asSeq, asServerId, isValidNodeId } from './ids.ts'
import { SLOT_COUNT } from './slots.ts'

/** A schema that accepts any input, and gives a value of this type. */
export type Schema<Value> = v.GenericSchema<unknown, Value>

/** The type that a schema describes, read-only at every depth. */
export type SchemaOutput<Of extends v.GenericSchema> = DeepReadonly<v.InferOutput<Of>>
type DeepReadonly<Value> = Value extends string | number | boolean | null | undefined
  ? Value
  : { readonly [Name in keyof Value]: DeepReadonly<Value[Name]> }

/** The first mismatch that was found between a JSON value and its schema. */
export interface SchemaMismatch {
  /** The path of the field, such as `members.0.server`. It is empty for the whole value. */
  readonly where: string
  /** The problem, such as `is missing` or `"7" is not a number`. */
  readonly what: string
}

/** @returns null if the text is not JSON, or does not fit the schema. */
export function parseJsonWithSchema<Value>(schema: Schema<Value>, text: string): Value | null {
  let data: unknown
  try {
    data = JSON.parse(text)
  } catch {
    return null
  }
  const result = v.safeParse(schema, data, PARSE_OPTIONS)
  return result.success ? result.output : null
}

/** @throws the error that `createError` creates from a description such as `epoch: "7" is not a number`. */
export function parseJsonOrThrow<Value>(
  schema: Schema<Value>,
  text: string,
  createError: (problem: string) => Error,
): Value {
  let data: unknown
  try {
    data = JSON.parse(text)
  } catch {
    throw createError('it is not JSON')
  }
  return parseWithSchemaOrThrow(schema, data, ({ where, what }) =>
    createError(where === '' ? what : `${where}: ${what}`),
  )
}

/** @throws the error that `createError` makes, if the data does not fit the schema. */
export function parseWithSchemaOrThrow<Value>(
  schema: Schema<Value>,
  data: unknown,
  createError: (mismatch: SchemaMismatch) => Error,
): Value {
  const result = v.safeParse(schema, data, PARSE_OPTIONS)
  if (result.success) return result.output
  throw createError(describeMismatch(result.issues[0]))
}

const PARSE_OPTIONS = { abortEarly: true, message: describeExpectedValue }
const QUOTED_INPUT_LENGTH_MAX = 60
const EXPECTATIONS: Readonly<Record<string, string>> = {
  string: 'a string',
  number: 'a number',
  boolean: 'true or false',
  array: 'a list',
  object: 'an object',
}

/** Describes the expected value, for a schema that has no message of its own. */
function describeExpectedValue({ type, expected }: v.GenericIssue): string {
  if (expected === 'Object') return 'an object'
  if (type === 'picklist' || type === 'variant')
    return `one of ${expected?.replace(/["()]/g, '').replaceAll(' | ', ', ')}`
  return EXPECTATIONS[type] ?? expected ?? 'allowed here'
}

function describeMismatch(issue: v.GenericIssue): SchemaMismatch {
  const where = v.getDotPath(issue) ?? ''
  return {
    where,
    what: issue.input === undefined ? 'is missing' : `${formatInput(issue)} is not ${issue.message}`,
  }
}

function formatInput({ input, received }: v.GenericIssue): string {
  try {
    const text = JSON.stringify(input)
    return text.length > QUOTED_INPUT_LENGTH_MAX ? `${text.slice(0, QUOTED_INPUT_LENGTH_MAX - 3)}...` : text
  } catch {
    return received // the value is nested too deeply to be printed
  }
}

// Schemas that many formats share.

export const countSchema = v.message(
  v.pipe(v.number(), v.safeInteger(), v.minValue(0)),
  'a whole number from 0 on',
)
export const positiveCountSchema = v.pipe(countSchema, v.minValue(1, 'a whole number from 1 on'))
export const portSchema = v.pipe(countSchema, v.maxValue(0xffff, 'a port'))
export const epochSchema: Schema<Epoch> = v.pipe(countSchema, v.transform(asEpoch))
export const seqSchema: Schema<Seq> = v.pipe(countSchema, v.transform(asSeq))
export const incarnationSchema: Schema<Incarnation> = v.pipe(countSchema, v.transform(asIncarnation))

/** Accepts only plain names, because they are used as names of directories and peers. */
const plainNameSchema = v.pipe(v.string(), v.check(isValidNodeId, 'a name of letters, digits, - and _'))
export const serverIdSchema: Schema<ServerId> = v.pipe(plainNameSchema, v.transform(asServerId))
export const chainIdSchema: Schema<ChainId> = v.pipe(plainNameSchema, v.transform(asChainId))

const slotSchema = v.pipe(countSchema, v.ltValue(SLOT_COUNT, 'a slot'))
export const slotRangesSchema = v.array(
  v.pipe(
    v.strictTuple([slotSchema, slotSchema], 'a range of slots'),
    v.check(([first, last]) => first <= last, 'a range of slots'),
  ),
)

/** valibot's `object` also accepts a list; this schema does not. */
export const nonArrayObjectSchema = v.custom<object>(
  (data) => typeof data === 'object' && data !== null && !Array.isArray(data),
  'an object',
)

/**
 * An object whose keys are names. valibot's `record` would drop the key `constructor`, and that is a legal
 * name for a server.
 */
export const recordSchema = <Value>(schema: Schema<Value>): Schema<Record<string, Value>> =>
  v.pipe(
    nonArrayObjectSchema,
    v.transform((data) => new Map(Object.entries(data))),
    v.map(v.string(), schema),
    v.transform((entries) => Object.fromEntries(entries)),
  )

// The following schemas skip invalid fields instead of failing. An operator may have edited a znode by hand,
// and one bad field must not make the whole znode unreadable.

/** An optional field of a `lenientObjectSchema`. A value that does not fit the schema counts as absent. */
export const optionalIfValid = <Value>(schema: Schema<Value>) =>
  v.exactOptional(v.fallback(schema, () => undefined as Value))

/**
 * The schema of an object with optional fields (`optionalIfValid`) that are dropped if their value is
 * invalid.
 */
export const lenientObjectSchema = <Entries extends v.ObjectEntries>(
  entries: Entries,
): Schema<v.InferOutput<v.ObjectSchema<Entries, undefined>>> =>
  v.pipe(v.object(entries), v.transform(withoutUndefined))

/**
 * The schema of an object that maps names, such as server ids, to values. Values that do not fit `schema` are
 * left out.
 */
export const lenientRecordSchema = <Value>(schema: Schema<Value>): Schema<Record<string, Value>> =>
  v.pipe(recordSchema(optionalIfValid(schema)), v.transform(withoutUndefined))

/** A list without the items that do not fit the schema. */
export const lenientArraySchema = <Value>(schema: Schema<Value>): Schema<Value[]> =>
  v.pipe(
    v.array(optionalIfValid(schema)),
    v.filterItems((item) => item !== undefined),
  )

function withoutUndefined<Fields extends object>(fields: Fields): Fields {
  return Object.fromEntries(Object.entries(fields).filter(([, value]) => value !== undefined)) as Fields
}

/** Whether two JSON values are equal. Parts that they share cost nothing, unlike with `JSON.stringify`. */
export function isSameJson(a: unknown, b: unknown): boolean {
  if (a === b) return true
  if (typeof a !== 'object' || typeof b !== 'object' || a === null || b === null) return false
  if (Array.isArray(a))
    return Array.isArray(b) && a.length === b.length && a.every((item, i) => isSameJson(item, b[i]))
  const names = Object.keys(a)
  return (
    !Array.isArray(b) &&
    names.length === Object.keys(b).length &&
    names.every((name) => isSameJson(Reflect.get(a, name), Reflect.get(b, name)))
  )
}
