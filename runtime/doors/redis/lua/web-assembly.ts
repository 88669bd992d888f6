/** Loads Lua 5.1 in WebAssembly, and makes functions of JavaScript callable from there. */
import { readFileSync } from 'node:fs'
import { createRequire } from 'node:module'

type Func = (...args: number[]) => number
/** A function that Lua calls. It gets the Lua thread that calls it. */
export type LuaFunction = (thread: number) => number

interface Table {
  get(index: number): LuaFunction
  set(index: number, func: unknown): void
  grow(by: number): number
}

export interface Memory {
  readonly buffer: ArrayBuffer
  grow(pages: number): number
}

interface Module {
  readonly isModule: true
}

/** The part of WebAssembly that is used here. TypeScript knows the whole only with the types of a browser. */
interface WebAssemblyApi {
  readonly Module: (new (
    bytes: Uint8Array,
  ) => Module) & { imports(module: Module): readonly { readonly module: string; readonly name: string }[] }
  readonly Instance: new (
    module: Module,
    imports: Readonly<Record<string, Readonly<Record<string, unknown>>>>,
  ) => { readonly exports: Readonly<Record<string, unknown>> }
}

const { WebAssembly } = globalThis as unknown as { readonly WebAssembly: WebAssemblyApi }

/** The functions of the library that are used, under their names in C. Strings are addresses. */
const FUNCTIONS = [
  ...['malloc', 'free', 'realloc', 'stackSave', 'stackRestore', 'setThrew', '__wasm_call_ctors'],
  ...['luaopen_base', 'luaopen_table', 'luaopen_string', 'luaopen_math'],
  ...['luaL_loadbuffer', 'luaL_where', 'luaL_argerror', 'luaL_ref', 'luaL_unref', 'luaL_checkstack'],
  ...['luaL_checklstring', 'luaL_checknumber', 'luaL_checkinteger', 'luaL_checktype', 'luaL_optinteger'],
  ...['lua_newstate', 'lua_sethook', 'lua_gc', 'lua_getstack', 'lua_getinfo', 'lua_checkstack'],
  ...['lua_gettop', 'lua_settop', 'lua_pushvalue', 'lua_insert', 'lua_remove', 'lua_replace'],
  ...['lua_type', 'lua_typename', 'lua_isnumber', 'lua_isstring', 'lua_objlen'],
  ...['lua_tonumber', 'lua_toboolean', 'lua_tolstring', 'lua_touserdata', 'lua_topointer', 'lua_tocfunction'],
  ...['lua_pushnil', 'lua_pushnumber', 'lua_pushboolean', 'lua_pushlstring'],
  ...['lua_pushcclosure', 'lua_pushlightuserdata', 'lua_createtable', 'lua_gettable', 'lua_settable'],
  ...['lua_rawget', 'lua_rawset', 'lua_rawgeti', 'lua_rawseti'],
  ...['lua_setmetatable', 'lua_getmetatable', 'lua_next', 'lua_concat', 'lua_lessthan'],
  ...['lua_call', 'lua_pcall', 'lua_error'],
] as const

export type LuaApi = Readonly<Record<(typeof FUNCTIONS)[number], Func>>

export interface LuaInstance {
  readonly api: LuaApi
  readonly memory: Memory
  readonly table: Table
}

/** How the library leaves a C function after an error of Lua. No one sees it but `invoke_vii`. */
class Jump extends Error {}
const JUMP = new Jump()

/** Lua has an error, but nobody who could catch it. It has no memory for what is done outside of scripts. */
export class LuaPanic extends Error {}

/** The compiled library, from the first script on. */
let lua: Module | undefined

function compile(): Module {
  const path = createRequire(import.meta.url).resolve('wasmoon-lua5.1/dist/liblua5.1.wasm')
  return new WebAssembly.Module(readFileSync(path))
}

/**
 * Makes a new Lua, with a memory of its own. It reaches no file, clock, or other thing outside.
 *
 * @param mayGrow - decides whether the memory may have so many bytes.
 * @param hasGrown - is called after the memory has moved to another buffer.
 */
export function instantiate(mayGrow: (bytes: number) => boolean, hasGrown: () => void): LuaInstance {
  lua ??= compile()
  const module = lua
  const imports: Record<string, Record<string, unknown>> = { env: {}, wasi_snapshot_preview1: {} }
  for (const { module: from, name } of WebAssembly.Module.imports(module)) {
    const functions = imports[from] ?? {}
    functions[name] = () => {
      throw new Error(`Lua has called ${name}, which scripts do not have`)
    }
  }
  imports['env'] = {
    ...imports['env'],
    exit(): never {
      throw new LuaPanic('Lua has given up')
    },
    // Calls a function, and catches errors of Lua. Every other exception ends this Lua.
    invoke_vii(index: number, a: number, b: number): void {
      const stack = api.stackSave()
      try {
        ;(table.get(index) as Func)(a, b)
      } catch (error) {
        if (error !== JUMP) throw error
        api.stackRestore(stack)
        api.setThrew(1, 0)
      }
    },
    _emscripten_throw_longjmp(): never {
      throw JUMP
    },
    emscripten_memcpy_js(to: number, from: number, bytes: number): void {
      new Uint8Array(memory.buffer).copyWithin(to, from, from + bytes)
    },
    emscripten_resize_heap(bytes: number): number {
      const pages = (bytes - memory.buffer.byteLength + 65_535) >>> 16
      if (!mayGrow(bytes)) return 0
      memory.grow(pages)
      hasGrown()
      return 1
    },
  }
  // The library asks for variables of the process when it starts. The code 1 means that there are none.
  imports['wasi_snapshot_preview1'] = { ...imports['wasi_snapshot_preview1'], environ_sizes_get: () => 1 }
  const { exports } = new WebAssembly.Instance(module, imports)
  const memory = exports['memory'] as Memory
  const table = exports['__indirect_function_table'] as Table
  // A plain object is faster than the exports.
  const api = Object.fromEntries(FUNCTIONS.map((name) => [name, exports[name]])) as unknown as LuaApi
  api.__wasm_call_ctors()
  return { api, memory, table }
}

/** Number of parameters and results, which are all 32-bit integers. */
interface Signature {
  readonly parameters: number
  readonly results: number
}

/**
 * Puts functions of JavaScript into the table of Lua's functions, where only functions of WebAssembly may
 * be. So this makes a module that imports all of them and exports them again.
 */
export function addFunctions(table: Table, functions: readonly unknown[], signature: Signature): number {
  const { parameters, results } = signature
  const integers = (count: number) => [count, ...Array<number>(count).fill(0x7f)]
  const names = functions.map((_, index) => [2, 97 + Math.floor(index / 26), 97 + (index % 26)])
  const module = new WebAssembly.Module(
    Uint8Array.from([
      ...[0, 0x61, 0x73, 0x6d, 1, 0, 0, 0],
      ...section(1, [[0x60, ...integers(parameters), ...integers(results)]]),
      ...section(
        2,
        names.map((name) => [1, 0x6a, ...name, 0, 0]),
      ),
      ...section(
        7,
        names.map((name, index) => [...name, 0, ...leb128(index)]),
      ),
    ]),
  )
  const nameAt = (index: number) => String.fromCharCode(...(names[index] ?? []).slice(1))
  const imports = Object.fromEntries(functions.map((func, index) => [nameAt(index), func]))
  const { exports } = new WebAssembly.Instance(module, { j: imports })
  const first = table.grow(functions.length)
  for (let i = 0; i < functions.length; i++) table.set(first + i, exports[nameAt(i)])
  return first
}

function section(id: number, items: readonly (readonly number[])[]): number[] {
  const body = [...leb128(items.length), ...items.flat()]
  return [id, ...leb128(body.length), ...body]
}

/** Writes a number as WebAssembly does: seven bits in each byte, the lowest first. */
function leb128(number: number): number[] {
  return number < 128 ? [number] : [(number & 127) | 128, ...leb128(number >>> 7)]
}
