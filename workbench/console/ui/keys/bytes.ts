/** Converts keys and values for display and editing. They are strings with one character for each byte. */
import { percentEncode } from '../../../../protocol/percent-encoding.ts'

export const toUint8Array = (bytes: string): Uint8Array<ArrayBuffer> =>
  Uint8Array.from(bytes, (char) => char.charCodeAt(0))

/** Returns the UTF-8 bytes of a text. */
export const fromText = (text: string): string =>
  Array.from(new TextEncoder().encode(text), (byte) => String.fromCharCode(byte)).join('')

/**
 * The page shows only this much of a value, and cannot edit a longer one. It is a multiple of three, so that
 * base64 can be cut at this length.
 */
export const SHOWN_BYTES_MAX = 120_000

/**
 * Reads a field that the server has sent as text or as base64. A field that is longer than `SHOWN_BYTES_MAX`
 * bytes may be cut.
 */
export function fromJsonField(json: Readonly<Record<string, unknown>>, name: string): string | null {
  const text = json[name]
  const base64 = json[`${name}Base64`]
  // The cut must not leave the first half of a surrogate pair.
  if (typeof text === 'string') return fromText(text.slice(0, SHOWN_BYTES_MAX).replace(/\p{Surrogate}$/u, ''))
  return typeof base64 === 'string' ? atob(base64.slice(0, (SHOWN_BYTES_MAX / 3) * 4)) : null
}

const UTF8 = new TextDecoder('utf-8', { fatal: true, ignoreBOM: true })

/** Returns null if the bytes are not UTF-8. */
export function toText(bytes: string): string | null {
  try {
    return UTF8.decode(toUint8Array(bytes))
  } catch {
    return null
  }
}

const hexOf = (char: string): string => char.charCodeAt(0).toString(16).padStart(2, '0')
const byteOf = (hex: string): string => String.fromCharCode(Number.parseInt(hex, 16))
const escaped = (bytes: string): string => Array.from(bytes, (char) => `\\x${hexOf(char)}`).join('')

/** Formats bytes as one line. Control and invisible formatting characters are escaped as `\xNN`. */
export const toLine = (bytes: string): string =>
  toText(bytes)?.replace(/[\p{Cc}\p{Cf}]/gu, (char) => escaped(fromText(char))) ??
  bytes.replace(/[^ -~]/g, escaped)

/** A longer name is shown without its middle. Its end stays, because that is where most keys differ. */
const LABEL_LENGTHS = { start: 40, end: 80 }

/** Formats a name for a list. A space at its end would be invisible, so it is escaped. */
export function toLabel(name: string): string {
  const { start, end } = LABEL_LENGTHS
  const chars = [...toLine(name).replace(/\s+$/, (spaces) => escaped(fromText(spaces)))]
  return (chars.length > start + end ? chars.toSpliced(start, chars.length - start - end, '…') : chars).join(
    '',
  )
}

export const percentEncodeBytes = (bytes: string): string => percentEncode(toUint8Array(bytes))

/** Reads a part of a URL. A `%` without two hexadecimal digits stands for itself, as people may type it. */
export const percentDecodeBytes = (text: string): string =>
  fromText(text).replace(/%([0-9a-f]{2})/gi, (_, pair: string) => byteOf(pair))

export const toHex = (bytes: string): string => Array.from(bytes, hexOf).join(' ')

/** Returns null unless the text is pairs of hexadecimal digits. */
export function fromHex(text: string): string | null {
  const digits = text.replace(/\s/g, '')
  if (digits.length % 2 === 1 || /[^0-9a-f]/i.test(digits)) return null
  return digits.replace(/../g, byteOf)
}
