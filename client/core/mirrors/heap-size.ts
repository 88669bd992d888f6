/** Estimates the memory that strings and decoded values need in V8's heap, on a machine with 64 bits. */

/** A larger number, and one with a fraction, is an object of its own. */
export const SMALL_INTEGER_MAX = 2 ** 31 - 1
export const HEAP_NUMBER_BYTES = 16
const POINTER_BYTES = 8
const OBJECT_BYTES = 24
const ARRAY_BYTES = 48
/** An object with more fields than this is probably a table, whose field names no other value shares. */
const SHARED_FIELDS_MAX = 32
const TABLE_FIELD_BYTES = 48
/** `JSON.parse` keeps only one copy of equal strings up to this length. */
const SHARED_STRING_LENGTH_MAX = 10
/** Strings up to this length, such as the codes of countries, are so few that they are nearly always shared. */
const CODE_LENGTH_MAX = 3
/** The bytes that a binary codec may need beyond twice the stored bytes, for example for a typed array. */
const BINARY_BYTES = 128
/** The lowest UTF-8 lead byte of a character that makes V8 store its whole string in two-byte units. */
const WIDE_LEAD_BYTE = 0xc4
const [QUOTE, BACKSLASH, COLON, COMMA, DOT, ZERO, NINE] = [0x22, 0x5c, 0x3a, 0x2c, 0x2e, 0x30, 0x39]
const [OPEN_BRACE, CLOSE_BRACE, OPEN_BRACKET, CLOSE_BRACKET] = [0x7b, 0x7d, 0x5b, 0x5d]

/** Returns the memory of a string with one byte for each character. */
export const stringBytes = (length: number): number => 16 + Math.ceil(length / 8) * 8

/** Returns the memory of a value as a string of its bytes, or decoded, whichever is more. */
export function estimateValueBytes(value: Uint8Array): number {
  const isText = (value[0] ?? 0) < 0x80
  return Math.max(
    stringBytes(value.length),
    isText ? parsedJsonBytes(value) : BINARY_BYTES + 2 * value.length,
  )
}

/** Returns the memory of the result of `JSON.parse`. The text need not be valid. */
function parsedJsonBytes(text: Uint8Array): number {
  let bytes = 0
  /** The fields so far of the innermost open object or array, and of those around it. */
  let fieldCount = 0
  const outerFieldCounts: number[] = []
  let digitCount = 0
  for (let at = 0; at < text.length; at++) {
    const byte = text[at] as number
    digitCount = byte >= ZERO && byte <= NINE ? digitCount + 1 : 0
    if (byte === QUOTE) {
      const from = at + 1
      for (at = from; at < text.length && text[at] !== QUOTE; at++) if (text[at] === BACKSLASH) at++
      if (text[at + 1] !== COLON) bytes += parsedStringBytes(text, from, at)
      else if (++fieldCount > SHARED_FIELDS_MAX) bytes += TABLE_FIELD_BYTES + stringBytes(at - from)
    } else if (byte === COMMA) bytes += POINTER_BYTES
    else if (byte === DOT || digitCount === 10) bytes += HEAP_NUMBER_BYTES
    else if (byte === OPEN_BRACE || byte === OPEN_BRACKET) {
      bytes += POINTER_BYTES + (byte === OPEN_BRACE ? OBJECT_BYTES : ARRAY_BYTES)
      outerFieldCounts.push(fieldCount)
      fieldCount = 0
    } else if (byte === CLOSE_BRACE || byte === CLOSE_BRACKET) fieldCount = outerFieldCounts.pop() ?? 0
  }
  return bytes
}

function parsedStringBytes(text: Uint8Array, from: number, end: number): number {
  let length = 0
  let isWide = false
  for (let at = from; at < end; at++) {
    const byte = text[at] as number
    if (byte < 0x80 || byte >= 0xc0) length++
    isWide ||= byte >= WIDE_LEAD_BYTE
  }
  if (length <= CODE_LENGTH_MAX) return 0
  // A short string may be shared or not, so it counts half.
  return stringBytes(isWide ? 2 * length : length) / (length <= SHARED_STRING_LENGTH_MAX ? 2 : 1)
}
