/** Converts keys and values, which are bytes, to text for people. */

import { isUtf8 } from 'node:buffer'
import { asBuffer } from '../../client/value-formats.ts'
import { escapeLine, escapeLines } from '../../protocol/escape-text.ts'

/** Decodes bytes as UTF-8, or returns null if they are not valid UTF-8. */
const textOf = (bytes: Uint8Array): string | null => (isUtf8(bytes) ? asBuffer(bytes).toString('utf8') : null)

const NAMED_ESCAPES: Readonly<Record<string, string>> = {
  '\n': '\\n',
  '\r': '\\r',
  '\t': '\\t',
  '\\': '\\\\',
}
const hex = (code: number) => `\\x${code.toString(16).padStart(2, '0')}`
const escapeCharacter = (char: string) => NAMED_ESCAPES[char] ?? hex(char.charCodeAt(0))

/**
 * Shows text as it is, and other bytes escaped. Control characters are always escaped, because stored data
 * must not control the reader's terminal.
 */
export function escapeForTerminal(bytes: Uint8Array): string {
  const text = textOf(bytes)
  return text === null ? escapeBinary(bytes) : escapeLines(text)
}

/** Shows bytes in one line, for tables and lists. */
export function escapeToOneLine(bytes: Uint8Array): string {
  const text = textOf(bytes)
  return text === null ? escapeBinary(bytes) : escapeLine(text)
}

/** Escapes the backslash, and every byte that is not printable ASCII. */
const escapeBinary = (bytes: Uint8Array): string =>
  asBuffer(bytes)
    .toString('latin1')
    .replace(/[^\x20-\x5b\x5d-\x7e]/g, escapeCharacter)

const SHOWN_LENGTH_MAX = 60

/** Formats a key or name for a message: quoted, and shortened if it is long. */
export function quoteForMessage(bytes: Uint8Array | string): string {
  const line = escapeToOneLine(typeof bytes === 'string' ? Buffer.from(bytes) : bytes)
  return `"${line.length > SHOWN_LENGTH_MAX ? `${line.slice(0, SHOWN_LENGTH_MAX)}...` : line}"`
}
