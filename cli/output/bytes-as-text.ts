/** Converts keys and values, which are bytes, to text for people. */

import { isUtf8 } from 'node:buffer'
import { asBuffer } from '../../client/value-formats.ts'
import { escapeLine, escapeLines, shortEscape } from '../../protocol/escape-text.ts'

/** Decodes bytes as UTF-8, or returns null if they are not valid UTF-8. */
const decodeUtf8 = (bytes: Uint8Array): string | null =>
  isUtf8(bytes) ? asBuffer(bytes).toString('utf8') : null

/**
 * Returns UTF-8 as text, and any other bytes escaped. In text, control characters other than line feeds and
 * tabs are escaped too, because stored data must not control the reader's terminal.
 */
export function escapeForTerminal(bytes: Uint8Array): string {
  const text = decodeUtf8(bytes)
  return text === null ? escapeBinary(bytes) : escapeLines(text)
}

/** Works like `escapeForTerminal`, but also escapes line feeds and tabs, for tables and lists. */
export function escapeToOneLine(bytes: Uint8Array): string {
  const text = decodeUtf8(bytes)
  return text === null ? escapeBinary(bytes) : escapeLine(text)
}

/** Escapes the backslash, and every byte that is not printable ASCII. */
const escapeBinary = (bytes: Uint8Array): string =>
  asBuffer(bytes)
    .toString('latin1')
    .replace(/[^\x20-\x5b\x5d-\x7e]/g, (char) => (char === '\\' ? '\\\\' : shortEscape(char)))

/** A message quotes at most this many characters of a key or name. */
const QUOTED_LENGTH_MAX = 60

/** Formats a key or name for a message: quoted, and shortened if it is long. */
export function quoteForMessage(bytes: Uint8Array | string): string {
  const line = escapeToOneLine(typeof bytes === 'string' ? Buffer.from(bytes) : bytes)
  return `"${line.length > QUOTED_LENGTH_MAX ? `${line.slice(0, QUOTED_LENGTH_MAX)}...` : line}"`
}
