/** Converts the reply of a Redis command to a Lua value, by the rules of Redis 7. */
import { CR, CRLF_BYTES, MINUS, ZERO } from '../../../protocol/resp-bytes.ts'
import type { LuaVm } from './lua-vm.ts'

/** A verbatim string begins with its format, such as `txt`. */
export const VERBATIM_FORMAT_BYTES = 3
/** A double represents an integer with this many digits exactly. */
const EXACT_DIGITS = 15

/** The number of stack slots that one level of a nested reply needs. */
const STACK_SLOTS_PER_LEVEL = 10

/** Reads one reply in RESP. */
export class ReplyToLuaConverter {
  readonly #lua: LuaVm
  #bytes: Uint8Array = new Uint8Array()
  #at = 0

  constructor(lua: LuaVm) {
    this.#lua = lua
  }

  /** Pushes the Lua value of the reply with which these bytes begin. */
  push(thread: number, reply: Uint8Array): void {
    this.#bytes = reply
    this.#at = 0
    this.#pushValue(thread)
  }

  #pushValue(thread: number): void {
    const lua = this.#lua
    const type = String.fromCharCode(this.#bytes[this.#at++] as number)
    switch (type) {
      case ':': // integer
        lua.api.lua_pushnumber(thread, this.#readInteger())
        return
      case '$': {
        // A bulk string. A negative length means null, which scripts see as `false`.
        const length = this.#readInteger()
        if (length < 0) lua.api.lua_pushboolean(thread, 0)
        else this.#pushBulk(thread, length)
        return
      }
      case '*': // array
        return this.#pushArray(thread, this.#readInteger())
      case '+': // status
        return pushSingleFieldTable(lua, thread, 'ok', this.#readLine())
      case '-': // error
        return pushLuaErrorTable(lua, thread, `-${this.#readLine()}`)
      default:
        return this.#pushResp3Value(thread, type)
    }
  }

  /** Reads a type that only RESP3 has. */
  #pushResp3Value(thread: number, type: string): void {
    const { api } = this.#lua
    switch (type) {
      case '_': // null
        this.#readLine()
        api.lua_pushnil(thread)
        return
      case '#': // boolean
        api.lua_pushboolean(thread, this.#readLine().startsWith('t') ? 1 : 0)
        return
      case ',': // double
        api.lua_createtable(thread, 0, 1)
        this.#lua.pushText(thread, 'double')
        api.lua_pushnumber(thread, toDouble(this.#readLine()))
        api.lua_rawset(thread, -3)
        return
      case '(': // big number
        return pushSingleFieldTable(this.#lua, thread, 'big_number', this.#readLine())
      case '=': // verbatim string
        return this.#pushVerbatim(thread, this.#readInteger())
      case '%': // map
        return this.#pushPairs(thread, 'map', this.#readInteger())
      case '~': // set
        return this.#pushPairs(thread, 'set', this.#readInteger())
      default:
        throw new Error(`a reply in RESP cannot begin with '${type}'`)
    }
  }

  #pushBulk(thread: number, length: number): void {
    const end = this.#at + length
    this.#lua.pushBytes(thread, this.#bytes, this.#at, end)
    this.#at = end + CRLF_BYTES
  }

  /** Pushes an array. A negative count means null, which scripts see as `false`. */
  #pushArray(thread: number, count: number): void {
    const { api } = this.#lua
    if (count < 0) {
      api.lua_pushboolean(thread, 0)
      return
    }
    api.luaL_checkstack(thread, STACK_SLOTS_PER_LEVEL, this.#lua.constantAddress('too deep reply'))
    api.lua_createtable(thread, count, 0)
    for (let i = 1; i <= count; i++) {
      this.#pushValue(thread)
      api.lua_rawseti(thread, -2, i)
    }
  }

  /** A map becomes `{map = {...}}`, and a set becomes `{set = {member = true, ...}}`. */
  #pushPairs(thread: number, type: 'map' | 'set', count: number): void {
    const { api } = this.#lua
    api.luaL_checkstack(thread, STACK_SLOTS_PER_LEVEL, this.#lua.constantAddress('too deep reply'))
    api.lua_createtable(thread, 0, 1)
    this.#lua.pushText(thread, type)
    // Do not preallocate the table. That would change the order in which scripts iterate over it.
    api.lua_createtable(thread, 0, 0)
    for (let i = 0; i < count; i++) {
      this.#pushValue(thread)
      if (type === 'map') this.#pushValue(thread)
      else api.lua_pushboolean(thread, 1)
      api.lua_rawset(thread, -3)
    }
    api.lua_rawset(thread, -3)
  }

  /** Pushes a verbatim string as `{verbatim_string = {format = ..., string = ...}}`. */
  #pushVerbatim(thread: number, length: number): void {
    const { api } = this.#lua
    const start = this.#at
    api.lua_createtable(thread, 0, 1)
    this.#lua.pushText(thread, 'verbatim_string')
    api.lua_createtable(thread, 0, 2)
    this.#lua.pushText(thread, 'format')
    this.#lua.pushBytes(thread, this.#bytes, start, start + VERBATIM_FORMAT_BYTES)
    api.lua_rawset(thread, -3)
    this.#lua.pushText(thread, 'string')
    this.#lua.pushBytes(thread, this.#bytes, start + VERBATIM_FORMAT_BYTES + ':'.length, start + length)
    api.lua_rawset(thread, -3)
    api.lua_rawset(thread, -3)
    this.#at = start + length + CRLF_BYTES
  }

  /** Reads a number up to the end of the line. */
  #readInteger(): number {
    const bytes = this.#bytes
    const start = this.#at
    let at = start
    let number = 0
    if (bytes[at] === MINUS) at++
    for (; bytes[at] !== CR; at++) number = number * 10 + ((bytes[at] as number) - ZERO)
    if (at - start > EXACT_DIGITS) return Number(this.#readLine())
    this.#at = at + CRLF_BYTES
    return bytes[start] === MINUS ? -number : number
  }

  #readLine(): string {
    const start = this.#at
    let end = start
    while (this.#bytes[end] !== CR) end++
    this.#at = end + CRLF_BYTES
    return Buffer.from(this.#bytes.buffer, this.#bytes.byteOffset + start, end - start).toString('latin1')
  }
}

function toDouble(text: string): number {
  if (text === 'inf') return Number.POSITIVE_INFINITY
  return text === '-inf' ? Number.NEGATIVE_INFINITY : Number(text)
}

/** Pushes a table with one field that is a text. */
export function pushSingleFieldTable(lua: LuaVm, thread: number, name: string, text: string): void {
  lua.api.lua_createtable(thread, 0, 1)
  lua.pushText(thread, name)
  lua.pushText(thread, text)
  lua.api.lua_rawset(thread, -3)
}

/**
 * Pushes an error as Redis 7 shows errors to scripts, `{err = 'CODE text'}`.
 *
 * @param text - begins with `-` and the error code, or is a text without a code.
 */
export function pushLuaErrorTable(lua: LuaVm, thread: number, text: string): void {
  const hasCode = text.startsWith('-')
  const space = text.indexOf(' ')
  const code = hasCode && space > 0 ? text.slice(1, space) : 'ERR'
  const message = hasCode ? text.slice(space > 0 ? space + 1 : 1) : text
  // Trim line breaks at both ends. Without its lookbehind, the regular expression would take quadratic time
  // for a text with many line breaks in the middle.
  pushSingleFieldTable(lua, thread, 'err', `${code} ${message.replace(/^[\r\n]+|(?<![\r\n])[\r\n]+$/g, '')}`)
}
