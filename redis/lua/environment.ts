/** A Lua instance that runs scripts one after another. No script can leave state behind for the next. */

import { sha1 } from '../programs/sha1.ts'
import type { ReplyWriter } from '../resp/reply-writer.ts'
import { baseLibraries, openBase } from './base-library.ts'
import { bitLibrary } from './bit.ts'
import { jsonLibrary } from './cjson.ts'
import { messagePackLibrary } from './cmsgpack.ts'
import { addLibraries, allInterruptible, type Library } from './library.ts'
import { LuaToReply } from './lua-to-reply.ts'
import { GLOBALS, Machine, REGISTRY, TYPE } from './machine.ts'
import { type CallRedis, RedisLibrary, type ScriptCall } from './redis-library.ts'
import { pushField } from './reply-to-lua.ts'
import { SealedTables } from './sealed-tables.ts'
import { withoutShebang } from './shebang.ts'
import { positionFunctions, stringLibrary } from './string-library.ts'
import { structLibrary } from './struct.ts'
import { ScriptStopped } from './time-budget.ts'

/** The stack indexes of the values that stay on the main thread's stack between scripts. */
const [ON_ERROR, REAL_GLOBALS, KEYS, ARGV, SEALED_GLOBALS] = [1, 2, 3, 4, 5]
const KEPT = SEALED_GLOBALS

/** The size of Lua 5.1's C struct `lua_Debug`, and the byte offsets of three of its fields. */
const [DEBUG_BYTES, WHAT, SOURCE, LINE] = [100, 12, 16, 20]
const NOT_ENOUGH_MEMORY = 4

export interface EnvironmentOptions {
  readonly memoryBytesMax: number
  /** Creates additional libraries, for tests. */
  readonly moreLibraries?: (lua: Machine) => Readonly<Record<string, Library>>
}

/** The libraries that are implemented in JavaScript. */
const ownLibraries = (lua: Machine): Readonly<Record<string, Library>> => ({
  string: stringLibrary(lua),
  bit: bitLibrary(lua),
  struct: structLibrary(lua),
  cjson: jsonLibrary(lua),
  cmsgpack: messagePackLibrary(lua),
})

export class Environment {
  readonly lua: Machine
  readonly #redis: RedisLibrary
  readonly #replies: LuaToReply
  readonly #debugAt: number
  /** The location of the error that ended the script, in Redis's format. */
  #location = ''

  constructor({ memoryBytesMax, moreLibraries }: EnvironmentOptions) {
    this.lua = new Machine(memoryBytesMax)
    const { lua } = this
    const { api, main } = lua
    this.#redis = new RedisLibrary(lua)
    this.#replies = new LuaToReply(lua)
    this.#debugAt = api.malloc(DEBUG_BYTES)
    openBase(lua)
    const sealed = new SealedTables(lua)
    addLibraries(lua, this.#redis.libraries())
    addLibraries(lua, baseLibraries(lua, sealed))
    const own = Object.entries({ ...ownLibraries(lua), ...moreLibraries?.(lua) })
    addLibraries(
      lua,
      Object.fromEntries(own.map(([name, library]) => [name, allInterruptible(lua, library)])),
    )
    addLibraries(lua, { string: positionFunctions(lua) })
    api.lua_pushcclosure(main, lua.addFunctions([(thread) => this.#onError(thread)]), 0)
    sealed.sealGlobals()
    lua.pushText(main, 'KEYS')
    lua.pushText(main, 'ARGV')
    api.lua_pushvalue(main, GLOBALS)
  }

  /**
   * Compiles a script.
   * @returns a reference to the compiled script in Lua's registry, or the error message.
   */
  compile(source: string): number | string {
    const { api, main } = this.lua
    if (this.lua.compile(main, withoutShebang(source), '@user_script') === 0)
      return api.luaL_ref(main, REGISTRY)
    const error = this.lua.line(main, -1)
    api.lua_settop(main, KEPT)
    return error
  }

  forget(script: number): void {
    this.lua.api.luaL_unref(this.lua.main, REGISTRY, script)
  }

  /** Runs a compiled script and writes its reply. @returns the error that has ended it, or null. */
  run(
    script: number,
    { source, keys, args, isAllowed }: ScriptCall,
    call: CallRedis,
    reply: ReplyWriter,
  ): string | null {
    const { api, main } = this.lua
    this.#location = ''
    this.#redis.begin(call, isAllowed)
    this.#setList(KEYS, keys)
    this.#setList(ARGV, args)
    api.lua_rawgeti(main, REGISTRY, script)
    const status = api.lua_pcall(main, 0, 1, ON_ERROR)
    if (status === NOT_ENOUGH_MEMORY) throw new ScriptStopped('ERR not enough memory')
    const error = status === 0 ? null : this.#errorText(source)
    if (status === 0) this.#replies.write(reply, this.#redis.protocol)
    api.lua_settop(main, KEPT)
    this.#redis.end()
    return error
  }

  /**
   * Sets the Lua global `KEYS` or `ARGV` to a list of strings. `name` is the stack index of the global's
   * name.
   */
  #setList(name: number, texts: readonly string[]): void {
    const { api, main } = this.lua
    api.lua_pushvalue(main, name)
    api.lua_createtable(main, texts.length, 0)
    for (let i = 0; i < texts.length; i++) {
      this.lua.pushText(main, texts[i] as string)
      api.lua_rawseti(main, -2, i + 1)
    }
    api.lua_rawset(main, REAL_GLOBALS)
  }

  /** The error handler for uncaught Lua errors. It converts the error to `{err = 'CODE text'}`. */
  #onError(thread: number): number {
    const { lua } = this
    const { api } = lua
    this.#location = this.#findLocation(thread)
    if (api.lua_type(thread, 1) === TYPE.table) return 1
    pushField(lua, thread, 'err', `ERR ${this.#describe(thread)}`)
    return 1
  }

  #describe(thread: number): string {
    const { api } = this.lua
    const type = api.lua_type(thread, 1)
    if (type === TYPE.boolean) return api.lua_toboolean(thread, 1) === 1 ? 'true' : 'false'
    if (type === TYPE.string || type === TYPE.number) return this.lua.line(thread, 1)
    return this.lua.typeName(thread, 1)
  }

  /** Finds the line of the error. For an error in a C function, that is the line of the call. */
  #findLocation(thread: number): string {
    const { api } = this.lua
    const what = this.lua.name('Sl')
    const field = (offset: number) => this.lua.integerAt(this.#debugAt + offset)
    for (let level = 1; api.lua_getstack(thread, level, this.#debugAt) === 1; level++) {
      api.lua_getinfo(thread, what, this.#debugAt)
      if (this.lua.textAt(field(WHAT)) !== 'C') return `${this.lua.textAt(field(SOURCE))}:${field(LINE)}`
    }
    return ''
  }

  #errorText(source: string): string {
    const { lua } = this
    const { api, main } = lua
    const type = api.lua_type(main, -1)
    let text = `ERR ${type === TYPE.string ? lua.line(main, -1) : 'the script has failed without a text'}`
    if (type === TYPE.table) {
      lua.pushText(main, 'err')
      api.lua_rawget(main, -2)
      if (api.lua_isstring(main, -1) === 1) text = lua.line(main, -1)
    }
    if (this.#location === '') return text
    const name = sha1(Buffer.from(source, 'latin1'))
    return `${text} script: ${name}, on ${this.#location}.`
  }
}
