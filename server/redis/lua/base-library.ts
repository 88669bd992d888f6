/**
 * Replacements for functions of Lua's base, `table` and `math` libraries. Unlike the originals, they cannot
 * change state that outlives a script, and they convert integers as Redis does (see integers.ts). As in Lua's
 * C API, each function pushes its results on the stack of `thread`, and returns their number.
 */
import { withArgumentsCastToInt, wrapLuaTonumber } from './integers.ts'
import { getStandardLuaFunction, type LuaLibrary } from './library.ts'
import { LUA_ALL_RESULTS, LUA_GLOBALS_INDEX, LUA_REGISTRY_INDEX, LUA_TYPE, type LuaVm } from './lua-vm.ts'
import type { LuaReadOnlyTableGuard } from './read-only-tables.ts'
import type { LuaFunction } from './web-assembly.ts'

const COLLECT_OPTIONS = ['collect', 'count', 'stop', 'restart', 'step', 'setpause', 'setstepmul']
/** The option with which `lua_gc` returns the memory in use, in KiB. */
const LUA_GCCOUNT = 3

/** Functions that Redis does not offer. */
const REMOVED_FUNCTIONS = ['dofile', 'loadfile', 'print', 'newproxy', 'getfenv', 'setfenv']

/** Opens Lua's base, `table`, `string` and `math` libraries, without the `REMOVED_FUNCTIONS`. */
export function openStandardLibraries(lua: LuaVm): void {
  const { api, main } = lua
  for (const open of [api.luaopen_base, api.luaopen_table, api.luaopen_string, api.luaopen_math]) open(main)
  for (const name of REMOVED_FUNCTIONS) {
    lua.pushText(main, name)
    api.lua_pushnil(main)
    api.lua_rawset(main, LUA_GLOBALS_INDEX)
  }
  api.lua_settop(main, 0)
}

/** Returns the replacements by library. Call it while the globals still hold Lua's own functions. */
export function createLuaStandardLibraryOverrides(
  lua: LuaVm,
  readOnlyGuard: LuaReadOnlyTableGuard,
): Readonly<Record<string, LuaLibrary>> {
  const base = (name: string) => getStandardLuaFunction(lua, '_G', name)
  const table = (name: string) => getStandardLuaFunction(lua, 'table', name)
  const math = (name: string) => getStandardLuaFunction(lua, 'math', name)
  const insert = table('insert')
  const insertAt = withArgumentsCastToInt(lua, insert, 2)
  return {
    _G: {
      rawset: readOnlyGuard.wrapWriter(base('rawset')),
      setmetatable: readOnlyGuard.wrapWriter(base('setmetatable')),
      rawget: readOnlyGuard.wrapReader(base('rawget')),
      next: readOnlyGuard.wrapReader(base('next')),
      pairs: pairs(lua, readOnlyGuard),
      ipairs: ipairs(lua),
      getmetatable: getMetatable(lua, readOnlyGuard, base('getmetatable')),
      pcall: (thread) => pcall(lua, thread),
      load: (thread) => load(lua, thread),
      loadstring: (thread) => loadString(lua, thread),
      collectgarbage: (thread) => collectGarbage(lua, thread),
      // The numbers are the positions of the integer arguments.
      unpack: withArgumentsCastToInt(lua, base('unpack'), 2, 3),
      select: withArgumentsCastToInt(lua, base('select'), 1),
      error: withArgumentsCastToInt(lua, base('error'), 2),
      tonumber: wrapLuaTonumber(lua, base('tonumber')),
    },
    table: {
      // Only with three arguments is the second one a position.
      insert: readOnlyGuard.wrapWriter((thread) =>
        (lua.api.lua_gettop(thread) === 3 ? insertAt : insert)(thread),
      ),
      remove: withArgumentsCastToInt(lua, table('remove'), 2),
      concat: withArgumentsCastToInt(lua, table('concat'), 3, 4),
    },
    math: {
      ldexp: withArgumentsCastToInt(lua, math('ldexp'), 2),
      frexp: frexp(lua, math('frexp')),
    },
  }
}

/**
 * Implements `pairs`. For an ordinary table it returns Lua's own `next`, which is fast. Only the read-only
 * library tables need our slower iterator.
 */
function pairs(lua: LuaVm, readOnlyGuard: LuaReadOnlyTableGuard): LuaFunction {
  const { api, main } = lua
  lua.pushText(main, 'next')
  api.lua_rawget(main, LUA_GLOBALS_INDEX)
  const originalNextReference = api.luaL_ref(main, LUA_REGISTRY_INDEX)
  return (thread) => {
    api.luaL_checktype(thread, 1, LUA_TYPE.table)
    if (readOnlyGuard.isFirstArgumentReadOnly(thread)) {
      lua.pushText(thread, 'next')
      api.lua_gettable(thread, LUA_GLOBALS_INDEX)
    } else api.lua_rawgeti(thread, LUA_REGISTRY_INDEX, originalNextReference)
    api.lua_pushvalue(thread, 1)
    api.lua_pushnil(thread)
    return 3
  }
}

/**
 * Implements `ipairs`. A script can call the returned iterator with any number as the index, so the iterator
 * first converts that number to a C `int`, as in Redis.
 */
function ipairs(lua: LuaVm): LuaFunction {
  const { api, main } = lua
  // Lua does not export the iterator, so get it by calling `ipairs({})`. The registry keeps its wrapper.
  lua.pushText(main, 'ipairs')
  api.lua_rawget(main, LUA_GLOBALS_INDEX)
  api.lua_createtable(main, 0, 0)
  api.lua_call(main, 1, 1)
  api.lua_pushcclosure(main, lua.addFunctions([withArgumentsCastToInt(lua, lua.functionAt(main, -1), 2)]), 0)
  const iteratorReference = api.luaL_ref(main, LUA_REGISTRY_INDEX)
  api.lua_settop(main, -2)
  return (thread) => {
    api.luaL_checktype(thread, 1, LUA_TYPE.table)
    api.lua_rawgeti(thread, LUA_REGISTRY_INDEX, iteratorReference)
    api.lua_pushvalue(thread, 1)
    api.lua_pushnumber(thread, 0)
    return 3
  }
}

/**
 * Implements `math.frexp`. For infinity and NaN it returns the exponent 0. The original leaves the exponent
 * uninitialized, and would return a value from an earlier call.
 */
const frexp =
  ({ api }: LuaVm, original: LuaFunction): LuaFunction =>
  (thread) => {
    const resultCount = original(thread)
    if (Number.isFinite(api.lua_tonumber(thread, -2))) return resultCount
    api.lua_pushnumber(thread, 0)
    api.lua_replace(thread, -2)
    return resultCount
  }

/**
 * Implements `getmetatable`. For a library table it returns nil. For a string it returns a new copy of the
 * metatable that all strings share.
 */
function getMetatable(lua: LuaVm, readOnlyGuard: LuaReadOnlyTableGuard, original: LuaFunction): LuaFunction {
  const { api } = lua
  return (thread) => {
    if (api.lua_type(thread, 1) === LUA_TYPE.string) {
      api.lua_createtable(thread, 0, 1)
      lua.pushText(thread, '__index')
      lua.pushText(thread, 'string')
      api.lua_gettable(thread, LUA_GLOBALS_INDEX)
      api.lua_rawset(thread, -3)
    } else if (readOnlyGuard.isFirstArgumentReadOnly(thread)) api.lua_pushnil(thread)
    else return original(thread)
    return 1
  }
}

/** Implements `pcall` as Redis does: for an error table `{err = text}`, it returns the text. */
function pcall(lua: LuaVm, thread: number): number {
  const { api } = lua
  const count = api.lua_gettop(thread)
  if (count === 0) return lua.failArgument(thread, 1, 'value expected')
  api.lua_pushboolean(thread, 1)
  api.lua_insert(thread, 1)
  if (api.lua_pcall(thread, count - 1, LUA_ALL_RESULTS, 0) !== 0) {
    api.lua_remove(thread, 1)
    if (api.lua_type(thread, -1) === LUA_TYPE.table) {
      lua.pushText(thread, 'err')
      api.lua_gettable(thread, -2)
      if (api.lua_isstring(thread, -1) === 1) api.lua_replace(thread, -2)
    }
    api.lua_pushboolean(thread, 0)
    api.lua_insert(thread, 1)
  }
  return api.lua_gettop(thread)
}

/** Implements `loadstring(source, name)`. As in Lua, the name defaults to the source. */
function loadString(lua: LuaVm, thread: number): number {
  const source = lua.argumentText(thread, 1)
  const name = lua.api.lua_type(thread, 2) > LUA_TYPE.nil ? lua.argumentText(thread, 2) : source
  return compile(lua, thread, source, name)
}

/** Pushes the compiled function, or nil and the error. Returns the number of pushed values. */
function compile(lua: LuaVm, thread: number, source: string, name: string): number {
  if (lua.compile(thread, source, name)) return 1
  lua.api.lua_pushnil(thread)
  lua.api.lua_insert(thread, -2)
  return 2
}

/** Implements `load`: calls a function until it returns no more text, and compiles the concatenated text. */
function load(lua: LuaVm, thread: number): number {
  const { api } = lua
  api.luaL_checktype(thread, 1, LUA_TYPE.function)
  const name = api.lua_type(thread, 2) === LUA_TYPE.string ? lua.text(thread, 2) : '=(load)'
  api.lua_settop(thread, 1)
  let source = ''
  for (;;) {
    api.lua_pushvalue(thread, 1)
    api.lua_call(thread, 0, 1)
    const type = api.lua_type(thread, -1)
    if (type !== LUA_TYPE.nil && api.lua_isstring(thread, -1) === 0)
      return lua.fail(thread, 'reader function must return a string')
    const piece = lua.text(thread, -1)
    if (piece === '') break
    lua.checkSize(source.length + piece.length)
    source += piece
    api.lua_settop(thread, 1)
  }
  return compile(lua, thread, source, name)
}

/** Implements `collectgarbage`. Collection is automatic, and scripts cannot change its shared settings. */
function collectGarbage(lua: LuaVm, thread: number): number {
  const { api } = lua
  const option = api.lua_type(thread, 1) > LUA_TYPE.nil ? lua.argumentText(thread, 1) : 'collect'
  if (!COLLECT_OPTIONS.includes(option)) return lua.failArgument(thread, 1, `invalid option '${option}'`)
  const kibibytes = option === 'count' ? api.lua_gc(thread, LUA_GCCOUNT, 0) : 0
  api.lua_pushnumber(thread, kibibytes)
  return 1
}
