/**
 * One Lua with its memory and its bounds: what a script may compute is counted in steps, so that a busy
 * computer never ends a good script. An exception of JavaScript ends a script that has used up its steps.
 * No `pcall` of Lua can catch it, and afterwards this Lua is unusable.
 */
import { ProgramStopped } from '../reply-error.ts'
import { threadTimeMs } from './thread-time.ts'
import { addFunctions, instantiate, type LuaApi, type LuaFunction, type LuaInstance } from './web-assembly.ts'

/** The interpreter has stopped a script, which has used up what it may use. */
export class ScriptStopped extends ProgramStopped {}

export interface Bounds {
  /** Instructions of Lua in one script. Whatever else costs time is counted as so many instructions. */
  readonly stepsMax: number
  readonly memoryBytesMax: number
}

/** Positions on the stack that name something else. */
export const REGISTRY = -10_000
export const GLOBALS = -10_002
export const upvalue = (index: number) => GLOBALS - index

export const TYPE = {
  none: -1,
  nil: 0,
  boolean: 1,
  light: 2,
  number: 3,
  string: 4,
  table: 5,
  function: 6,
} as const
/** Option of `lua_pcall` and of results: as many as there are. */
export const ALL_RESULTS = -1

/** Lua tells us after so many instructions. */
const STEPS_BETWEEN_CHECKS = 500
const COUNT_EVENT = 8
/** Memory that is taken costs time to find, to fill and to clean up: so many bytes cost one more step. */
const STEPS_PER_ALLOCATION = 20
const BYTES_PER_STEP_LOG2 = 4
/**
 * Some instructions can cost much more than others, such as the comparison of long strings. So the
 * processor's time has a bound, too. It is far above what all steps cost, because code that has not
 * been compiled yet is slow.
 */
const WALL_MS_BEFORE_CPU = 100
const WALL_MS_BETWEEN_LOOKS = 10
const CPU_MS_MAX = 250
const ALLOCATIONS_BETWEEN_LOOKS = 256

/** The first byte of compiled code. */
const COMPILED = '\x1b'

const FIRST_SCRATCH_BYTES = 64 * 1024
const SHORT_BYTES = 64

export class Machine {
  readonly api: LuaApi
  /** The main thread. Coroutines are threads, too, so functions get the one that calls them. */
  readonly main: number
  /** The whole memory. It is another buffer after the memory has grown. */
  buffer: Buffer
  /** Number of scripts so far. What a script has chosen for itself is forgotten when this changes. */
  scripts = 0
  readonly #instance: LuaInstance
  readonly #bounds: Bounds
  #words: Uint32Array
  #steps = 0
  #allocations = 0
  /** When the processor's time is looked at next. */
  #looksAtMs = 0
  #cpuMs = Number.NaN
  #scratch: number
  #scratchBytes = FIRST_SCRATCH_BYTES
  /** Where Lua writes the length of a string. */
  readonly #lengthAt: number
  readonly #names = new Map<string, number>()

  constructor(bounds: Bounds) {
    this.#bounds = bounds
    this.#instance = instantiate(
      (bytes) => bytes <= bounds.memoryBytesMax,
      () => this.#view(),
    )
    const { api, table, memory } = this.#instance
    this.api = api
    this.buffer = Buffer.from(memory.buffer)
    this.#words = new Uint32Array(memory.buffer)
    this.restart()
    const allocate = (_: number, at: number, _before: number, bytes: number) => this.#allocate(at, bytes)
    const allocator = addFunctions(table, [allocate], { parameters: 4, results: 1 })
    const count = () => this.#count()
    const hook = addFunctions(table, [count], { parameters: 2, results: 0 })
    this.main = api.lua_newstate(allocator, 0)
    api.lua_sethook(this.main, hook, COUNT_EVENT, STEPS_BETWEEN_CHECKS)
    this.#scratch = api.malloc(FIRST_SCRATCH_BYTES)
    this.#lengthAt = api.malloc(4)
  }

  get memoryBytes(): number {
    return this.buffer.length
  }

  #view(): void {
    const { buffer } = this.#instance.memory
    this.buffer = Buffer.from(buffer)
    this.#words = new Uint32Array(buffer)
  }

  /** Lua takes, changes and gives back its memory with this. Zero bytes give it back. */
  #allocate(at: number, bytes: number): number {
    if (bytes === 0) {
      if (at !== 0) this.api.free(at)
      return 0
    }
    this.#steps -= STEPS_PER_ALLOCATION + (bytes >>> BYTES_PER_STEP_LOG2)
    // No instruction runs while the compiler reads a script, or while its arguments are handed over.
    if (++this.#allocations % ALLOCATIONS_BETWEEN_LOOKS === 0) this.#lookAtTime()
    return this.api.realloc(at, bytes)
  }

  /** Gives the next script all its steps. */
  restart(): void {
    this.scripts++
    this.#steps = this.#bounds.stepsMax
    this.#looksAtMs = performance.now() + WALL_MS_BEFORE_CPU
    this.#cpuMs = Number.NaN
  }

  /** Counts steps. @throws {ScriptStopped} there are none left. */
  charge(steps: number): void {
    this.#steps -= steps
    if (!(this.#steps >= 0))
      throw new ScriptStopped('ERR The script needs too many steps and has been stopped')
  }

  #count(): void {
    this.charge(STEPS_BETWEEN_CHECKS)
    this.#lookAtTime()
  }

  #lookAtTime(): void {
    const nowMs = performance.now()
    if (nowMs < this.#looksAtMs) return
    this.#looksAtMs = nowMs + WALL_MS_BETWEEN_LOOKS
    const cpuMs = threadTimeMs()
    if (Number.isNaN(this.#cpuMs)) this.#cpuMs = cpuMs
    if (cpuMs - this.#cpuMs > CPU_MS_MAX) this.charge(Number.POSITIVE_INFINITY)
  }

  /** Steps that the current or latest script has used. */
  get stepsUsed(): number {
    return this.#bounds.stepsMax - this.#steps
  }

  /** Each coroutine counts its instructions from zero, so its start costs as much as could go uncounted. */
  chargeCoroutine(): void {
    this.charge(STEPS_BETWEEN_CHECKS)
  }

  /** Makes functions callable from Lua. @returns the address of the first; the others follow. */
  addFunctions(functions: readonly LuaFunction[]): number {
    return addFunctions(this.#instance.table, functions, { parameters: 1, results: 1 })
  }

  /** Finds the function of C at this position of the stack. */
  functionAt(thread: number, index: number): LuaFunction {
    return this.#instance.table.get(this.api.lua_tocfunction(thread, index))
  }

  /** Returns the address of a text that ends in a zero byte and stays there. Use it for constants only. */
  name(text: string): number {
    let at = this.#names.get(text)
    if (at === undefined) {
      at = this.api.malloc(text.length + 1)
      this.buffer.write(`${text}\0`, at, 'latin1')
      this.#names.set(text, at)
    }
    return at
  }

  /** Makes room for bytes that are handed to Lua at once. */
  #room(bytes: number): number {
    if (bytes > this.#scratchBytes) {
      this.api.free(this.#scratch)
      this.#scratch = this.api.malloc(bytes)
      this.#scratchBytes = this.#scratch === 0 ? 0 : bytes
      if (this.#scratch === 0) throw new ScriptStopped('ERR not enough memory for the script')
    }
    return this.#scratch
  }

  /** Pushes a string; each character stands for one byte. */
  pushText(thread: number, text: string): void {
    const { length } = text
    const at = this.#room(length)
    const { buffer } = this
    if (length <= SHORT_BYTES) for (let i = 0; i < length; i++) buffer[at + i] = text.charCodeAt(i)
    else buffer.write(text, at, 'latin1')
    this.api.lua_pushlstring(thread, at, length)
  }

  /**
   * Compiles a text and pushes its function, or an error. Compiled code is refused, because Lua does not
   * check it.
   *
   * @param name - begins with `@`, or with `=` if errors shall show it as it is.
   * @returns 0 for success.
   */
  compile(thread: number, source: string, name: string): number {
    // Behind a space, compiled code is text, and no Lua.
    const text = source.startsWith(COMPILED) ? ` ${source}` : source
    const at = this.#room(text.length + name.length + 1)
    this.buffer.write(`${text}${name}\0`, at, 'latin1')
    return this.api.luaL_loadbuffer(thread, at, text.length, at + text.length)
  }

  pushBytes(thread: number, bytes: Uint8Array, start: number, end: number): void {
    const length = end - start
    const at = this.#room(length)
    const { buffer } = this
    if (length <= SHORT_BYTES) for (let i = 0; i < length; i++) buffer[at + i] = bytes[start + i] as number
    else buffer.set(bytes.subarray(start, end), at)
    this.api.lua_pushlstring(thread, at, length)
  }

  /**
   * Finds a string on the stack, or turns a number there into one. The string stays where it is for as long
   * as Lua can reach it. @returns its address; 0 if there is neither.
   */
  string(thread: number, index: number): number {
    return this.api.lua_tolstring(thread, index, this.#lengthAt)
  }

  /** Finds an argument that is a string, and returns its address. Any other is an error of the script. */
  argument(thread: number, index: number): number {
    return this.api.luaL_checklstring(thread, index, this.#lengthAt)
  }

  /** Length of the string that `string` or `argument` has found last. */
  get stringLength(): number {
    return this.#words[this.#lengthAt >>> 2] as number
  }

  /** Reads a string as text with one character for each byte. */
  text(thread: number, index: number): string {
    const at = this.string(thread, index)
    return at === 0 ? '' : this.buffer.toString('latin1', at, at + this.stringLength)
  }

  argumentText(thread: number, index: number): string {
    const at = this.argument(thread, index)
    return this.buffer.toString('latin1', at, at + this.stringLength)
  }

  /** Reads a text in the memory up to its zero byte. */
  textAt(at: number): string {
    return this.buffer.toString('latin1', at, this.buffer.indexOf(0, at))
  }

  /** Returns Lua's name for the type of a value on the stack. */
  typeName(thread: number, index: number): string {
    return this.textAt(this.api.lua_typename(thread, this.api.lua_type(thread, index)))
  }

  /** Reads a 32-bit integer in the memory. */
  integerAt(at: number): number {
    return this.buffer.readInt32LE(at)
  }

  /** Raises an error of Lua, which begins with the place in the script. */
  fail(thread: number, message: string): never {
    this.api.luaL_where(thread, 1)
    this.pushText(thread, message)
    this.api.lua_concat(thread, 2)
    return this.raise(thread)
  }

  /** Raises the error on top of the stack. */
  raise(thread: number): never {
    this.api.lua_error(thread)
    throw new Error('lua_error has returned')
  }

  /** Refuses an argument of a function, in the words of Lua's own library. */
  refuse(thread: number, argument: number, message: string): never {
    const at = this.#room(message.length + 1)
    this.buffer.write(`${message}\0`, at, 'latin1')
    this.api.luaL_argerror(thread, argument, at)
    throw new Error('luaL_argerror has returned')
  }
}
