/** Reads the subset of EDN (https://github.com/edn-format/edn) that Jepsen uses. */
import { HistoryError, truncateForErrorMessage } from './history.ts'

/** A keyword (`:ok`) or a symbol: a name, as opposed to a string. */
export class EdnSymbol {
  readonly name: string

  constructor(name: string) {
    this.name = name
  }
}

/**
 * A parsed EDN value. Vectors, lists and sets become arrays. A token that begins like a number is kept as a
 * string if JavaScript cannot parse it (`1/2`, `12abc`), or if it is too large to be held exactly.
 */
export type EdnValue = number | string | boolean | null | EdnSymbol | readonly EdnValue[] | EdnMap
/** A map. Only entries whose key is a keyword or a symbol are kept. */
export type EdnMap = ReadonlyMap<string, EdnValue>

/** An EDN value together with its position in the text. */
interface Form {
  /** The number of the line in which this EDN value begins, counted from 1. */
  readonly line: number
  readonly value: EdnValue
}

/** The text ended in the middle of an EDN value, for example before a closing bracket. */
export class TruncatedEdnError extends HistoryError {}

// Matches what the reader skips: whitespace, commas, comments and `#name` tags. `#{` begins a set and is not
// skipped.
const BLANK = /(?:[\s,]|;[^\n]*|#[a-zA-Z][\w./*+!?$%&=<>-]*)*/y
// Matches a bracket, a string (whose content is group 1), or an atom such as a number or a keyword.
const TOKEN = /#?[{[(]|[}\])]|"((?:[^"\\]|\\[\s\S])*)"|[^\s,;"{}[\]()]+/y
const CLOSING_BRACKETS: ReadonlyMap<string, string> = new Map([
  ['{', '}'],
  ['#{', '}'],
  ['[', ']'],
  ['(', ')'],
])
const CONSTANTS: ReadonlyMap<string, EdnValue> = new Map<string, EdnValue>([
  ['nil', null],
  ['true', true],
  ['false', false],
])
const ESCAPES: Readonly<Record<string, string>> = { n: '\n', t: '\t', r: '\r' }

export class EdnReader {
  readonly #text: string
  #offset = 0
  #line = 1
  #linesCountedTo = 0
  #lastFormOffset = 0
  /** The line in which the last value begins that was read, or could not be read. */
  lastFormLine = 1

  constructor(text: string) {
    this.#text = text
  }

  /**
   * Reads the next EDN value, or returns null at the end of the text.
   *
   * @throws {HistoryError} the text is not valid EDN; `TruncatedEdnError` if it ends too early.
   */
  next(): Form | null {
    return this.#readForm(this.#readToken())
  }

  /**
   * Reads the next EDN value, after skipping all square and round brackets before it, matched or not. So
   * `[{a} {b}]` is read like `{a} {b}`.
   */
  nextInside(): Form | null {
    let token = this.#readToken()
    while (token !== null && /^[[\]()]$/.test(token[0])) token = this.#readToken()
    return this.#readForm(token)
  }

  /** Returns the text from the start of the last value to the end. */
  lastFormText(): string {
    return this.#text.slice(this.#lastFormOffset)
  }

  #readForm(token: RegExpExecArray | null): Form | null {
    if (token === null) return null
    this.#lastFormOffset = token.index
    this.lastFormLine = this.#lineAt(token.index)
    return { line: this.lastFormLine, value: this.#readValue(token) }
  }

  #readToken(): RegExpExecArray | null {
    BLANK.lastIndex = this.#offset
    BLANK.exec(this.#text)
    TOKEN.lastIndex = BLANK.lastIndex
    const token = TOKEN.exec(this.#text)
    if (token !== null) this.#offset = TOKEN.lastIndex
    else if (BLANK.lastIndex < this.#text.length) throw this.#truncationError()
    return token
  }

  #readValue([token, string]: RegExpExecArray): EdnValue {
    if (string !== undefined) return string.replace(/\\([\s\S])/g, (_, char: string) => ESCAPES[char] ?? char)
    const end = CLOSING_BRACKETS.get(token)
    if (end !== undefined) return this.#readCollection(token, end)
    const constant = CONSTANTS.get(token)
    if (constant !== undefined) return constant
    if (/^[-+]?\d/.test(token)) return parseNumber(token)
    if (/^[}\])]$/.test(token))
      throw new HistoryError({ line: this.#lineAt(this.#offset) }, `${token} has no matching opening bracket`)
    return new EdnSymbol(token.replace(/^:/, ''))
  }

  #readCollection(start: string, end: string): EdnValue {
    const items: EdnValue[] = []
    for (;;) {
      const token = this.#readToken()
      if (token === null) throw this.#truncationError()
      if (token[0] === end) break
      items.push(this.#readValue(token))
    }
    if (start !== '{') return items
    if (items.length % 2 !== 0)
      throw new HistoryError({ line: this.#lineAt(this.#offset) }, 'a map has a key without a value')
    const entries = new Map<string, EdnValue>()
    for (let i = 0; i < items.length; i += 2) {
      const key = items[i]
      if (key instanceof EdnSymbol) entries.set(key.name, items[i + 1] ?? null)
    }
    return entries
  }

  #truncationError(): TruncatedEdnError {
    const line = this.#lineAt(this.#offset)
    const quotedLine = truncateForErrorMessage(this.#text.split('\n', line)[line - 1] ?? '')
    return new TruncatedEdnError({ line }, `the text ends in the middle of an EDN value: ${quotedLine}`)
  }

  /** Returns the line number of an offset. Offsets only grow, so each newline is counted once. */
  #lineAt(offset: number): number {
    for (let end = this.#text.indexOf('\n', this.#linesCountedTo); end >= 0 && end < offset;) {
      this.#line++
      this.#linesCountedTo = end + 1
      end = this.#text.indexOf('\n', this.#linesCountedTo)
    }
    return this.#line
  }
}

/** Parses a number. The suffixes `M` and `N` only request arbitrary precision, and are ignored. */
function parseNumber(token: string): number | string {
  const number = Number(token.replace(/[MN]$/, ''))
  return Number.isNaN(number) || Math.abs(number) > Number.MAX_SAFE_INTEGER ? token : number
}
