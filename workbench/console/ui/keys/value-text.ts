/**
 * Converts a value to the text that the page shows and edits, and an edited text back to bytes. JSON is laid
 * out token by token, and never parsed and written again: that would round large numbers, rewrite escapes,
 * reorder members and drop duplicate ones. The functions are pure.
 */
import { fromHex, fromText, toHex, toText } from './bytes.ts'
import { restoreLineEnds, withLineFeeds } from './line-ends.ts'

/** A value in the form in which the user edits it. */
export interface EditableValue {
  readonly text: string
  /** Tells the user how the text is turned into bytes, unless that is obvious. */
  readonly note: string | null
  /**
   * Returns the bytes of an edited text. The unchanged `text` gives exactly the stored bytes.
   * @throws {Error} with a sentence for the user, if hexadecimal digits are malformed.
   */
  encode(edited: string): string
}

const BYTE_ORDER_MARK = '\ufeff'
const INDENT = '  '
/** Deeper JSON is left as it is, because the size of its indentation grows with the square of its depth. */
const DEPTH_MAX = 32
/** Matches a string, a bracket, a comma, a colon, or a number or word. The last string may be cut off. */
const JSON_TOKEN = /"[^"\\]*(?:\\.[^"\\]*)*"?|[{}[\],:]|[^{}[\],:" \t\n\r]+/g

/** The usual ways to write JSON in one line: that of `JSON.stringify`, and that of Python. */
const ONE_LINE_LAYOUTS: readonly ((json: string) => string)[] = [
  (json) => tokensOf(json).join(''),
  (json) =>
    tokensOf(json)
      .map((token) => (token === ',' || token === ':' ? `${token} ` : token))
      .join(''),
]

export function toEditableValue(bytes: string): EditableValue {
  const stored = toPlainText(bytes)
  if (stored === null)
    return { text: toHex(bytes), note: 'Write each byte as two hexadecimal digits.', encode: parseHex }
  // The editor would hide a byte order mark, and the user could type before it.
  const mark = stored.startsWith(BYTE_ORDER_MARK) ? BYTE_ORDER_MARK : ''
  const { text, note, restore } = toEditableText(stored.slice(mark.length))
  return { text, note, encode: (edited) => fromText(mark + restore(edited)) }
}

/** Indents JSON only if its layout can be restored. Any other text is edited as it is. */
function toEditableText(stored: string) {
  const json = stored.trimEnd()
  const layOut = isJsonText(stored) ? ONE_LINE_LAYOUTS.find((each) => each(json) === json) : undefined
  const indented = layOut === undefined ? json : indentJson(json)
  if (layOut === undefined || indented === json)
    return {
      text: withLineFeeds(stored),
      note: stored.includes('\r') ? 'The text has carriage returns. Each line keeps its line end.' : null,
      restore: (edited: string) => restoreLineEnds(edited, stored),
    }
  return {
    text: indented,
    note: 'This JSON is stored in one line, and will be saved in one line.',
    restore: (edited: string) => (isJsonText(edited) ? layOut(edited) + stored.slice(json.length) : edited),
  }
}

/**
 * Returns the text that shows a value, or null if the value is binary.
 * @param isJson - whether the whole value is JSON. `bytes` may be only its beginning.
 */
export function toShownText(bytes: string, isJson: boolean): string | null {
  if (isJson) return indentJson(withoutByteOrderMark(toText(bytes) ?? ''))
  const text = toPlainText(bytes)
  return text && withLineFeeds(text)
}

/** Returns null if the bytes are not UTF-8, or have control characters that the editor would hide. */
function toPlainText(bytes: string): string | null {
  const text = toText(bytes)
  return text === null || (/(?![\t\n\r])\p{Cc}/u.test(text) && !isJsonText(text)) ? null : text
}

/** Returns the browser's reason why a text is not JSON, or null if it is JSON. */
export function whyNotJson(text: string): string | null {
  try {
    JSON.parse(text)
    return null
  } catch (error) {
    return (error as Error).message
  }
}

/** Whether a stored text is JSON. Unlike an edited text, it may begin with a byte order mark. */
export const isJsonText = (text: string): boolean => whyNotJson(withoutByteOrderMark(text)) === null

/** Lays out valid JSON, or its beginning, with one member in each line. It changes only white space. */
function indentJson(json: string): string {
  const isOpening = (token?: string) => token === '{' || token === '['
  const isClosing = (token: string) => token === '}' || token === ']'
  let indented = ''
  let depth = 0
  let previous: string | undefined
  for (const token of tokensOf(json)) {
    if (isClosing(token)) depth--
    // An empty object or array stays in one line.
    const beginsLine = previous === ',' || isOpening(previous) !== isClosing(token)
    if (beginsLine) indented += `\n${INDENT.repeat(depth)}`
    indented += token === ':' ? ': ' : token
    if (isOpening(token)) depth++
    if (depth > DEPTH_MAX) return json
    previous = token
  }
  return indented
}

const tokensOf = (json: string): string[] => json.match(JSON_TOKEN) ?? []

const withoutByteOrderMark = (text: string): string =>
  text.startsWith(BYTE_ORDER_MARK) ? text.slice(1) : text

function parseHex(text: string): string {
  const bytes = fromHex(text)
  if (bytes === null) throw new Error('This value is binary: write each byte as two hexadecimal digits.')
  return bytes
}
