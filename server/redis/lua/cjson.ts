/** The library `cjson`, which converts between Lua values and JSON. */

import { formatDouble } from '../resp/numbers.ts'
import { castToInt, INT_MAX, readLuaIntArgument } from './integers.ts'
import { JsonReader } from './json-reader.ts'
import type { LuaLibrary } from './library.ts'
import { LUA_TYPE, type LuaVm, NULL_POINTER } from './lua-vm.ts'
import type { LuaFunction } from './web-assembly.ts'

/** The maximum number of significant digits with which a number can be encoded. */
const PRECISION_MAX = 14
/** The ways to encode NaN and infinity, in the order of the options `off`, `on` and `null`. */
const INVALID_NUMBERS = { refuse: 0, asIs: 1, asNull: 2 } as const
/** The options of a setting that is either off or on. */
const SWITCH = ['off', 'on']
const OFF = 0
const ON = 1

/**
 * The settings that a script can change. They apply to that script only, whereas Redis keeps them for later
 * scripts. A setting with named options is stored as the index of its option, as in lua-cjson.
 */
interface JsonSettings {
  /**
   * Whether a sparse table (few elements, large indexes) is encoded as a JSON object. Otherwise it is an
   * error.
   */
  sparseAsObject: number
  /** A table is sparse if its largest index exceeds its size times this ratio. With 0, no table is sparse. */
  sparseRatio: number
  /** A table whose largest index is at most this is never sparse. */
  sparseSafe: number
  encodeDepthMax: number
  decodeDepthMax: number
  /** The number of significant digits of an encoded number. */
  precision: number
  /** Scripts can set and read this setting, but it has no effect here. */
  keepBuffer: number
  /** One of `INVALID_NUMBERS`. */
  encodeInvalid: number
  /** Whether numbers that JSON does not have, such as `nan`, are decoded. */
  decodeInvalid: number
}
type Setting = keyof JsonSettings

const DEFAULTS: JsonSettings = {
  sparseAsObject: OFF,
  sparseRatio: 2,
  sparseSafe: 10,
  encodeDepthMax: 1000,
  decodeDepthMax: 1000,
  precision: PRECISION_MAX,
  keepBuffer: ON,
  encodeInvalid: INVALID_NUMBERS.refuse,
  decodeInvalid: ON,
}

/** Creates the library. Each function other than `encode` and `decode` reads or changes settings. */
export function createLuaCjsonLibrary(lua: LuaVm): LuaLibrary {
  // The settings return to their defaults when a new script first uses them.
  let current = { ...DEFAULTS }
  let scriptCountAtReset = 0
  const settings = () => {
    if (scriptCountAtReset !== lua.scriptCount) {
      current = { ...DEFAULTS }
      scriptCountAtReset = lua.scriptCount
    }
    return current
  }
  const integerAccessor =
    (name: Setting, min: number, max: number): LuaFunction =>
    (thread) => {
      padArguments(lua, thread, 1)
      return setInteger(lua, thread, 1, settings(), { name, min, max })
    }
  const optionAccessor =
    (name: Setting, options = SWITCH): LuaFunction =>
    (thread) => {
      padArguments(lua, thread, 1)
      return setOption(lua, thread, settings(), name, options)
    }
  return {
    _NAME: 'cjson',
    _VERSION: '2.1.0',
    null: null,
    encode: (thread) => {
      if (lua.api.lua_gettop(thread) !== 1) return lua.failArgument(thread, 1, 'expected 1 argument')
      lua.pushText(thread, new JsonWriter(lua, thread, settings()).encodeValue(0))
      return 1
    },
    decode: (thread) => {
      if (lua.api.lua_gettop(thread) !== 1) return lua.failArgument(thread, 1, 'expected 1 argument')
      const { decodeDepthMax, decodeInvalid } = settings()
      const options = { depthMax: decodeDepthMax, allowsInvalidNumbers: decodeInvalid === ON }
      new JsonReader(lua, thread, lua.argumentText(thread, 1), options).read()
      return 1
    },
    encode_sparse_array: (thread) => {
      padArguments(lua, thread, 3)
      setOption(lua, thread, settings(), 'sparseAsObject', SWITCH)
      setInteger(lua, thread, 2, settings(), { name: 'sparseRatio', min: 0, max: INT_MAX })
      setInteger(lua, thread, 3, settings(), { name: 'sparseSafe', min: 0, max: INT_MAX })
      return 3
    },
    encode_max_depth: integerAccessor('encodeDepthMax', 1, INT_MAX),
    decode_max_depth: integerAccessor('decodeDepthMax', 1, INT_MAX),
    encode_number_precision: integerAccessor('precision', 1, PRECISION_MAX),
    encode_keep_buffer: optionAccessor('keepBuffer'),
    encode_invalid_numbers: optionAccessor('encodeInvalid', [...SWITCH, 'null']),
    decode_invalid_numbers: optionAccessor('decodeInvalid'),
  }
}

/**
 * Fills the Lua stack with nil up to `count` arguments, and refuses more than `count`. Otherwise a result
 * that was already pushed could be mistaken for a missing argument.
 */
function padArguments(lua: LuaVm, thread: number, count: number): void {
  if (lua.api.lua_gettop(thread) > count) lua.failArgument(thread, count + 1, 'found too many arguments')
  lua.api.lua_settop(thread, count)
}

interface IntegerSetting {
  readonly name: Setting
  readonly min: number
  readonly max: number
}

/** Changes a setting if the argument is given, and pushes the current value. */
function setInteger(
  lua: LuaVm,
  thread: number,
  argument: number,
  settings: JsonSettings,
  { name, min, max }: IntegerSetting,
): number {
  if (lua.api.lua_type(thread, argument) > LUA_TYPE.nil) {
    const value = readLuaIntArgument(lua, thread, argument)
    // Like lua-cjson, this error always names the first argument.
    if (value < min || value > max)
      return lua.failArgument(thread, 1, `expected integer between ${min} and ${max}`)
    settings[name] = value
  }
  lua.api.lua_pushnumber(thread, settings[name])
  return 1
}

/** Sets a setting to one of `options` if the first argument is given, and pushes the current value. */
function setOption(
  lua: LuaVm,
  thread: number,
  settings: JsonSettings,
  name: Setting,
  options: readonly string[],
): number {
  const { api } = lua
  const type = api.lua_type(thread, 1)
  if (type === LUA_TYPE.boolean) settings[name] = api.lua_toboolean(thread, 1)
  else if (type > LUA_TYPE.nil) {
    const text = lua.argumentText(thread, 1)
    if (!options.includes(text)) return lua.failArgument(thread, 1, `invalid option '${text}'`)
    settings[name] = options.indexOf(text)
  }
  // The script gets `off` and `on` as booleans, and any further option by its name.
  if (settings[name] < SWITCH.length) api.lua_pushboolean(thread, settings[name])
  else lua.pushText(thread, options[settings[name]] ?? '')
  return 1
}

const ESCAPES: Readonly<Record<string, string>> = {
  '"': '\\"',
  '\\': '\\\\',
  '/': '\\/',
  '\b': '\\b',
  '\t': '\\t',
  '\n': '\\n',
  '\f': '\\f',
  '\r': '\\r',
}
const CHARACTERS_TO_ESCAPE = /["\\/\0-\x1f\x7f]/g
/** The units of work for a value or a field name, and for each byte of an escaped text. */
const COST_OF_VALUE = 0.6
const COST_OF_BYTE = 1 / 256
/** The units of work for each byte that escaping adds. */
const COST_OF_ESCAPE = 0.05
/** Long texts are escaped in chunks of this size, because a regular expression cannot be interrupted. */
const ESCAPE_CHUNK_BYTES = 16 * 1024
/** The number of Lua stack slots that are reserved for each level of nesting. */
const STACK_SLOTS_PER_LEVEL = 3
const escapeCharacter = (c: string) => ESCAPES[c] ?? `\\u${c.charCodeAt(0).toString(16).padStart(4, '0')}`

class JsonWriter {
  readonly #lua: LuaVm
  readonly #thread: number
  readonly #settings: JsonSettings

  constructor(lua: LuaVm, thread: number, settings: JsonSettings) {
    this.#lua = lua
    this.#thread = thread
    this.#settings = settings
  }

  /** Encodes the value on top of the stack. `depth` counts the tables around the value. */
  encodeValue(depth: number): string {
    const { api } = this.#lua
    const type = api.lua_type(this.#thread, -1)
    this.#lua.spend(COST_OF_VALUE)
    if (type === LUA_TYPE.string) return this.#encodeString(-1)
    if (type === LUA_TYPE.number) return this.#encodeNumber(-1)
    if (type === LUA_TYPE.boolean) return api.lua_toboolean(this.#thread, -1) === 1 ? 'true' : 'false'
    if (type === LUA_TYPE.table) return this.#encodeTable(depth + 1)
    const isNull = type === LUA_TYPE.lightUserdata && api.lua_touserdata(this.#thread, -1) === NULL_POINTER
    return type === LUA_TYPE.nil || isNull ? 'null' : this.#refuse(-1, 'type not supported')
  }

  #refuse(index: number, reason: string): never {
    const type = this.#lua.typeName(this.#thread, index)
    return this.#lua.fail(this.#thread, `Cannot serialise ${type}: ${reason}`)
  }

  #encodeString(index: number): string {
    const text = this.#lua.text(this.#thread, index)
    let result = '"'
    for (let at = 0; at < text.length; at += ESCAPE_CHUNK_BYTES) {
      const plain = text.slice(at, at + ESCAPE_CHUNK_BYTES)
      const chunk = plain.replace(CHARACTERS_TO_ESCAPE, escapeCharacter)
      this.#lua.spend(plain.length * COST_OF_BYTE + (chunk.length - plain.length) * COST_OF_ESCAPE)
      result += chunk
    }
    return `${result}"`
  }

  #encodeNumber(index: number): string {
    const number = this.#lua.api.lua_tonumber(this.#thread, index)
    const { encodeInvalid, precision } = this.#settings
    if (Number.isFinite(number)) return formatDouble(number, precision)
    if (encodeInvalid === INVALID_NUMBERS.refuse) return this.#refuse(index, 'must not be NaN or Inf')
    if (encodeInvalid === INVALID_NUMBERS.asNull) return 'null'
    return Number.isNaN(number) ? 'nan' : formatDouble(number)
  }

  #encodeTable(depth: number): string {
    const { api } = this.#lua
    if (
      depth > this.#settings.encodeDepthMax ||
      api.lua_checkstack(this.#thread, STACK_SLOTS_PER_LEVEL) === 0
    )
      this.#lua.fail(this.#thread, `Cannot serialise, excessive nesting (${depth})`)
    const length = this.#arrayLength()
    if (length === null || length <= 0) return this.#encodeObject(depth)
    let items = ''
    for (let i = 1; i <= length; i++) {
      api.lua_rawgeti(this.#thread, -1, i)
      items = this.#appendItem(items, this.encodeValue(depth))
      api.lua_settop(this.#thread, -2)
    }
    return `[${items}]`
  }

  /** Appends an item to a comma-separated list. */
  #appendItem(items: string, item: string): string {
    this.#lua.checkSize(items.length + item.length)
    return items === '' ? item : `${items},${item}`
  }

  /**
   * Finds the largest index of the table on top of the stack. For a sparse table it raises a Lua error,
   * unless `sparseAsObject` is on.
   * @returns null if the table must be encoded as an object: it has keys that are not indexes, or is sparse.
   */
  #arrayLength(): number | null {
    const { api } = this.#lua
    const thread = this.#thread
    const { sparseAsObject, sparseRatio, sparseSafe } = this.#settings
    let count = 0
    let largest = 0
    api.lua_pushnil(thread)
    while (api.lua_next(thread, -2) !== 0) {
      api.lua_settop(thread, -2)
      const key = api.lua_type(thread, -1) === LUA_TYPE.number ? api.lua_tonumber(thread, -1) : 0
      if (!(Math.floor(key) === key && key >= 1)) {
        api.lua_settop(thread, -2)
        return null
      }
      if (key > largest) largest = castToInt(key)
      count++
    }
    if (sparseRatio === 0 || largest <= Math.imul(count, sparseRatio) || largest <= sparseSafe) return largest
    return sparseAsObject === ON ? null : this.#refuse(-1, 'excessively sparse array')
  }

  #encodeObject(depth: number): string {
    const { api } = this.#lua
    const thread = this.#thread
    let fields = ''
    api.lua_pushnil(thread)
    while (api.lua_next(thread, -2) !== 0) {
      const type = api.lua_type(thread, -2)
      if (type !== LUA_TYPE.string && type !== LUA_TYPE.number)
        this.#refuse(-2, 'table key must be a number or string')
      this.#lua.spend(COST_OF_VALUE)
      const key = type === LUA_TYPE.string ? this.#encodeString(-2) : `"${this.#encodeNumber(-2)}"`
      fields = this.#appendItem(fields, `${key}:${this.encodeValue(depth)}`)
      api.lua_settop(thread, -2)
    }
    return `{${fields}}`
  }
}
