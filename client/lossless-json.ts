/** Refuses the writes in which JSON would change data without a word. */

/**
 * Works like `JSON.stringify`. As there, `toJSON` is used, so a `Date` becomes its text, and a field that is
 * `undefined` is left out.
 *
 * @throws {TypeError} a part of the value would become null, `{}` or nothing. The message names its field.
 */
export function stringifyWithoutLoss(value: unknown): string {
  const paths = new Map<unknown, string>()
  return JSON.stringify(value, function (this: Readonly<Record<string, unknown>>, key, part: unknown) {
    const lost = part === null && this[key] instanceof Date ? 'an invalid Date' : describeIfLost(part, this)
    if (lost === null && typeof part !== 'object') return part
    const path = joinPath(paths.get(this), key)
    if (lost !== null) throw new TypeError(`${nameOfPath(path)} is ${lost}, which JSON cannot hold`)
    paths.set(part, path)
    return part
  })
}

const joinPath = (parent: string | undefined, key: string): string => (parent ? `${parent}.${key}` : key)
const nameOfPath = (path: string): string => (path === '' ? 'it' : `the field ${JSON.stringify(path)}`)

function describeIfLost(part: unknown, holder: object): string | null {
  if (typeof part === 'string' || typeof part === 'boolean' || part === null) return null
  if (typeof part === 'number') return Number.isFinite(part) ? null : String(part)
  if (part === undefined) return Array.isArray(holder) ? 'undefined' : null
  if (typeof part !== 'object') return `a ${typeof part}`
  const prototype: object | null = Object.getPrototypeOf(part)
  if (Array.isArray(part) || prototype === null || Object.getPrototypeOf(prototype) === null) return null
  // JSON keeps only the enumerable fields of an instance. Collections, errors and the like have their data
  // elsewhere, and so has an instance without such fields.
  const hasHiddenData = Symbol.iterator in part || part instanceof Error || Object.keys(part).length === 0
  return hasHiddenData ? `an instance of ${part.constructor?.name}` : null
}

/** Only a number with an exponent or with more than 15 digits can be rounded. */
const MAY_BE_ROUNDED = /[\d.]{16}|\d[eE]/

/** TypeScript does not know this function yet. */
const { rawJSON } = JSON as JSON & { rawJSON(text: string): object }

/** Works like `JSON.parse`, but a number that it would round becomes raw JSON, which `JSON.stringify` keeps. */
export function parseWithoutLoss(json: string): unknown {
  if (!MAY_BE_ROUNDED.test(json)) return JSON.parse(json)
  return JSON.parse(json, (_key, value: unknown, { source = '' }: { source?: string } = {}) =>
    typeof value === 'number' && MAY_BE_ROUNDED.test(source) ? rawJSON(source) : value,
  )
}

/**
 * Checks an update of JSON for numbers that parsing has rounded, such as 64-bit ids. The update may drop or
 * replace such a number. It may not write it back, or anything that seems to be computed from it.
 *
 * @returns an error message, or null if `next` may replace `stored`.
 */
export function whyNumberWouldChange(stored: string, next: string): string | null {
  if (!MAY_BE_ROUNDED.test(stored)) return null
  const rounded = numbersIn(stored).filter(
    ({ value, source }) => toDigits(source) !== toDigits(String(value)),
  )
  if (rounded.length === 0) return null
  const isHuge = (value: number) => Math.abs(value) > Number.MAX_SAFE_INTEGER
  const hasHugeNumber = numbersIn(next).some(({ value }) => isHuge(value))
  const changed = rounded.find(
    ({ value }) => (hasHugeNumber && isHuge(value)) || next.includes(String(value)),
  )
  if (changed === undefined) return null
  const { key, source, value } = changed
  return `${nameOfPath(key)} is ${source}, which JavaScript reads as ${value}; store it as a string, or give the view a codec that keeps it`
}

interface JsonNumber {
  readonly key: string
  readonly value: number
  /** The number as the text has it. */
  readonly source: string
}

function numbersIn(json: string): JsonNumber[] {
  const numbers: JsonNumber[] = []
  JSON.parse(json, (key, value: unknown, { source = '' }: { source?: string } = {}) => {
    if (typeof value === 'number') numbers.push({ key, value, source })
    return value
  })
  return numbers
}

/** Returns the significant digits of a number, which are the same for `1.50` and `15e-1`. */
const toDigits = (number: string): string =>
  number
    .replace(/[eE].*|[-.]/g, '')
    .replace(/^0+/, '')
    .replace(/(?<!0)0+$/, '')
