/** Parses JSON and pushes the result as a Lua value. The error messages are those of Redis. */
import { type LuaVm, NULL_POINTER } from './lua-vm.ts'

/** The name of a token in error messages. The name of an invalid token says what is wrong with it. */
type Token =
  | `T_${'OBJ' | 'ARR'}_${'BEGIN' | 'END'}`
  | `T_${'COLON' | 'COMMA' | 'STRING' | 'NUMBER' | 'BOOLEAN' | 'NULL' | 'END'}`
  | `invalid ${'token' | 'number' | 'escape code' | 'unicode escape code'}`
  | 'unexpected end of string'

interface JsonReaderOptions {
  readonly depthMax: number
  /** Whether to read numbers that JSON does not have, such as `0x1f` and `nan`. */
  readonly allowsInvalidNumbers: boolean
}

/** Single-character tokens. */
const PUNCTUATION: Readonly<Record<string, Token>> = {
  '{': 'T_OBJ_BEGIN',
  '}': 'T_OBJ_END',
  '[': 'T_ARR_BEGIN',
  ']': 'T_ARR_END',
  ':': 'T_COLON',
  ',': 'T_COMMA',
}

/** The units of work for a token or an escape sequence, and for decoding a `\u` escape in addition. */
const COST_OF_TOKEN = 0.25
const COST_OF_CODE_POINT = 1
/** Matching this many bytes with a regular expression costs one unit of work. */
const MATCHED_BYTES_PER_UNIT = 256

/** The number of Lua stack slots that are reserved for each level of nesting. */
const STACK_SLOTS_PER_LEVEL = 4

const SPACE = 0x20
const WHITESPACE = /[ \t\n\r]*/y
const WORD = /true|false|null/y
/** Matches what C parses as a number, which is more than JSON allows. */
const NUMBER = /([+-]?)(0x[0-9a-f]+|(?:\d+\.?\d*|\.\d+)(?:e[+-]?\d+)?|inf(?:inity)?|nan)/iy
/** Matches the beginning of a number that JSON allows. */
const STRICT_NUMBER = /-?(?:0(?![0-9x])|[1-9])/iy
const UNESCAPED_TEXT = /[^"\\\0]*/y
/** These match the escapes of a surrogate pair, and of one UTF-16 code unit that is not a surrogate. */
const SURROGATES = /\\u(d[89ab][0-9a-f]{2})\\u(d[c-f][0-9a-f]{2})/iy
const CODE_UNIT = /\\u(?!d[89a-f])([0-9a-f]{4})/iy
const ESCAPES: Readonly<Record<string, string>> = {
  '"': '"',
  '\\': '\\',
  '/': '/',
  b: '\b',
  t: '\t',
  n: '\n',
  f: '\f',
  r: '\r',
}

export class JsonReader {
  readonly #lua: LuaVm
  readonly #thread: number
  readonly #text: string
  readonly #depthMax: number
  readonly #allowsInvalidNumbers: boolean
  #at = 0
  #depth = 0
  /** The latest token: its name, where it begins, and its value. */
  #token: Token = 'T_END'
  #tokenStart = 0
  #string = ''
  #number = 0

  constructor(
    lua: LuaVm,
    thread: number,
    text: string,
    { depthMax, allowsInvalidNumbers }: JsonReaderOptions,
  ) {
    this.#lua = lua
    this.#thread = thread
    this.#text = text
    this.#depthMax = depthMax
    this.#allowsInvalidNumbers = allowsInvalidNumbers
  }

  /** Parses the whole text and pushes its value, or raises a Lua error. */
  read(): void {
    const isUtf16Or32 = this.#text.length >= 2 && this.#text.slice(0, 2).includes('\0')
    if (isUtf16Or32) this.#lua.fail(this.#thread, 'JSON parser does not support UTF-16 or UTF-32')
    this.#nextToken()
    this.#pushValue()
    this.#nextToken()
    this.#require('T_END', 'the end')
  }

  #require(token: Token, expected: string): void {
    if (this.#token !== token) this.#failExpecting(expected)
  }

  #failExpecting(expected: string): never {
    const message = `Expected ${expected} but found ${this.#token} at character ${this.#tokenStart + 1}`
    return this.#lua.fail(this.#thread, message)
  }

  /** Matches a pattern at the current position, and advances past the match. */
  #take(pattern: RegExp): RegExpExecArray | null {
    pattern.lastIndex = this.#at
    const match = pattern.exec(this.#text)
    if (match === null) return null
    this.#lua.spend((pattern.lastIndex - this.#at) / MATCHED_BYTES_PER_UNIT)
    this.#at = pattern.lastIndex
    return match
  }

  /** Reads the next token. As in C, a zero byte ends the text. */
  #nextToken(): void {
    this.#lua.spend(COST_OF_TOKEN)
    if (this.#text.charCodeAt(this.#at) <= SPACE) this.#take(WHITESPACE)
    this.#tokenStart = this.#at
    const first = this.#text[this.#at] ?? '\0'
    const punctuation = PUNCTUATION[first]
    if (punctuation !== undefined) {
      this.#at++
      this.#token = punctuation
    } else if (first === '\0') this.#token = 'T_END'
    else if (first === '"') this.#readString()
    else if (/[-0-9]/.test(first)) this.#readNumber()
    else this.#readWord()
  }

  /** Reads `true`, `false` or `null`, or a number that begins with a letter or a plus sign. */
  #readWord(): void {
    const [word] = this.#take(WORD) ?? []
    if (word !== undefined) {
      this.#token = word === 'null' ? 'T_NULL' : 'T_BOOLEAN'
      this.#string = word
      return
    }
    const isNumber = /^(?:\+|inf|nan)/i.test(this.#text.slice(this.#at, this.#at + 3))
    if (isNumber && this.#allowsInvalidNumbers) this.#readNumber()
    else this.#token = 'invalid token'
  }

  #readNumber(): void {
    STRICT_NUMBER.lastIndex = this.#at
    const isStrict = STRICT_NUMBER.test(this.#text)
    const [, sign, digits] = (isStrict || this.#allowsInvalidNumbers ? this.#take(NUMBER) : null) ?? []
    this.#token = digits === undefined ? 'invalid number' : 'T_NUMBER'
    if (digits === undefined) return
    const isInfinite = /^inf/i.test(digits)
    const number = isInfinite ? Number.POSITIVE_INFINITY : Number(digits)
    this.#number = sign === '-' ? -number : number
  }

  #readString(): void {
    this.#at++
    let string = ''
    for (;;) {
      string += this.#take(UNESCAPED_TEXT)?.[0] ?? ''
      const next = this.#text[this.#at] ?? '\0'
      if (next === '"') {
        this.#at++
        this.#token = 'T_STRING'
        this.#string = string
        return
      }
      if (next === '\0') return this.#setInvalidToken('unexpected end of string')
      this.#lua.spend(COST_OF_TOKEN)
      if (this.#text[this.#at + 1] === 'u') {
        const character = this.#readCodePoint()
        if (character === null) return this.#setInvalidToken('invalid unicode escape code')
        string += character
      } else {
        const character = ESCAPES[this.#text[this.#at + 1] ?? '']
        if (character === undefined) return this.#setInvalidToken('invalid escape code')
        string += character
        this.#at += 2
      }
    }
  }

  #setInvalidToken(reason: Token): void {
    this.#token = reason
    this.#tokenStart = this.#at
  }

  /** Reads an escape such as `\u0041`, or a surrogate pair. Returns its UTF-8 bytes, or null if invalid. */
  #readCodePoint(): string | null {
    const [, firstUnit, secondUnit] = this.#take(SURROGATES) ?? this.#take(CODE_UNIT) ?? []
    if (firstUnit === undefined) return null
    this.#lua.spend(COST_OF_CODE_POINT)
    const units = [firstUnit, secondUnit]
      .filter((unit) => unit !== undefined)
      .map((unit) => Number.parseInt(unit, 16))
    return Buffer.from(String.fromCharCode(...units), 'utf8').toString('latin1')
  }

  /** Pushes the value that begins with the latest token. */
  #pushValue(): void {
    const { api } = this.#lua
    switch (this.#token) {
      case 'T_STRING':
        return this.#lua.pushText(this.#thread, this.#string)
      case 'T_NUMBER':
        api.lua_pushnumber(this.#thread, this.#number)
        return
      case 'T_BOOLEAN':
        api.lua_pushboolean(this.#thread, this.#string === 'true' ? 1 : 0)
        return
      case 'T_NULL':
        api.lua_pushlightuserdata(this.#thread, NULL_POINTER)
        return
      case 'T_OBJ_BEGIN':
        return this.#pushObject()
      case 'T_ARR_BEGIN':
        return this.#pushArray()
      default:
        this.#failExpecting('value')
    }
  }

  /** Enters an object or an array, and fails if it is nested too deeply. */
  #descend(): void {
    this.#depth++
    const { api } = this.#lua
    if (this.#depth <= this.#depthMax && api.lua_checkstack(this.#thread, STACK_SLOTS_PER_LEVEL) !== 0) return
    const where = `(${this.#depth}) at character ${this.#at}`
    this.#lua.fail(this.#thread, `Found too many nested data structures ${where}`)
  }

  #pushObject(): void {
    const { api } = this.#lua
    this.#descend()
    api.lua_createtable(this.#thread, 0, 0)
    this.#nextToken()
    while (this.#token !== 'T_OBJ_END') {
      this.#require('T_STRING', 'object key string')
      this.#lua.pushText(this.#thread, this.#string)
      this.#nextToken()
      this.#require('T_COLON', 'colon')
      this.#nextToken()
      this.#pushValue()
      api.lua_rawset(this.#thread, -3)
      this.#readSeparator('T_OBJ_END', 'comma or object end')
    }
    this.#depth--
  }

  #pushArray(): void {
    const { api } = this.#lua
    this.#descend()
    api.lua_createtable(this.#thread, 0, 0)
    this.#nextToken()
    for (let i = 1; this.#token !== 'T_ARR_END'; i++) {
      this.#pushValue()
      api.lua_rawseti(this.#thread, -2, i)
      this.#readSeparator('T_ARR_END', 'comma or array end')
    }
    this.#depth--
  }

  /** Reads a comma and the token after it, or the end of the object or array. */
  #readSeparator(end: Token, expected: string): void {
    this.#nextToken()
    if (this.#token === end) return
    this.#require('T_COMMA', expected)
    this.#nextToken()
    // A trailing comma is an error.
    if (this.#token === end) this.#failExpecting(end === 'T_OBJ_END' ? 'object key string' : 'value')
  }
}
