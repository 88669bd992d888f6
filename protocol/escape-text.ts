/**
 * Escapes text for logs and terminals. Names, keys, paths and messages come from other people, and must not
 * begin a line, control the terminal, or change the order in which text is shown.
 */

const UNSAFE = /[\p{Cc}\p{Zl}\p{Zp}\p{Bidi_Control}]/gu
const NAMED_ESCAPES: Readonly<Record<string, string>> = { '\n': '\\n', '\r': '\\r', '\t': '\\t' }

const hex = (char: string, digits: number) => char.charCodeAt(0).toString(16).padStart(digits, '0')
const unicodeEscape = (char: string) => `\\u${hex(char, 4)}`
/** Returns the shortest escape of one character: `\n`, `\x1b` or `\u202e`. */
export const shortEscape = (char: string): string =>
  NAMED_ESCAPES[char] ?? (char > '\xff' ? unicodeEscape(char) : `\\x${hex(char, 2)}`)
const isLineFeedOrTab = (char: string) => char === '\n' || char === '\t'

/** Returns the text as one line. */
export const escapeLine = (text: string): string => text.replace(UNSAFE, shortEscape)

/** Like `escapeLine`, but keeps line feeds and tabs. */
export const escapeLines = (text: string): string =>
  text.replace(UNSAFE, (char) => (isLineFeedOrTab(char) ? char : shortEscape(char)))

/** Like `escapeLines`, but in the notation of JSON. So JSON output stays valid, with the same value. */
export const escapeOutput = (text: string): string =>
  text.replace(UNSAFE, (char) => (isLineFeedOrTab(char) ? char : unicodeEscape(char)))
