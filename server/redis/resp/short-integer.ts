import { MINUS, ZERO } from '../../../protocol/resp-bytes.ts'

/** A double holds every integer of this many digits exactly. */
export const SAFE_INTEGER_DIGITS = 15

/**
 * Parses an integer of at most 15 digits as Redis does, without a plus sign or leading zeros. Returns null
 * for any other bytes.
 */
export function parseShortIntegerOrNull(bytes: Uint8Array, start: number, end: number): number | null {
  const isNegative = bytes[start] === MINUS
  let at = isNegative ? start + 1 : start
  if (at >= end || end - at > SAFE_INTEGER_DIGITS) return null
  if (bytes[at] === ZERO && (end - at > 1 || isNegative)) return null
  let number = 0
  for (; at < end; at++) {
    const digit = (bytes[at] ?? 0) - ZERO
    if (digit < 0 || digit > 9) return null
    number = number * 10 + digit
  }
  return isNegative ? -number : number
}
