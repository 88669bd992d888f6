/**
 * Checks the objects that applications pass in, such as options. Without this check, a misspelt condition
 * would turn a conditional write into an unconditional one. A caller in plain JavaScript has no compiler that
 * notices such mistakes.
 */
import { isBytes } from '../protocol/is-bytes.ts'
import type { TlsOptions } from '../transport/tls-options.ts'

export type OptionKind =
  | 'boolean'
  | 'number'
  | 'string'
  | 'function'
  | 'bytes'
  | 'date'
  | 'array'
  | 'object'
  | 'null'
  | 'AbortSignal'

/**
 * Lists the kinds of value that each field may have. The compiler checks that every field of `Given` is
 * listed.
 */
export type OptionsSchema<Given> = { readonly [Name in keyof Given]-?: readonly OptionKind[] }

export const BYTES_KINDS = ['string', 'bytes'] as const

export const TLS_OPTION_FIELDS: OptionsSchema<TlsOptions> = {
  ca: BYTES_KINDS,
  fingerprint: ['string'],
  cert: BYTES_KINDS,
  key: BYTES_KINDS,
  servername: ['string'],
  unit: ['string'],
  isPinned: ['boolean'],
  isMember: ['boolean'],
}

/**
 * Checks that `given` is an object with only known fields, each with a value of an allowed kind. A known
 * field whose value is `undefined` counts as absent.
 *
 * @returns an error message, or null if the object is valid.
 */
export function whyInvalidOptions(
  given: unknown,
  fields: OptionsSchema<Record<string, unknown>>,
): string | null {
  if (kindOf(given) !== 'object')
    return `expected an object with any of ${namesOf(fields)}, not ${kindOf(given)}`
  const values = given as Readonly<Record<string, unknown>>
  for (const name in values) {
    const kinds: readonly string[] | undefined = Object.hasOwn(fields, name) ? fields[name] : undefined
    if (kinds === undefined)
      return `there is no option ${JSON.stringify(name)}; use any of ${namesOf(fields)}`
    const kind = kindOf(values[name])
    if (kind !== 'undefined' && !kinds.includes(kind))
      return `${name}: expected ${kinds.join(' or ')}, not ${kind}`
  }
  return null
}

/**
 * Checks the options that restrict a call, such as a condition. `{ ifVersion: seen?.version }` must not count
 * as absent if nothing was seen, because the call would then go ahead without its guard.
 *
 * @returns an error message if one of these fields is present and `undefined`, and otherwise null.
 */
export function whyGuardIsUndefined(given: object, guards: readonly string[]): string | null {
  for (const name of guards)
    if (name in given && Reflect.get(given, name) === undefined)
      return `${name} is undefined; give it a value, or leave it out to go without it`
  return null
}

/**
 * Builds the `OptionsSchema` for an options object whose values are all numbers.
 * The names are those of `defaults`.
 */
export const buildNumericOptionsSchema = <Given extends object>(defaults: Given): OptionsSchema<Given> =>
  Object.fromEntries(
    Object.keys(defaults).map((name) => [name, ['number']]),
  ) as unknown as OptionsSchema<Given>

const namesOf = (fields: object) => Object.keys(fields).join(', ')

function kindOf(value: unknown): string {
  if (typeof value !== 'object') return typeof value
  if (value === null) return 'null'
  if (Object.getPrototypeOf(value) === Object.prototype) return 'object'
  if (isBytes(value)) return 'bytes'
  if (Object.prototype.toString.call(value) === '[object Date]') return 'date'
  if (Array.isArray(value)) return 'array'
  // A signal may come from another realm or a polyfill, so it is recognised by its shape.
  if ('aborted' in value && 'addEventListener' in value) return 'AbortSignal'
  // A Map, a Set or a promise has no enumerable fields, so it would otherwise pass as an empty object.
  if (Symbol.iterator in value) return 'collection'
  return 'then' in value ? 'promise' : 'object'
}
