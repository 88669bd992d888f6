/**
 * A Lua instance that runs scripts one after another. No script can leave variables or settings behind for
 * the next. As in Redis, the scripts share the sequence of `math.random`.
 */

import { sha1 } from '../programs/sha1.ts'
import { ScriptLimitError } from '../resp/reply-error.ts'
import type { ReplyWriter } from '../resp/reply-writer.ts'
import { createLuaStandardLibraryOverrides, openStandardLibraries } from './base-library.ts'
import { createLuaBitLibrary } from './bit.ts'
import { createLuaCjsonLibrary } from './cjson.ts'
import { createLuaCmsgpackLibrary } from './cmsgpack.ts'
import { type LuaLibrary, registerLuaLibraries } from './library.ts'
import { LuaToReplyConverter } from './lua-to-reply.ts'
import { LUA_GLOBALS_INDEX, LUA_REGISTRY_INDEX, LUA_TYPE, LuaVm } from './lua-vm.ts'
import { LuaReadOnlyTableGuard } from './read-only-tables.ts'
import { LuaRedisLibrary, type LuaScriptInvocation, type RedisCallHandler } from './redis-library.ts'
import { pushSingleFieldTable } from './reply-to-lua.ts'
import { withoutShebang } from './shebang.ts'
import { createLuaStringLibraryOverrides, wrapNativeStringFunctions } from './string-library.ts'
import { createLuaStructLibrary } from './struct.ts'

/** The stack indexes of the values that stay on the main thread's stack between scripts. */
const ON_ERROR = 1
const REAL_GLOBALS = 2
const KEYS_NAME = 3
const ARGV_NAME = 4
const READ_ONLY_GLOBALS = 5
const IDLE_STACK_TOP = READ_ONLY_GLOBALS

/** The size of Lua 5.1's C struct `lua_Debug`, and the byte offsets of three of its fields. */
const DEBUG_BYTES = 100
const WHAT_OFFSET = 12
const SOURCE_OFFSET = 16
const LINE_OFFSET = 20
/** The statuses of `lua_pcall` after success, and when Lua has run out of memory. */
const LUA_OK = 0
const LUA_ERRMEM = 4

/** The libraries that are implemented in JavaScript. */
const ownLibraries = (lua: LuaVm): Readonly<Record<string, LuaLibrary>> => ({
  string: createLuaStringLibraryOverrides(lua),
  bit: createLuaBitLibrary(lua),
  struct: createLuaStructLibrary(lua),
  cjson: createLuaCjsonLibrary(lua),
  cmsgpack: createLuaCmsgpackLibrary(lua),
})

type CompileResult =
  /** `reference` is the key under which Lua's registry keeps the compiled script. */
  | { readonly type: 'compiled'; readonly reference: number }
  | { readonly type: 'failed'; readonly message: string }

export class LuaSandbox {
  readonly lua: LuaVm
  readonly #redis: LuaRedisLibrary
  readonly #replyConverter: LuaToReplyConverter
  readonly #debugAddress: number
  /** The location of the error that ended the script, in Redis's format. */
  #errorLocation: string | null = null

  constructor(memoryBytesMax: number) {
    this.lua = new LuaVm(memoryBytesMax)
    const { lua } = this
    const { api, main } = lua
    this.#redis = new LuaRedisLibrary(lua)
    this.#replyConverter = new LuaToReplyConverter(lua)
    this.#debugAddress = api.malloc(DEBUG_BYTES)
    openStandardLibraries(lua)
    const readOnlyGuard = new LuaReadOnlyTableGuard(lua)
    registerLuaLibraries(lua, this.#redis.libraries())
    registerLuaLibraries(lua, createLuaStandardLibraryOverrides(lua, readOnlyGuard))
    registerLuaLibraries(lua, ownLibraries(lua))
    registerLuaLibraries(lua, { string: wrapNativeStringFunctions(lua) })
    // Fill the stack from `ON_ERROR` to `READ_ONLY_GLOBALS`, in that order.
    api.lua_pushcclosure(main, lua.addFunctions([(thread) => this.#onError(thread)]), 0)
    readOnlyGuard.makeGlobalsReadOnly()
    lua.pushText(main, 'KEYS')
    lua.pushText(main, 'ARGV')
    api.lua_pushvalue(main, LUA_GLOBALS_INDEX)
  }

  compile(source: string): CompileResult {
    const { api, main } = this.lua
    if (this.lua.compile(main, withoutShebang(source), '@user_script'))
      return { type: 'compiled', reference: api.luaL_ref(main, LUA_REGISTRY_INDEX) }
    const message = this.lua.messageText(main, -1)
    api.lua_settop(main, IDLE_STACK_TOP)
    return { type: 'failed', message }
  }

  /** Frees a compiled script. */
  forget(reference: number): void {
    this.lua.api.luaL_unref(this.lua.main, LUA_REGISTRY_INDEX, reference)
  }

  /**
   * Runs a compiled script and writes its reply.
   * @returns the error that has ended the script, or null.
   * @throws {ScriptLimitError} the script has used up its memory.
   */
  run(
    reference: number,
    { source, keys, args, isAllowed }: LuaScriptInvocation,
    call: RedisCallHandler,
    reply: ReplyWriter,
  ): string | null {
    const { api, main } = this.lua
    this.#errorLocation = null
    this.#redis.begin(call, isAllowed)
    this.#setList(KEYS_NAME, keys)
    this.#setList(ARGV_NAME, args)
    api.lua_rawgeti(main, LUA_REGISTRY_INDEX, reference)
    const status = api.lua_pcall(main, 0, 1, ON_ERROR)
    if (status === LUA_ERRMEM) throw new ScriptLimitError('ERR not enough memory')
    const error = status === LUA_OK ? null : this.#errorText(source)
    if (status === LUA_OK) this.#replyConverter.write(reply, this.#redis.protocol)
    api.lua_settop(main, IDLE_STACK_TOP)
    this.#redis.end()
    return error
  }

  /** Sets the Lua global `KEYS` or `ARGV` to a list of strings. */
  #setList(nameStackIndex: number, texts: readonly string[]): void {
    const { api, main } = this.lua
    api.lua_pushvalue(main, nameStackIndex)
    api.lua_createtable(main, texts.length, 0)
    for (let i = 0; i < texts.length; i++) {
      this.lua.pushText(main, texts[i] as string)
      api.lua_rawseti(main, -2, i + 1)
    }
    api.lua_rawset(main, REAL_GLOBALS)
  }

  /** Handles an uncaught Lua error: records its location, and converts it to `{err = 'CODE text'}`. */
  #onError(thread: number): number {
    const { lua } = this
    const { api } = lua
    this.#errorLocation = this.#findLocation(thread)
    if (api.lua_type(thread, 1) === LUA_TYPE.table) return 1
    pushSingleFieldTable(lua, thread, 'err', `ERR ${this.#describeError(thread)}`)
    return 1
  }

  #describeError(thread: number): string {
    const { api } = this.lua
    const type = api.lua_type(thread, 1)
    if (type === LUA_TYPE.boolean) return api.lua_toboolean(thread, 1) === 1 ? 'true' : 'false'
    if (type === LUA_TYPE.string || type === LUA_TYPE.number) return this.lua.messageText(thread, 1)
    return this.lua.typeName(thread, 1)
  }

  /** Finds the line of the error. For an error in a C function, that is the line of the call. */
  #findLocation(thread: number): string | null {
    const { api } = this.lua
    const request = this.lua.constantAddress('Sl') // asks `lua_getinfo` for the source and the line
    const field = (offset: number) => this.lua.integerAt(this.#debugAddress + offset)
    for (let level = 1; api.lua_getstack(thread, level, this.#debugAddress) === 1; level++) {
      api.lua_getinfo(thread, request, this.#debugAddress)
      if (this.lua.textAt(field(WHAT_OFFSET)) !== 'C')
        return `${this.lua.textAt(field(SOURCE_OFFSET))}:${field(LINE_OFFSET)}`
    }
    return null
  }

  /** Formats the error on top of the stack as Redis does, with the script's hash and the error's location. */
  #errorText(source: string): string {
    const { lua } = this
    const { api, main } = lua
    const type = api.lua_type(main, -1)
    let text = `ERR ${type === LUA_TYPE.string ? lua.messageText(main, -1) : 'the script failed without an error message'}`
    if (type === LUA_TYPE.table) {
      lua.pushText(main, 'err')
      api.lua_rawget(main, -2)
      if (api.lua_isstring(main, -1) === 1) text = lua.messageText(main, -1)
    }
    if (this.#errorLocation === null) return text
    lua.spendBytes(source.length)
    const hash = sha1(Buffer.from(source, 'latin1'))
    return `${text} script: ${hash}, on ${this.#errorLocation}.`
  }
}
