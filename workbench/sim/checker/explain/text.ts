/**
 * Histories may hold any bytes. These functions display them as plain text, never as markup, script or
 * invisible characters.
 */

const HTML_ENTITIES: Readonly<Record<string, string>> = {
  '&': '&amp;',
  '<': '&lt;',
  '>': '&gt;',
  '"': '&quot;',
  "'": '&#39;',
}

// Both match invisible characters, and a backslash that could be mistaken for the start of an escape.
const ESCAPED_IN_BYTES = /[\p{C}\x80-\xff]|\\(?=[xun])/gu
const ESCAPED_IN_TEXT = /[\p{C}\u2028\u2029]|\\(?=[xun])/gu
const UTF8_CONTINUATION_BYTE = /[\x80-\xbf]/
const UTF8_CHARACTER_BYTES_MAX = 4

/** Escapes text for the content of an element and for quoted attributes. */
export function escapeHtml(text: string): string {
  return text.replace(/[&<>"']/g, (found) => HTML_ENTITIES[found] ?? '')
}

/**
 * Formats a byte string for display: as text if it is UTF-8, otherwise as bytes. Control characters and
 * text-direction marks are escaped, and a backslash that looks like such an escape is doubled.
 */
export function escapeUnprintable(bytes: string): string {
  const text = decodeUtf8(bytes)
  const pattern = text === null ? ESCAPED_IN_BYTES : ESCAPED_IN_TEXT
  return (text ?? bytes).replace(pattern, (found) => {
    const code = found.codePointAt(0) ?? 0
    if (found === '\\') return '\\\\'
    if (found === '\n') return '\\n'
    return code < 256 ? `\\x${code.toString(16).padStart(2, '0')}` : `\\u{${code.toString(16)}}`
  })
}

/** Truncates a text to `max` characters and marks the cut. Never splits a surrogate pair. */
export function truncateText(text: string, max: number): string {
  if (text.length <= max) return text
  // The slice keeps two extra code units, so that a surrogate pair at the cut stays whole.
  const points = [...text.slice(0, max + 2)]
  return points.length <= max && text.length <= max + 1 ? text : `${points.slice(0, max - 1).join('')}…`
}

const WORD_LENGTH_MAX = 60
const KEPT_AT_EACH_END = 25
const LABEL_VALUE_LENGTH_MAX = 40

/**
 * Shortens long words in the middle, so that a very long key or value does not hide the rest of a message.
 */
export function truncateLongWords(text: string): string {
  return text.replace(/[^\s"“”,/]+/g, (word) => {
    const letters = word.length <= WORD_LENGTH_MAX ? [] : [...word]
    if (letters.length <= WORD_LENGTH_MAX) return word
    return `${letters.slice(0, KEPT_AT_EACH_END).join('')}…(${letters.length} characters)…${letters.slice(-KEPT_AT_EACH_END).join('')}`
  })
}

/** Formats a value for a label: bare if it looks like a word, otherwise quoted. */
export function formatLabelValue(value: string | number | null, max = LABEL_VALUE_LENGTH_MAX): string {
  if (value === null) return 'absent'
  if (typeof value === 'number') return String(value)
  const text = truncateText(escapeUnprintable(utf8Prefix(value, max)), max)
  return /^[\p{L}\p{N}_.:/…-]+$/u.test(text) ? text : `“${text}”`
}

/**
 * Returns the beginning of a long value. The result still has more than `max` UTF-8 characters, so the caller
 * sees that the value is too long. This avoids decoding whole values, which grow long through appends and are
 * displayed after every step.
 */
function utf8Prefix(bytes: string, max: number): string {
  let end = UTF8_CHARACTER_BYTES_MAX * (max + 1)
  if (bytes.length <= end) return bytes
  while (end > UTF8_CHARACTER_BYTES_MAX * max && UTF8_CONTINUATION_BYTE.test(bytes[end] ?? '')) end--
  return bytes.slice(0, end)
}

/**
 * Decodes UTF-8, or returns null for invalid bytes. A string with characters above 0xff is already decoded.
 */
function decodeUtf8(bytes: string): string | null {
  if (!/[\x80-\xff]/.test(bytes) || /[^\0-\xff]/.test(bytes)) return bytes
  try {
    const raw = Uint8Array.from(bytes, (char) => char.charCodeAt(0))
    return new TextDecoder('utf-8', { fatal: true, ignoreBOM: true }).decode(raw)
  } catch {
    return null
  }
}

export function formatCountWithNoun(count: number, one: string, many = `${one}s`): string {
  return `${count.toLocaleString('en-US')} ${count === 1 ? one : many}`
}
