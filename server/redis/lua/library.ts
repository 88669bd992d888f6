/** Makes libraries that are written in JavaScript available to Lua scripts. */
import { LUA_GLOBALS_INDEX, LUA_TYPE, type LuaVm, NULL_POINTER } from './lua-vm.ts'
import type { LuaFunction } from './web-assembly.ts'

/** The entries of a library. Null becomes the pointer that represents JSON's `null`. */
export type LuaLibrary = Readonly<Record<string, LuaFunction | string | number | null>>

/**
 * Adds libraries to the globals; the name `_G` means the globals themselves. Existing entries are replaced.
 * Each call of an added function counts as work.
 */
export function registerLuaLibraries(lua: LuaVm, libraries: Readonly<Record<string, LuaLibrary>>): void {
  const { api, main } = lua
  const entries = Object.values(libraries).flatMap((library) => Object.values(library))
  const functions = entries.filter((entry) => typeof entry === 'function')
  let nextFunctionAddress = lua.addFunctions(functions.map((func) => withCallCost(lua, func)))
  for (const [name, library] of Object.entries(libraries)) {
    pushLibrary(lua, name)
    for (const [key, entry] of Object.entries(library)) {
      lua.pushText(main, key)
      if (typeof entry === 'function') api.lua_pushcclosure(main, nextFunctionAddress++, 0)
      else if (typeof entry === 'string') lua.pushText(main, entry)
      else if (typeof entry === 'number') api.lua_pushnumber(main, entry)
      else api.lua_pushlightuserdata(main, NULL_POINTER)
      api.lua_rawset(main, -3)
    }
    api.lua_settop(main, -2)
  }
}

/** The units of work for a call from Lua into JavaScript. */
const COST_OF_CALL = 0.2

/** Wraps a function so that each call counts as work. Lua's own counter does not cover JavaScript. */
const withCallCost =
  (lua: LuaVm, func: LuaFunction): LuaFunction =>
  (thread) => {
    lua.spend(COST_OF_CALL)
    return func(thread)
  }

/** Pushes the table of a library, and creates the table if it does not exist. */
function pushLibrary(lua: LuaVm, name: string): void {
  const { api, main } = lua
  lua.pushText(main, name)
  api.lua_rawget(main, LUA_GLOBALS_INDEX)
  if (api.lua_type(main, -1) !== LUA_TYPE.nil) return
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
