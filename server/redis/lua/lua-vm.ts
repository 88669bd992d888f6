/**
 * One Lua instance with its memory. A script that has done too much work is ended by a JavaScript exception.
 * Lua's `pcall` cannot catch that exception, and the instance is unusable afterwards.
 */

import { VALUE_BYTES_MAX } from '../../../protocol/limits.ts'
import { BYTES_PER_UNIT, type WorkMeter } from '../programs/work-meter.ts'
import { ScriptLimitError } from '../resp/reply-error.ts'
import {
  addToFunctionTable,
  instantiateLua,
  type LuaCApi,
  type LuaFunction,
  type LuaWasmInstance,
} from './web-assembly.ts'

/** Lua's pseudo-indexes, which look like stack positions but refer to other tables. */
export const LUA_REGISTRY_INDEX = -10_000
export const LUA_GLOBALS_INDEX = -10_002

/** Lua's type codes. `none` is a missing argument, so a code above `nil` means that a value was given. */
export const LUA_TYPE = {
  none: -1,
  nil: 0,
  boolean: 1,
  lightUserdata: 2,
  number: 3,
  string: 4,
  table: 5,
  function: 6,
} as const
/** `LUA_MULTRET`: tells `lua_pcall` to return all results. */
export const LUA_ALL_RESULTS = -1

/**
 * The longest string that JavaScript accepts from a script or creates for it. Built-in JavaScript functions
 * cannot be interrupted, so their input must be limited.
 */
const TEXT_BYTES_MAX = VALUE_BYTES_MAX + 1024 * 1024
/** The maximum length of an error, a status or a C string that is read from Lua. The rest is cut off. */
const MESSAGE_BYTES_MAX = 64 * 1024

/** The first byte of compiled code. */
const BYTECODE_SIGNATURE = '\x1b'

export const NULL_POINTER = 0
const SIZE_T_BYTES = 4
/** Shifting an address right by this many bits gives its index among the 32-bit words. */
const BYTES_TO_WORDS_SHIFT = 2
/** The level of Lua's call stack that has called the running function. */
const CALLER_STACK_LEVEL = 1

/** The initial size of the scratch buffer, through which strings are passed to Lua. */
const INITIAL_SCRATCH_BYTES = 64 * 1024
/** Up to this length, bytes are copied by a loop instead of a native call, and do not count as work. */
const SHORT_BYTES = 64

export class LuaVm {
  readonly api: LuaCApi
  /**
   * The main Lua thread. Coroutines are threads too, so each function receives the calling thread as an
   * argument.
   */
  readonly main: number
  /** The whole memory of the instance. The buffer is replaced when the memory grows. */
  buffer: Buffer
  /**
   * The number of calls of `begin`. Libraries use it to notice that a new script has begun, and then reset
   * their settings.
   */
  scriptCount = 0
  /** Counts the work of the current script. Null between two scripts. */
  meter: WorkMeter | null = null
  readonly #instance: LuaWasmInstance
  /** The memory as 32-bit words. */
  #words: Uint32Array
  #scratchAddress: number
  #scratchBytes = INITIAL_SCRATCH_BYTES
  /** The address at which Lua writes the length of a string. */
  readonly #stringLengthAddress: number
  readonly #constantAddresses = new Map<string, number>()

  constructor(memoryBytesMax: number) {
    this.#instance = instantiateLua({
      memoryBytesMax,
      onMemoryGrown: () => this.#refreshMemoryViews(),
      spend: (units) => this.spend(units),
    })
    const { api, memory } = this.#instance
    this.api = api
    this.buffer = Buffer.from(memory.buffer)
    this.#words = new Uint32Array(memory.buffer)
    this.main = api.luaL_newstate()
    // The default panic handler would print to a file.
    api.lua_atpanic(this.main, NULL_POINTER)
    this.#scratchAddress = api.malloc(INITIAL_SCRATCH_BYTES)
    this.#stringLengthAddress = api.malloc(SIZE_T_BYTES)
  }

  get memoryBytes(): number {
    return this.buffer.length
  }

  #refreshMemoryViews(): void {
    const { buffer } = this.#instance.memory
    this.buffer = Buffer.from(buffer)
    this.#words = new Uint32Array(buffer)
  }

  /** Prepares the next script. */
  begin(meter: WorkMeter): void {
    this.scriptCount++
    meter.spend(0) // throws if earlier commands have already exceeded the limit
    this.meter = meter
  }

  /**
   * Counts units of work.
   * @throws {BatchAbortedError} the script has done too much work.
   */
  spend(units: number): void {
    this.meter?.spend(units)
  }

  /** Counts the work of copying or hashing bytes. */
  spendBytes(bytes: number): void {
    this.meter?.spend(bytes / BYTES_PER_UNIT)
  }

  /**
   * Checks the length of a string. Call it before JavaScript works on the string.
   * @throws {ScriptLimitError} the string is too long.
   */
  checkSize(bytes: number): void {
    if (bytes > TEXT_BYTES_MAX)
      throw new ScriptLimitError(
        `ERR the script needs a string of more than ${TEXT_BYTES_MAX} bytes; no key was changed`,
      )
  }

  /**
   * Makes functions callable from Lua. A function's address is its index in WebAssembly's function table.
   * @returns the address of the first function. The others have consecutive addresses.
   */
  addFunctions(functions: readonly LuaFunction[]): number {
    return addToFunctionTable(this.#instance.table, functions)
  }

  /** Returns the C function at this stack index. */
  functionAt(thread: number, index: number): LuaFunction {
    return this.#instance.table.get(this.api.lua_tocfunction(thread, index))
  }

  /** Returns the address of a permanent, zero-terminated copy of a text. Use it for constants only. */
  constantAddress(text: string): number {
    let address = this.#constantAddresses.get(text)
    if (address === undefined) {
      address = this.api.malloc(text.length + 1)
      this.buffer.write(`${text}\0`, address, 'latin1')
      this.#constantAddresses.set(text, address)
    }
    return address
  }

  /** Returns the address of a scratch buffer for bytes that Lua gets at once, and counts their copying. */
  #reserveScratch(bytes: number): number {
    if (bytes > SHORT_BYTES) this.spendBytes(bytes)
    if (bytes > this.#scratchBytes) {
      this.api.free(this.#scratchAddress)
      this.#scratchAddress = this.api.malloc(bytes)
      this.#scratchBytes = this.#scratchAddress === NULL_POINTER ? 0 : bytes
      if (this.#scratchAddress === NULL_POINTER)
        throw new ScriptLimitError('ERR not enough memory for the script')
    }
    return this.#scratchAddress
  }

  /** Pushes a string; each character stands for one byte. */
  pushText(thread: number, text: string): void {
    const { length } = text
    this.checkSize(length)
    const address = this.#reserveScratch(length)
    const { buffer } = this
    if (length <= SHORT_BYTES) for (let i = 0; i < length; i++) buffer[address + i] = text.charCodeAt(i)
    else buffer.write(text, address, 'latin1')
    this.api.lua_pushlstring(thread, address, length)
  }

  pushBytes(thread: number, bytes: Uint8Array, start: number, end: number): void {
    const length = end - start
    const address = this.#reserveScratch(length)
    const { buffer } = this
    if (length <= SHORT_BYTES)
      for (let i = 0; i < length; i++) buffer[address + i] = bytes[start + i] as number
    else buffer.set(bytes.subarray(start, end), address)
    this.api.lua_pushlstring(thread, address, length)
  }

  /** Pushes `count` repetitions of a text as one string. */
  pushRepeated(thread: number, text: string, count: number): void {
    const length = text.length * count
    this.checkSize(length)
    const address = this.#reserveScratch(length)
    if (length > 0) this.buffer.fill(text, address, address + length, 'latin1')
    this.api.lua_pushlstring(thread, address, length)
  }

  /**
   * Compiles source text and pushes the resulting function, or an error. Bytecode is refused, because Lua
   * does not verify it.
   *
   * @param name - the chunk name for error messages. Lua shows it without a leading `@` or `=`. A name
   * without either is shown as `[string "name"]`.
   * @returns whether the source has compiled.
   */
  compile(thread: number, source: string, name: string): boolean {
    // With a leading space, Lua treats bytecode as source text, and reports a syntax error.
    const text = source.startsWith(BYTECODE_SIGNATURE) ? ` ${source}` : source
    const address = this.#reserveScratch(text.length + name.length + 1)
    this.buffer.write(`${text}${name}\0`, address, 'latin1')
    return this.api.luaL_loadbuffer(thread, address, text.length, address + text.length) === 0
  }

  /**
   * Returns the address of a string on the stack, converting a number to a string first. For any other type
   * it returns `NULL_POINTER`. The address stays valid as long as Lua can reach the string.
   */
  stringAddress(thread: number, index: number): number {
    return this.api.lua_tolstring(thread, index, this.#stringLengthAddress)
  }

  /** Returns the address of a string or number argument. For any other type, it raises a Lua error. */
  argumentAddress(thread: number, index: number): number {
    return this.api.luaL_checklstring(thread, index, this.#stringLengthAddress)
  }

  /**
   * The length of the string that `stringAddress` or `argumentAddress` has found last.
   * Lua's C API returns it through a pointer, and this getter avoids allocating an object for each string.
   */
  get stringLength(): number {
    return this.#words[this.#stringLengthAddress >>> BYTES_TO_WORDS_SHIFT] as number
  }

  /** Reads a string or a number as text, with one character for each byte. Any other type gives `''`. */
  text(thread: number, index: number): string {
    const address = this.stringAddress(thread, index)
    return address === NULL_POINTER ? '' : this.#decodeLatin1(address, this.stringLength)
  }

  /** Reads an argument like `text`. If it is neither a string nor a number, it raises an error. */
  argumentText(thread: number, index: number): string {
    const address = this.argumentAddress(thread, index)
    return this.#decodeLatin1(address, this.stringLength)
  }

  /** Reads a string that becomes an error or a status, and cuts it off at `MESSAGE_BYTES_MAX`. */
  messageText(thread: number, index: number): string {
    const address = this.stringAddress(thread, index)
    return address === NULL_POINTER
      ? ''
      : this.#decodeLatin1(address, Math.min(this.stringLength, MESSAGE_BYTES_MAX))
  }

  #decodeLatin1(address: number, length: number): string {
    this.checkSize(length)
    this.spendBytes(length)
    return this.buffer.toString('latin1', address, address + length)
  }

  /** Reads a zero-terminated string from the memory, and cuts it off at `MESSAGE_BYTES_MAX`. */
  textAt(address: number): string {
    const length = this.buffer.indexOf(0, address) - address
    return this.#decodeLatin1(address, Math.min(length, MESSAGE_BYTES_MAX))
  }

  /** Returns Lua's name for the type of a value on the stack. */
  typeName(thread: number, index: number): string {
    return this.textAt(this.api.lua_typename(thread, this.api.lua_type(thread, index)))
  }

  /** Reads a 32-bit integer in the memory. */
  integerAt(address: number): number {
    return this.buffer.readInt32LE(address)
  }

  /** Raises a Lua error whose message begins with the location in the script. */
  fail(thread: number, message: string): never {
    this.api.luaL_where(thread, CALLER_STACK_LEVEL)
    this.pushText(thread, message)
    this.api.lua_concat(thread, 2)
    return this.raise(thread)
  }

  /** Raises the error on top of the stack. */
  raise(thread: number): never {
    this.api.lua_error(thread)
    throw new Error('lua_error has returned')
  }

  /** Raises a "bad argument" error, in the format of Lua's own library. */
  failArgument(thread: number, argument: number, message: string): never {
    const address = this.#reserveScratch(message.length + 1)
    this.buffer.write(`${message}\0`, address, 'latin1')
    this.api.luaL_argerror(thread, argument, address)
    throw new Error('luaL_argerror has returned')
  }
}
