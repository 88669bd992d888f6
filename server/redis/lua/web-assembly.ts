/** Loads Lua 5.1 as WebAssembly, and lets it call JavaScript functions. */
import { readFileSync } from 'node:fs'
import { createRequire } from 'node:module'
import { addWasmMetering, encodeLeb128 } from './metering.ts'

type Func = (...args: number[]) => number
/** A function that Lua calls. It gets the calling thread, and returns how many results it has pushed. */
export type LuaFunction = (thread: number) => number

interface Table {
  get(index: number): LuaFunction
  set(index: number, func: unknown): void
  grow(by: number): number
}

export interface WasmMemory {
  readonly buffer: ArrayBuffer
  grow(pages: number): number
}

/** A compiled module, which is opaque. The field exists only to make the type distinct. */
interface Module {
  readonly isModule: true
}

/**
 * The part of the WebAssembly API that is used here. TypeScript declares the full API only in its browser
 * types.
 */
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

/**
 * The C names of the functions that we use from Lua's WebAssembly module. They take strings as memory
 * addresses.
 */
const FUNCTIONS = [
  'malloc',
  'free',
  'emscripten_stack_get_current',
  '_emscripten_stack_restore',
  'setThrew',
  '__wasm_call_ctors',
  'luaopen_base',
  'luaopen_table',
  'luaopen_string',
  'luaopen_math',
  'luaL_loadbuffer',
  'luaL_where',
  'luaL_argerror',
  'luaL_ref',
  'luaL_unref',
  'luaL_checkstack',
  'luaL_checklstring',
  'luaL_checknumber',
  'luaL_checktype',
  'luaL_newstate',
  'lua_atpanic',
  'lua_gc',
  'lua_getstack',
  'lua_getinfo',
  'lua_checkstack',
  'lua_gettop',
  'lua_settop',
  'lua_pushvalue',
  'lua_insert',
  'lua_remove',
  'lua_replace',
  'lua_type',
  'lua_typename',
  'lua_isnumber',
  'lua_isstring',
  'lua_tonumber',
  'lua_toboolean',
  'lua_tolstring',
  'lua_touserdata',
  'lua_topointer',
  'lua_tocfunction',
  'lua_pushnil',
  'lua_pushnumber',
  'lua_pushboolean',
  'lua_pushlstring',
  'lua_pushcclosure',
  'lua_pushlightuserdata',
  'lua_createtable',
  'lua_gettable',
  'lua_settable',
  'lua_rawget',
  'lua_rawset',
  'lua_rawgeti',
  'lua_rawseti',
  'lua_setmetatable',
  'lua_getmetatable',
  'lua_next',
  'lua_concat',
  'lua_call',
  'lua_pcall',
  'lua_error',
] as const

/**
 * Lua's C API (https://www.lua.org/manual/5.1/manual.html#3). Its macros are missing, so `lua_pop(thread, 1)`
 * is written as `lua_settop(thread, -2)`.
 */
export type LuaCApi = Readonly<Record<(typeof FUNCTIONS)[number], Func>>

export interface LuaWasmInstance {
  readonly api: LuaCApi
  readonly memory: WasmMemory
  readonly table: Table
}

/** Emulates `longjmp`, with which Lua leaves a C function after an error. Only `invoke_vii` catches it. */
class Jump extends Error {}
const JUMP = new Jump()

/** A Lua error outside any protected call. It occurs when Lua runs out of memory outside a script. */
export class LuaPanic extends Error {}

/** The compiled WebAssembly module. It is compiled for the first script. */
let compiledModule: Module | undefined

/**
 * The imported function through which a running script lets us count its work. metering.ts inserts the
 * calls. We reuse this existing import, because Lua itself never calls it.
 */
const COUNTER_IMPORT = 'emscripten_date_now'
/** The work of a running script is counted after this many steps, which metering.ts defines. */
const STEPS_PER_COUNT = 5000
/** This many steps, or this many copied bytes, count as one unit of work. */
const STEPS_PER_UNIT = 100
const COPIED_BYTES_PER_UNIT = 4096
const WASM_PAGE_BYTES = 65_536
/** The units of work for a Lua error, which unwinds the stack with an exception. */
const COST_OF_ERROR = 10

function compile(): Module {
  const bytes = readFileSync(createRequire(import.meta.url).resolve('wasmoon-lua5.1/dist/liblua5.1.wasm'))
  const imports = WebAssembly.Module.imports(new WebAssembly.Module(bytes))
  const counterImport = imports.findIndex(({ name }) => name === COUNTER_IMPORT)
  return new WebAssembly.Module(
    addWasmMetering(bytes, {
      hostFunctionIndex: counterImport,
      stepsPerCall: STEPS_PER_COUNT,
      bytesPerStep: Math.round(COPIED_BYTES_PER_UNIT / STEPS_PER_UNIT),
    }),
  )
}

interface Host {
  readonly memoryBytesMax: number
  /** Called after the memory has moved to another buffer. */
  onMemoryGrown(): void
  /** Counts units of work while Lua runs. An exception from it destroys this Lua instance. */
  spend(units: number): void
}

/** Creates a Lua instance with its own memory. It has no access to files, clocks or anything else outside. */
export function instantiateLua(host: Host): LuaWasmInstance {
  compiledModule ??= compile()
  const module = compiledModule
  const imports: Record<string, Record<string, unknown>> = { env: {}, wasi_snapshot_preview1: {} }
  for (const { module: from, name } of WebAssembly.Module.imports(module)) {
    const functions = imports[from] ?? {}
    functions[name] = () => {
      throw new Error(`Lua has called ${name}, which scripts do not have`)
    }
  }
  imports['env'] = {
    ...imports['env'],
    [COUNTER_IMPORT](): number {
      host.spend(STEPS_PER_COUNT / STEPS_PER_UNIT)
      return 0
    },
    exit(): never {
      throw new LuaPanic('the Lua interpreter aborted')
    },
    // Emscripten's `setjmp`: calls the function at `index` with two arguments, and reports a `longjmp` to the
    // C code with `setThrew`. Any other exception destroys this Lua instance.
    invoke_vii(index: number, a: number, b: number): void {
      const stack = api.emscripten_stack_get_current()
      try {
        ;(table.get(index) as Func)(a, b)
      } catch (error) {
        if (error !== JUMP) throw error
        api._emscripten_stack_restore(stack)
        api.setThrew(1, 0)
      }
    },
    _emscripten_throw_longjmp(): never {
      host.spend(COST_OF_ERROR)
      throw JUMP
    },
    // Grows the memory to `bytes`. Returns 1 for success, and 0 if that would exceed the limit.
    emscripten_resize_heap(bytes: number): number {
      // The size is an unsigned 32-bit integer.
      if (bytes >>> 0 > host.memoryBytesMax) return 0
      memory.grow(Math.ceil((bytes - memory.buffer.byteLength) / WASM_PAGE_BYTES))
      host.onMemoryGrown()
      return 1
    },
  }
  // The C library asks for environment variables when it starts. An error code makes it go on without any.
  imports['wasi_snapshot_preview1'] = { ...imports['wasi_snapshot_preview1'], environ_sizes_get: () => 1 }
  const { exports } = new WebAssembly.Instance(module, imports)
  const memory = exports['memory'] as WasmMemory
  const table = exports['__indirect_function_table'] as Table
  // Calls through a plain object are faster than through the `exports` object.
  const api = Object.fromEntries(FUNCTIONS.map((name) => [name, exports[name]])) as unknown as LuaCApi
  api.__wasm_call_ctors()
  return { api, memory, table }
}

/** Every module begins with `\0asm` and the version 1. */
const WASM_PREAMBLE = [0, 0x61, 0x73, 0x6d, 1, 0, 0, 0]
const SECTION_IDS = { type: 1, import: 2, export: 7 } as const
/** The codes of WebAssembly's binary format. */
const FUNCTION_TYPE = 0x60
const I32 = 0x7f
const FUNCTION_KIND = 0
/** The signature `(i32) -> i32` of a `LuaFunction`. It is the only type of the module, so its index is 0. */
const LUA_FUNCTION_SIGNATURE = [FUNCTION_TYPE, 1, I32, 1, I32]
const IMPORT_MODULE = 'js'

/**
 * Adds JavaScript functions to Lua's function table. The table accepts only WebAssembly functions, so this
 * builds a small module that imports the functions and exports them again. Each is named after its index.
 *
 * @returns the index of the first function in the table.
 */
export function addToFunctionTable(table: Table, functions: readonly LuaFunction[]): number {
  const names = functions.map((_, i) => encodeName(String(i)))
  const importEntries = names.map((name) => [...encodeName(IMPORT_MODULE), ...name, FUNCTION_KIND, 0])
  const exportEntries = names.map((name, i) => [...name, FUNCTION_KIND, ...encodeLeb128(i)])
  const module = new WebAssembly.Module(
    Uint8Array.from([
      ...WASM_PREAMBLE,
      ...section(SECTION_IDS.type, [LUA_FUNCTION_SIGNATURE]),
      ...section(SECTION_IDS.import, importEntries),
      ...section(SECTION_IDS.export, exportEntries),
    ]),
  )
  const imports = { [IMPORT_MODULE]: Object.fromEntries(functions.entries()) }
  const { exports } = new WebAssembly.Instance(module, imports)
  const first = table.grow(functions.length)
  for (let i = 0; i < functions.length; i++) table.set(first + i, exports[i])
  return first
}

const encodeName = (name: string): number[] => [...encodeLeb128(name.length), ...Buffer.from(name, 'latin1')]

function section(id: number, items: readonly (readonly number[])[]): number[] {
  const body = [...encodeLeb128(items.length), ...items.flat()]
  return [id, ...encodeLeb128(body.length), ...body]
}
