/** Schemas for the files that people write by hand or with their own tools: fault plans and histories. */
import * as v from 'valibot'
import {
  nonArrayObjectSchema,
  parseWithSchemaOrThrow,
  type Schema,
  type SchemaMismatch,
} from '../../protocol/json.ts'

/** A value that does not fit its schema. */
export class FieldValidationError extends RangeError {
  /** The path of the value, such as `actions.0.atMs`. Empty for the top level. */
  readonly where: string
  /** What is wrong with the value, such as `1 is not a string`. */
  readonly what: string

  constructor(where: string, what: string) {
    super(where === '' ? what : `${where}: ${what}`)
    this.where = where
    this.what = what
  }
}

/**
 * Validates an object against a schema that has no conversions.
 *
 * @param path - the path of the value, for the error.
 * @returns the value itself, including fields that the schema does not know.
 * @throws {FieldValidationError} for example `input.key: 1 is not a string`.
 */
export function validateFields<Value>(schema: Schema<Value>, value: unknown, path = ''): Value {
  const toError = ({ where, what }: SchemaMismatch) =>
    new FieldValidationError([path, where].filter(Boolean).join('.'), what)
  parseWithSchemaOrThrow(nonArrayObjectSchema, value, toError)
  parseWithSchemaOrThrow(schema, value, toError)
  // The cast is safe, because the schema has accepted the value and converts nothing.
  return value as Value
}

export const stringSchema = v.string()
export const booleanSchema = v.boolean()
export const finiteNumberSchema = v.pipe(v.number(), v.finite('a number'))
export const stringOrNumberSchema = v.message(
  v.union([stringSchema, finiteNumberSchema]),
  'a string or a number',
)
export const wholeNumberSchema = v.message(v.pipe(v.number(), v.safeInteger()), 'a whole number')
export const nonNegativeSchema = v.message(
  v.pipe(v.number(), v.finite(), v.minValue(0)),
  'a number of at least 0',
)
export const positiveNumberSchema = v.message(
  v.pipe(v.number(), v.finite(), v.gtValue(0)),
  'a number above 0',
)
export const fractionSchema = v.message(
  v.pipe(v.number(), v.minValue(0), v.maxValue(1)),
  'a number from 0 to 1',
)
const RANGE_DESCRIPTION = 'two numbers, the smaller one first'
export const numberRangeSchema = v.pipe(
  v.strictTuple([nonNegativeSchema, nonNegativeSchema], RANGE_DESCRIPTION),
  v.check(([from, to]) => from <= to, RANGE_DESCRIPTION),
)
