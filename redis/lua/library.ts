/** Libraries for scripts, written in JavaScript. */
import { LUA_GLOBALS_INDEX, LUA_TYPE, type LuaVm } from './lua-vm.ts'
import type { LuaFunction } from './web-assembly.ts'

/** The entries of a library. Null becomes the pointer that represents JSON's `null`. */
export type LuaLibrary = Readonly<Record<string, LuaFunction | string | number | null>>

/**
 * Adds libraries to the globals; `_G` are the globals themselves. Entries that exist already are replaced.
 */
export function registerLuaLibraries(lua: LuaVm, libraries: Readonly<Record<string, LuaLibrary>>): void {
  const { api, main } = lua
  const entries = Object.values(libraries).flatMap((library) => Object.values(library))
  const functions = entries.filter((entry) => typeof entry === 'function')
  let next = lua.addFunctions(functions.map((func) => timed(lua, func)))
  for (const [name, library] of Object.entries(libraries)) {
    pushLibrary(lua, name)
    for (const [key, entry] of Object.entries(library)) {
      lua.pushText(main, key)
      if (typeof entry === 'function') api.lua_pushcclosure(main, next++, 0)
      else if (typeof entry === 'string') lua.pushText(main, entry)
      else if (typeof entry === 'number') api.lua_pushnumber(main, entry)
      else api.lua_pushlightuserdata(main, 0)
      api.lua_rawset(main, -3)
    }
    api.lua_settop(main, -2)
  }
}

/**
 * Wraps a function so that each call checks the time limit. Lua's instruction counter does not cover work in
 * JavaScript.
 */
const timed =
  (lua: LuaVm, func: LuaFunction): LuaFunction =>
  (thread) => {
    lua.checkTime()
    return func(thread)
  }

/**
 * Wraps a library function so that the script's timeout can interrupt it. The function must not call script
 * code or a Redis command, so that an interruption can damage only this Lua instance.
 *
 * Calls with small arguments run without the timeout. Setting up the timeout would cost many times more than
 * the call, and on a busy machine it could fire although the call is short.
 */
export const makeInterruptible =
  (lua: LuaVm, func: LuaFunction): LuaFunction =>
  (thread) =>
    lua.budget === null || hasSmallArguments(lua, thread)
      ? func(thread)
      : lua.budget.interruptible(() => func(thread))

/** Lets the timer interrupt every function of a library. */
export const makeLibraryInterruptible = (lua: LuaVm, library: LuaLibrary): LuaLibrary =>
  Object.fromEntries(
    Object.entries(library).map(([name, entry]) => [
      name,
      typeof entry === 'function' ? makeInterruptible(lua, entry) : entry,
    ]),
  )

const SMALL_BYTES = 8 * 1024
const BYTES_PER_VALUE = 16

function hasSmallArguments(lua: LuaVm, thread: number): boolean {
  let left = SMALL_BYTES
  for (let i = lua.api.lua_gettop(thread); i > 0 && left >= 0; i--) left = without(lua, thread, i, left)
  return left >= 0
}

/** Subtracts the size of a value on the stack from `bytes`. It stops early once the result is negative. */
function without(lua: LuaVm, thread: number, index: number, bytes: number): number {
  const { api } = lua
  const type = api.lua_type(thread, index)
  let left = bytes - BYTES_PER_VALUE
  if (type === LUA_TYPE.string) {
    lua.string(thread, index)
    return left - lua.stringLength
  }
  if (type !== LUA_TYPE.table) return left
  if (api.lua_checkstack(thread, 2) === 0) return -1
  const top = api.lua_gettop(thread)
  api.lua_pushnil(thread)
  while (left >= 0 && api.lua_next(thread, index) !== 0) {
    left = without(lua, thread, top + 2, without(lua, thread, top + 1, left))
    api.lua_settop(thread, top + 1)
  }
  api.lua_settop(thread, top)
  return left
}

/** Pushes the table of a library, and creates the table if it does not exist. */
function pushLibrary(lua: LuaVm, name: string): void {
  const { api, main } = lua
  lua.pushText(main, name)
  api.lua_rawget(main, LUA_GLOBALS_INDEX)
  if (api.lua_type(main, -1) > 0) return
  api.lua_settop(main, -2)
  api.lua_createtable(main, 0, 0)
  lua.pushText(main, name)
  api.lua_pushvalue(main, -2)
  api.lua_rawset(main, LUA_GLOBALS_INDEX)
}

/** Returns a function of Lua's standard library. */
export function getStandardLuaFunction(lua: LuaVm, library: string, name: string): LuaFunction {
  pushLibrary(lua, library)
  lua.pushText(lua.main, name)
  lua.api.lua_rawget(lua.main, -2)
  const func = lua.functionAt(lua.main, -1)
  lua.api.lua_settop(lua.main, -3)
  return func
}
