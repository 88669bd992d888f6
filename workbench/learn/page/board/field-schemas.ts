/**
 * The valibot schemas of fields in links, scenarios and forms. A message is written for the visitor, and
 * follows the name of its field: "servers must be a whole number from 1 to 7".
 */
import * as v from 'valibot'

/** The name of an unknown field comes from the input, so a message repeats only its beginning. */
const FIELD_NAME_LENGTH_MAX = 40

export const numberInRangeSchema = (from: number, to: number) =>
  v.message(v.pipe(v.number(), v.minValue(from), v.maxValue(to)), `must be a number from ${from} to ${to}`)

export const integerInRangeSchema = (from: number, to: number) =>
  v.message(
    v.pipe(v.number(), v.integer(), v.minValue(from), v.maxValue(to)),
    `must be a whole number from ${from} to ${to}`,
  )

export const stringMatchingSchema = (pattern: RegExp, message: string) =>
  v.pipe(v.string(message), v.regex(pattern, message))

/** @returns a sentence about the first field that does not fit the schema, or null if the input fits. */
export function describeFirstSchemaError(schema: v.GenericSchema, input: unknown): string | null {
  const [issue] = v.safeParse(schema, input, { abortEarly: true, message: defaultMessage }).issues ?? []
  if (issue === undefined) return null
  const names = issue.path?.map(({ key }) => String(key).slice(0, FIELD_NAME_LENGTH_MAX)) ?? []
  return [...names, issue.message].join(' ')
}

function defaultMessage({ type, expected }: v.GenericIssue): string {
  if (expected === 'Object') return 'must be a record'
  if (type === 'strict_object') return expected === 'never' ? 'is unknown' : 'is missing'
  if (type === 'boolean') return 'must be true or false'
  // The rest are choices: a `picklist`, or the `type` of a `variant`.
  return `must be one of ${expected?.replace(/["()]/g, '').replaceAll(' | ', ', ')}`
}
