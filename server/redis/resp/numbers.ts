/** Numbers as Redis reads and writes them. */

import { MILLIS_MAX } from '../../../protocol/limits.ts'
import { decodeLatin1 } from './latin1.ts'
import { ERR_NOT_FLOAT, ERR_NOT_INTEGER, NotFloatError, ReplyError } from './reply-error.ts'
import type { RespRequestArguments } from './request-reader.ts'
import { parseShortIntegerOrNull, SAFE_INTEGER_DIGITS } from './short-integer.ts'

const INTEGER = /^(0|-?[1-9]\d{0,18})$/
const INT64_MIN = -(2n ** 63n)
const INT64_MAX = 2n ** 63n - 1n

/** Parses a 64-bit integer in the exact form that Redis prints. Returns null for any other text. */
export function parseInt64OrNull(text: string): bigint | null {
  if (!INTEGER.test(text)) return null
  const number = BigInt(text)
  return isInt64(number) ? number : null
}

export const isInt64 = (number: bigint) => number >= INT64_MIN && number <= INT64_MAX

/**
 * Parses an argument as a 64-bit integer.
 * @throws {ReplyError} the argument is not such an integer.
 */
export function parseInt64Argument(args: RespRequestArguments, index: number): bigint {
  const number = parseInt64OrNull(args.text(index))
  if (number === null) throw new ReplyError(ERR_NOT_INTEGER)
  return number
}

/**
 * Clamps an expiry time to the latest time that the store supports.
 *
 * @throws {ReplyError} the time has more than 64 bits.
 */
export function clampExpiryTime(atWallMs: bigint, command: string): number {
  if (!isInt64(atWallMs)) throw new ReplyError(`ERR invalid expire time in '${command}' command`)
  return Math.min(Number(atWallMs), MILLIS_MAX)
}

/**
 * Parses a 64-bit integer as a JavaScript number. Above 2^53 it is inexact, which is good enough for
 * comparisons.
 */
export function parseIntegerArgument(args: RespRequestArguments, index: number): number {
  return (
    parseShortIntegerOrNull(args.buffer, args.starts[index] ?? 0, args.ends[index] ?? 0) ??
    Number(parseInt64Argument(args, index))
  )
}

/** Each digit can match this pattern in only one way. Otherwise a long text would take quadratic time. */
const FLOAT = /^[+-]?(\d+(\.\d*)?([eE][+-]?\d+)?|\.\d+([eE][+-]?\d+)?|inf(inity)?|0[xX][0-9a-fA-F]+)$/i

/** Returns NaN if the text is not a number. */
export function parseFloatOrNaN(text: string): number {
  if (!FLOAT.test(text)) return Number.NaN
  const number = Number(text)
  if (!Number.isNaN(number) || !/inf/i.test(text)) return number
  return text.startsWith('-') ? Number.NEGATIVE_INFINITY : Number.POSITIVE_INFINITY
}

/**
 * Parses a score or a weight. Returns NaN if the text is not a number, or is out of the range of a double.
 */
export function parseScoreOrNaN(text: string): number {
  const number = parseFloatOrNaN(text)
  // A text with a digit other than 0 that parses as 0 has underflowed.
  if (number === 0) return /^[^e]*[1-9]/i.test(text) ? Number.NaN : number
  return Number.isFinite(number) || /inf/i.test(text) ? number : Number.NaN
}

/**
 * Adds to a stored integer. Null counts as 0.
 * @param refusal - the error message for a stored value that is not an integer.
 * @throws {ReplyError} the value is not an integer, or the sum overflows.
 */
export function addToStoredInteger(stored: Uint8Array | null, by: bigint, refusal = ERR_NOT_INTEGER): bigint {
  const number = stored === null ? 0n : parseInt64OrNull(decodeLatin1(stored))
  if (number === null) throw new ReplyError(refusal)
  if (!isInt64(number + by)) throw new ReplyError('ERR increment or decrement would overflow')
  return number + by
}

/**
 * Adds to a stored number. Null counts as 0.
 * @param refusal - the error message for an operand that is not a number.
 * @throws {ReplyError} an operand or the sum is not a valid number.
 */
export function addToStoredDecimal(stored: Uint8Array | null, by: string, refusal = ERR_NOT_FLOAT): string {
  const value = stored === null ? '0' : decodeLatin1(stored)
  if (Number.isNaN(parseFloatOrNaN(value)) || Number.isNaN(parseFloatOrNaN(by)))
    throw new NotFloatError(refusal)
  const sum = addDecimals(value, by)
  if (sum === null) throw new ReplyError('ERR increment would produce NaN or Infinity')
  return sum
}

/**
 * Adds decimal numbers exactly, so that 0.1 + 0.2 is 0.3. Redis gets that result with 80-bit floats. Numbers
 * with very many digits are added as doubles. Returns null if the sum is infinite or NaN.
 */
export function addDecimals(a: string, b: string): string | null {
  const left = parseExactDecimal(a)
  const right = parseExactDecimal(b)
  if (left === null || right === null) {
    const sum = parseFloatOrNaN(a) + parseFloatOrNaN(b)
    return Number.isFinite(sum) ? formatWithoutExponent(sum) : null
  }
  const decimals = Math.max(left.decimals, right.decimals)
  const sum =
    left.units * 10n ** BigInt(decimals - left.decimals) +
    right.units * 10n ** BigInt(decimals - right.decimals)
  return formatWithoutTrailingZeros(sum, decimals)
}

/** Redis prints at most this many digits after the decimal point. */
const DECIMALS_MAX = 17

/** Parses a number as `units / 10^decimals`. Returns null if it has too many digits, or another form. */
function parseExactDecimal(text: string): { units: bigint; decimals: number } | null {
  const match = /^([+-]?)(\d{0,20})\.?(\d{0,17})(?:e([+-]?\d\d?))?$/i.exec(text)
  const [, sign, whole = '', rest = '', exponent = '0'] = match ?? []
  const decimals = rest.length - Number(exponent)
  if (match === null || whole + rest === '' || decimals > DECIMALS_MAX) return null
  const units = BigInt(whole + rest) * 10n ** BigInt(Math.max(0, -decimals))
  return { units: sign === '-' ? -units : units, decimals: Math.max(0, decimals) }
}

function formatWithoutTrailingZeros(units: bigint, decimals: number): string {
  const digits = (units < 0n ? -units : units).toString().padStart(decimals + 1, '0')
  const whole = digits.slice(0, digits.length - decimals)
  const rest = digits.slice(digits.length - decimals).replace(/0+$/, '')
  return `${units < 0n ? '-' : ''}${whole}${rest === '' ? '' : `.${rest}`}`
}

/** Prints a number without the exponent that JavaScript uses from 1e21 on, and for tiny numbers. */
function formatWithoutExponent(number: number): string {
  const text = String(number)
  if (!/e/.test(text)) return text
  if (Math.abs(number) >= 1e21) return BigInt(number).toString()
  return number.toFixed(DECIMALS_MAX).replace(/\.?0*$/, '')
}

/** Prints a number as C's `%.<precision>g` does, for instance `3`, `0.10000000000000001` or `1e+20`. */
export function formatDouble(number: number, precision = 17): string {
  if (Object.is(number, -0)) return '-0'
  if (precision >= SAFE_INTEGER_DIGITS && isShort(number)) return String(number)
  return formatFixed(number, precision) ?? formatGeneral(number, precision)
}

/**
 * Whether a number surely has at most 15 digits when it is written out exactly, as 1500 and 0.25 have. A
 * multiple of 1/256 has at most 8 decimals, which leaves 7 digits before the point.
 */
const isShort = (number: number): boolean =>
  Number.isInteger(number)
    ? Math.abs(number) < 1e15
    : Number.isInteger(number * 256) && Math.abs(number) < 1e7

/** Prints most numbers quickly. Returns null if the number needs an exponent, or its rounding is a tie. */
function formatFixed(number: number, precision: number): string | null {
  if (!Number.isFinite(number) || Math.abs(number) < 1e-4) return null
  const text = number.toPrecision(precision)
  if (text.includes('e')) return null
  const point = text.indexOf('.')
  const decimals = point < 0 ? 0 : text.length - point - 1
  // Detect a tie: an odd multiple of 2^-n has exactly n decimals, and the last one is 5.
  if ((Math.abs(number) * 2 ** (decimals + 1)) % 2 === 1) return null
  if (point < 0) return text
  let end = text.length
  while (text[end - 1] === '0') end--
  return text.slice(0, end === point + 1 ? point : end)
}

/** Prints any number as `%g` does. That uses an exponent below 1e-4, and from 10^precision on. */
function formatGeneral(number: number, precision: number): string {
  if (number === 0) return '0'
  // A NaN that the CPU produces has its sign bit set, so C prints `-nan`.
  if (Number.isNaN(number)) return '-nan'
  if (!Number.isFinite(number)) return number < 0 ? '-inf' : 'inf'
  const { digits, exponent } = roundAsC(Math.abs(number), precision)
  const significant = digits.replace(/0+$/, '')
  const sign = number < 0 ? '-' : ''
  if (exponent < -4 || exponent >= precision) {
    const rest = significant.length > 1 ? `.${significant.slice(1)}` : ''
    return `${sign}${significant[0]}${rest}e${exponent < 0 ? '-' : '+'}${String(Math.abs(exponent)).padStart(2, '0')}`
  }
  if (exponent < 0) return `${sign}0.${'0'.repeat(-exponent - 1)}${significant}`
  const whole = digits.slice(0, exponent + 1)
  const rest = significant.slice(exponent + 1)
  return `${sign}${whole}${rest === '' ? '' : `.${rest}`}`
}

/** Enough digits to detect a tie in rounding. A number that needs more digits cannot be a tie. */
const EXACT_DIGITS = 60

/** Rounds to `precision` digits as C does. C rounds a tie to the even digit, but JavaScript rounds it up. */
function roundAsC(number: number, precision: number): { digits: string; exponent: number } {
  const [up = '', power = '0'] = number.toExponential(precision - 1).split('e')
  const exact = number.toExponential(EXACT_DIGITS).replace('.', '')
  const kept = exact.slice(0, precision)
  const isTie = /^50*$/.test(exact.slice(precision, EXACT_DIGITS + 1))
  const isEven = Number(kept.at(-1)) % 2 === 0
  if (isTie && isEven) return { digits: kept, exponent: Number(exact.split('e')[1]) }
  return { digits: up.replace('.', ''), exponent: Number(power) }
}
