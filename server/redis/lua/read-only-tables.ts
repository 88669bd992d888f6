/**
 * Read-only tables for the globals and the libraries, which all scripts share.
 *
 * Lua 5.1 has no read-only tables. So a script sees an empty proxy table, whose metatable forwards reads to
 * the real table. No key exists in the proxy, so the metatable also sees every write, and refuses it. A few
 * Lua functions ignore metatables, so they are replaced by versions that handle these proxies.
 */
import { LUA_GLOBALS_INDEX, LUA_TYPE, type LuaVm } from './lua-vm.ts'
import type { LuaFunction } from './web-assembly.ts'

const READ_ONLY_ERROR = 'Attempt to modify a readonly table'

export class LuaReadOnlyTableGuard {
  readonly #lua: LuaVm
  /**
   * The addresses of the proxy tables. They stay valid, because the tables are reachable from the globals.
   */
  readonly #proxies = new Set<number>()
  readonly #refuseWriteAddress: number
  readonly #refuseMissingGlobalAddress: number

  constructor(lua: LuaVm) {
    this.#lua = lua
    const refuseWrite: LuaFunction = (thread) => lua.fail(thread, READ_ONLY_ERROR)
    const refuseMissingGlobal: LuaFunction = (thread) =>
      lua.fail(
        thread,
        `Script attempted to access nonexistent global variable '${lua.messageText(thread, 2)}'`,
      )
    this.#refuseWriteAddress = lua.addFunctions([refuseWrite, refuseMissingGlobal])
    this.#refuseMissingGlobalAddress = this.#refuseWriteAddress + 1
  }

  /** True if the first argument of the called Lua function is one of the read-only tables. */
  isFirstArgumentReadOnly(thread: number): boolean {
    return this.#proxies.has(this.#lua.api.lua_topointer(thread, 1))
  }

  /** Replaces the table on top of the stack by one that cannot be changed. */
  makeReadOnly(): void {
    const { api, main } = this.#lua
    // In Lua: setmetatable({}, {__index = real, __newindex = refuseWrite})
    api.lua_createtable(main, 0, 0)
    this.#proxies.add(api.lua_topointer(main, -1))
    api.lua_createtable(main, 0, 2)
    this.#lua.pushText(main, '__index')
    api.lua_pushvalue(main, -4)
    api.lua_rawset(main, -3)
    this.#lua.pushText(main, '__newindex')
    api.lua_pushcclosure(main, this.#refuseWriteAddress, 0)
    api.lua_rawset(main, -3)
    api.lua_setmetatable(main, -2)
    api.lua_remove(main, -2)
  }

  /**
   * Makes the table of globals and every library table read-only, and makes reading an undefined global an
   * error. Leaves the real, writable table of globals on the Lua stack.
   */
  makeGlobalsReadOnly(): void {
    const { api, main } = this.#lua
    const names: string[] = []
    // Collect the names of the globals that are tables. `_G` is one of them.
    api.lua_pushvalue(main, LUA_GLOBALS_INDEX)
    api.lua_pushnil(main)
    while (api.lua_next(main, -2) !== 0) {
      const isLibrary = api.lua_type(main, -1) === LUA_TYPE.table
      api.lua_settop(main, -2)
      if (isLibrary) names.push(this.#lua.text(main, -1))
    }
    // In Lua: globals[name] = makeReadOnly(globals[name]). Scripts get the proxy of `_G` as their globals.
    for (const name of names) {
      this.#lua.pushText(main, name)
      this.#lua.pushText(main, name)
      api.lua_rawget(main, -3)
      this.makeReadOnly()
      if (name === '_G') {
        api.lua_pushvalue(main, -1)
        api.lua_replace(main, LUA_GLOBALS_INDEX)
      }
      api.lua_rawset(main, -3)
    }
    // In Lua: setmetatable(globals, {__index = refuseMissingGlobal})
    api.lua_createtable(main, 0, 1)
    this.#lua.pushText(main, '__index')
    api.lua_pushcclosure(main, this.#refuseMissingGlobalAddress, 0)
    api.lua_rawset(main, -3)
    api.lua_setmetatable(main, -2)
  }

  /** Wraps a function that changes its first argument, so that it refuses a read-only table. */
  wrapWriter(original: LuaFunction): LuaFunction {
    return (thread) => {
      if (!this.isFirstArgumentReadOnly(thread)) return original(thread)
      this.#lua.pushText(thread, READ_ONLY_ERROR)
      return this.#lua.raise(thread)
    }
  }

  /**
   * Wraps a function so that it reads the real table behind a proxy. The function must not return that table.
   */
  wrapReader(original: LuaFunction): LuaFunction {
    return (thread) => {
      if (this.isFirstArgumentReadOnly(thread)) this.#replaceProxyByRealTable(thread)
      return original(thread)
    }
  }

  #replaceProxyByRealTable(thread: number): void {
    const { api } = this.#lua
    api.lua_getmetatable(thread, 1)
    this.#lua.pushText(thread, '__index')
    api.lua_rawget(thread, -2)
    api.lua_replace(thread, 1)
    api.lua_settop(thread, -2)
  }
}
