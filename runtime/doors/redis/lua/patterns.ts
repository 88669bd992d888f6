/**
 * Matches the patterns of Lua, such as `(%d+):(%w*)`. Lua has this itself, but some patterns take it a time
 * that is exponential in the length of the text. Here each attempt is a step of the script.
 */
import type { Machine } from './machine.ts'

const CAPTURES_MAX = 32
const STEPS_PER_ATTEMPT = 4
/** Lengths of captures that have none. */
const [UNFINISHED, POSITION] = [-1, -2]

const code = (character: string) => character.charCodeAt(0)
const [OPEN, CLOSE, ESCAPE, DOLLAR, ANY, SET, SET_END, NOT, DASH] = [...'()%$.[]^-'].map(code) as [
  ...[number, number, number, number, number, number, number, number, number],
]
const [OPTIONAL, MANY, SOME, FEW] = [...'?*+-'].map(code) as [number, number, number, number]
const [BALANCED, FRONTIER, ZERO, NINE] = [...'bf09'].map(code) as [number, number, number, number]

/** Tests for the letters behind `%`. A capital letter means the opposite. */
const CLASSES: Readonly<Record<string, RegExp>> = {
  a: /[A-Za-z]/,
  c: /[\0-\x1f\x7f]/,
  d: /[0-9]/,
  l: /[a-z]/,
  p: /[!-/:-@[-`{-~]/,
  s: /[\t-\r ]/,
  u: /[A-Z]/,
  w: /[0-9A-Za-z]/,
  x: /[0-9A-Fa-f]/,
  z: /\0/,
}
/**
 * Tells for each letter and each byte whether the byte belongs to the letter's class. Undefined: no class.
 */
const MEMBERS: readonly (Uint8Array | undefined)[] = Array.from({ length: 256 }, (_, letter) => {
  const name = String.fromCharCode(letter)
  const members = CLASSES[name.toLowerCase()]
  if (members === undefined) return undefined
  const isMember = name === name.toLowerCase()
  return Uint8Array.from({ length: 256 }, (_, byte) =>
    members.test(String.fromCharCode(byte)) === isMember ? 1 : 0,
  )
})

/** One search. All positions are addresses in the memory of Lua, where a zero byte ends each string. */
export class Matcher {
  readonly #lua: Machine
  readonly #thread: number
  readonly #start: number
  readonly #end: number
  /** Changes when the memory grows, which can only happen between two calls of `match`. */
  #bytes: Uint8Array
  readonly #starts: number[] = []
  readonly #lengths: number[] = []
  #captures = 0

  constructor(lua: Machine, thread: number, start: number, end: number) {
    this.#lua = lua
    this.#thread = thread
    this.#start = start
    this.#end = end
    this.#bytes = lua.buffer
  }

  /** Matches a pattern at one position. @returns where the match ends; -1: there is none. */
  match(at: number, pattern: number): number {
    this.#captures = 0
    this.#bytes = this.#lua.buffer
    return this.#match(at, pattern)
  }

  /** Pushes all captures; the whole match if the pattern has none. @returns their number. */
  pushCaptures(from: number, to: number): number {
    const count = Math.max(1, this.#captures)
    this.#lua.api.luaL_checkstack(this.#thread, count, this.#lua.name('too many captures'))
    for (let i = 0; i < count; i++) this.pushCapture(i, from, to)
    return count
  }

  /** Pushes only what is in parentheses. */
  pushMarked(): number {
    return this.#captures === 0 ? 0 : this.pushCaptures(0, 0)
  }

  pushCapture(index: number, from: number, to: number): void {
    const { api } = this.#lua
    if (index >= this.#captures) {
      if (index > 0) this.#fail('invalid capture index')
      api.lua_pushlstring(this.#thread, from, to - from)
      return
    }
    const start = this.#starts[index] as number
    const length = this.#lengths[index] as number
    if (length === UNFINISHED) this.#fail('unfinished capture')
    if (length === POSITION) api.lua_pushnumber(this.#thread, start - this.#start + 1)
    else api.lua_pushlstring(this.#thread, start, length)
  }

  #fail(message: string): never {
    return this.#lua.fail(this.#thread, message)
  }

  #match(from: number, pattern: number): number {
    const bytes = this.#bytes
    let [at, p] = [from, pattern]
    for (;;) {
      this.#lua.charge(STEPS_PER_ATTEMPT)
      const first = bytes[p] as number
      const second = bytes[p + 1] as number
      if (first === 0) return at
      if (first === OPEN)
        return second === CLOSE ? this.#open(at, p + 2, POSITION) : this.#open(at, p + 1, UNFINISHED)
      if (first === CLOSE) return this.#close(at, p + 1)
      if (first === DOLLAR && second === 0) return at === this.#end ? at : -1
      if (first === ESCAPE && (second === BALANCED || second === FRONTIER || isDigit(second))) {
        const end = second === FRONTIER ? this.#classEnd(this.#frontierSet(p + 2)) : p + 2
        if (second === FRONTIER) at = this.#isFrontier(at, p + 2, end) ? at : -1
        else at = second === BALANCED ? this.#balanced(at, end) : this.#repeated(at, second)
        if (at < 0) return -1
        p = second === BALANCED ? end + 2 : end
        continue
      }
      const end = this.#classEnd(p)
      const isHere = at < this.#end && this.#isMember(bytes[at] as number, p, end)
      const suffix = bytes[end] as number
      if (suffix === MANY) return this.#longest(at, p, end)
      if (suffix === SOME) return isHere ? this.#longest(at + 1, p, end) : -1
      if (suffix === FEW) return this.#shortest(at, p, end)
      if (suffix === OPTIONAL) {
        const matched = isHere ? this.#match(at + 1, end + 1) : -1
        if (matched >= 0) return matched
        p = end + 1
        continue
      }
      if (!isHere) return -1
      at++
      p = end
    }
  }

  /** Begins a capture, and goes on behind its parenthesis. */
  #open(at: number, p: number, length: number): number {
    if (this.#captures >= CAPTURES_MAX) this.#fail('too many captures')
    this.#starts[this.#captures] = at
    this.#lengths[this.#captures] = length
    this.#captures++
    const matched = this.#match(at, p)
    if (matched < 0) this.#captures--
    return matched
  }

  #close(at: number, p: number): number {
    const index = this.#lengths.lastIndexOf(UNFINISHED, this.#captures - 1)
    if (this.#captures === 0 || index < 0) this.#fail('invalid pattern capture')
    this.#lengths[index] = at - (this.#starts[index] as number)
    const matched = this.#match(at, p)
    if (matched < 0) this.#lengths[index] = UNFINISHED
    return matched
  }

  /** Matches as many of a class as possible, then fewer, until the rest of the pattern matches. */
  #longest(from: number, p: number, end: number): number {
    let at = from
    while (at < this.#end && this.#isMember(this.#bytes[at] as number, p, end)) at++
    this.#lua.charge(at - from)
    for (; at >= from; at--) {
      const matched = this.#match(at, end + 1)
      if (matched >= 0) return matched
    }
    return -1
  }

  #shortest(from: number, p: number, end: number): number {
    for (let at = from; ; at++) {
      const matched = this.#match(at, end + 1)
      if (matched >= 0) return matched
      if (at >= this.#end || !this.#isMember(this.#bytes[at] as number, p, end)) return -1
    }
  }

  /** Matches `%bxy`: the text from an x to the y that belongs to it. */
  #balanced(from: number, p: number): number {
    const [begin, end] = [this.#bytes[p] as number, this.#bytes[p + 1] as number]
    if (begin === 0 || end === 0) this.#fail('unbalanced pattern')
    if (from >= this.#end || this.#bytes[from] !== begin) return -1
    let depth = 1
    for (let at = from + 1; at < this.#end; at++) {
      const byte = this.#bytes[at]
      if (byte === end) {
        depth--
        if (depth === 0) {
          this.#lua.charge(at - from)
          return at + 1
        }
      } else if (byte === begin) depth++
    }
    this.#lua.charge(this.#end - from)
    return -1
  }

  /** Matches `%1`: the text of an earlier capture. */
  #repeated(at: number, digit: number): number {
    const index = digit - ZERO - 1
    if (index < 0 || index >= this.#captures || this.#lengths[index] === UNFINISHED)
      this.#fail('invalid capture index')
    const start = this.#starts[index] as number
    const length = this.#lengths[index] as number
    if (length < 0 || length > this.#end - at) return -1
    this.#lua.charge(length)
    for (let i = 0; i < length; i++) if (this.#bytes[start + i] !== this.#bytes[at + i]) return -1
    return at + length
  }

  #frontierSet(p: number): number {
    if (this.#bytes[p] !== SET) this.#fail("missing '[' after '%f' in pattern")
    return p
  }

  /** Tests `%f[set]`: the byte before is not in the set, and the next one is. The ends count as zeros. */
  #isFrontier(at: number, p: number, end: number): boolean {
    const before = at === this.#start ? 0 : (this.#bytes[at - 1] as number)
    return !this.#isInSet(before, p, end - 1) && this.#isInSet(this.#bytes[at] as number, p, end - 1)
  }

  /** Finds the end of what stands for one byte: a byte, a class such as `%a`, or a set such as `[a-z]`. */
  #classEnd(start: number): number {
    const bytes = this.#bytes
    let p = start + 1
    if (bytes[start] === ESCAPE) {
      if (bytes[p] === 0) this.#fail("malformed pattern (ends with '%')")
      return p + 1
    }
    if (bytes[start] !== SET) return p
    if (bytes[p] === NOT) p++
    do {
      if (bytes[p] === 0) this.#fail("malformed pattern (missing ']')")
      const isEscape = bytes[p] === ESCAPE
      p++
      if (isEscape && bytes[p] !== 0) p++
    } while (bytes[p] !== SET_END)
    this.#lua.charge((p - start) >>> 3)
    return p + 1
  }

  #isMember(byte: number, p: number, end: number): boolean {
    const first = this.#bytes[p]
    if (first === ANY) return true
    if (first === ESCAPE) return isInClass(byte, this.#bytes[p + 1] as number)
    return first === SET ? this.#isInSet(byte, p, end - 1) : first === byte
  }

  /** Tests a byte against a set such as `[a-z]`. `last` is the address of the `]`. */
  #isInSet(byte: number, start: number, last: number): boolean {
    const bytes = this.#bytes
    const isNegated = bytes[start + 1] === NOT
    for (let p = start + (isNegated ? 2 : 1); p < last; p++) {
      const first = bytes[p] as number
      if (first === ESCAPE) {
        p++
        if (isInClass(byte, bytes[p] as number)) return !isNegated
      } else if (bytes[p + 1] === DASH && p + 2 < last) {
        p += 2
        if (first <= byte && byte <= (bytes[p] as number)) return !isNegated
      } else if (first === byte) return !isNegated
    }
    return isNegated
  }
}

const isDigit = (byte: number) => byte >= ZERO && byte <= NINE

function isInClass(byte: number, letter: number): boolean {
  const members = MEMBERS[letter]
  return members === undefined ? letter === byte : members[byte] === 1
}
