/** The library `cmsgpack`, which converts between Lua values and MessagePack. */
import { readLuaLongArgument } from './integers.ts'
import type { LuaLibrary } from './library.ts'
import { LUA_TYPE, type LuaVm } from './lua-vm.ts'

/** The type bytes: https://github.com/msgpack/msgpack/blob/master/spec.md#formats */
const TYPE = {
  fixMap: 0x80,
  fixArray: 0x90,
  fixStr: 0xa0,
  nil: 0xc0,
  false: 0xc2,
  true: 0xc3,
  float32: 0xca,
  float64: 0xcb,
  uint8: 0xcc,
  uint16: 0xcd,
  uint32: 0xce,
  uint64: 0xcf,
  int8: 0xd0,
  int16: 0xd1,
  int32: 0xd2,
  int64: 0xd3,
  str8: 0xd9,
  str16: 0xda,
  str32: 0xdb,
  array16: 0xdc,
  array32: 0xdd,
  map16: 0xde,
  map32: 0xdf,
  negativeFixInt: 0xe0,
} as const
const PACKED_NIL = String.fromCharCode(TYPE.nil)
const PACKED_FALSE = String.fromCharCode(TYPE.false)
const PACKED_TRUE = String.fromCharCode(TYPE.true)

/** Tables that are nested more deeply become nil, so that encoding a cyclic table terminates. */
const NESTING_MAX = 16
/** The units of work for packing a value, and for unpacking one. */
const COST_OF_PACKING = 0.8
const COST_OF_UNPACKING = 0.2

export const createLuaCmsgpackLibrary = (lua: LuaVm): LuaLibrary => ({
  _NAME: 'cmsgpack',
  _VERSION: 'lua-cmsgpack 0.4.0',
  pack: (thread) => pack(lua, thread),
  unpack: (thread) => unpack(lua, thread, 0, 0),
  unpack_one: (thread) => unpack(lua, thread, 1, readLuaLongArgument(lua, thread, 2, 0)),
  unpack_limit: (thread) => {
    const limit = readLuaLongArgument(lua, thread, 2)
    return unpack(lua, thread, limit, readLuaLongArgument(lua, thread, 3, 0))
  },
})

function pack(lua: LuaVm, thread: number): number {
  const count = lua.api.lua_gettop(thread)
  if (count === 0) return lua.failArgument(thread, 0, 'MessagePack pack needs input.')
  const packer = new Packer(lua, thread)
  let result = ''
  for (let i = 1; i <= count; i++) {
    lua.api.lua_pushvalue(thread, i)
    result += packer.value(0)
  }
  lua.pushText(thread, result)
  return 1
}

/** Encodes a type byte, followed by a big-endian integer. */
function typedInteger(type: number, bytes: number, value: number | bigint): string {
  const hex = BigInt.asUintN(8 * bytes, BigInt(value)).toString(16)
  return Buffer.from(type.toString(16) + hex.padStart(2 * bytes, '0'), 'hex').toString('latin1')
}

class Packer {
  readonly #lua: LuaVm
  readonly #thread: number

  constructor(lua: LuaVm, thread: number) {
    this.#lua = lua
    this.#thread = thread
  }

  /** Encodes the value on top of the stack and removes it. */
  value(depth: number): string {
    const { api } = this.#lua
    this.#lua.spend(COST_OF_PACKING)
    const text = this.#encodeValue(api.lua_type(this.#thread, -1), depth)
    api.lua_settop(this.#thread, -2)
    this.#lua.checkSize(text.length)
    return text
  }

  #encodeValue(type: number, depth: number): string {
    const { api } = this.#lua
    if (type === LUA_TYPE.string) return this.#string()
    if (type === LUA_TYPE.number) return packedNumber(api.lua_tonumber(this.#thread, -1))
    if (type === LUA_TYPE.boolean)
      return api.lua_toboolean(this.#thread, -1) === 1 ? PACKED_TRUE : PACKED_FALSE
    return type === LUA_TYPE.table && depth < NESTING_MAX ? this.#table(depth) : PACKED_NIL
  }

  #string(): string {
    const text = this.#lua.text(this.#thread, -1)
    const { length } = text
    if (length < 32) return String.fromCharCode(TYPE.fixStr | length) + text
    if (length < 2 ** 8) return typedInteger(TYPE.str8, 1, length) + text
    if (length < 2 ** 16) return typedInteger(TYPE.str16, 2, length) + text
    return typedInteger(TYPE.str32, 4, length) + text
  }

  #table(depth: number): string {
    const { api } = this.#lua
    const thread = this.#thread
    api.luaL_checkstack(thread, 4, this.#lua.constantAddress('too deep table'))
    const { count, isArray } = this.#count()
    let result = isArray ? header(TYPE.fixArray, TYPE.array16, count) : header(TYPE.fixMap, TYPE.map16, count)
    if (isArray) {
      for (let i = 1; i <= count; i++) {
        api.lua_rawgeti(thread, -1, i)
        result += this.value(depth + 1)
      }
      return result
    }
    api.lua_pushnil(thread)
    while (api.lua_next(thread, -2) !== 0) {
      api.lua_pushvalue(thread, -2)
      result += this.value(depth + 1) + this.value(depth + 1)
    }
    return result
  }

  /**
   * Counts the elements. A table is an array if its keys are exactly the numbers from 1 up to their count.
   */
  #count(): { readonly count: number; readonly isArray: boolean } {
    const { api } = this.#lua
    const thread = this.#thread
    let count = 0
    let greatest = 0
    let hasOnlyIndexes = true
    api.lua_pushnil(thread)
    while (api.lua_next(thread, -2) !== 0) {
      api.lua_settop(thread, -2)
      const key = api.lua_type(thread, -1) === LUA_TYPE.number ? api.lua_tonumber(thread, -1) : 0
      if (Number.isInteger(key) && key > 0) greatest = Math.max(greatest, key)
      else hasOnlyIndexes = false
      count++
    }
    return { count, isArray: hasOnlyIndexes && greatest === count }
  }
}

/** Encodes the header of an array or a map. `type16 + 1` is the type byte for a 32-bit count. */
function header(fixType: number, type16: number, count: number): string {
  if (count < 16) return String.fromCharCode(fixType | count)
  return count < 2 ** 16 ? typedInteger(type16, 2, count) : typedInteger(type16 + 1, 4, count)
}

function packedNumber(number: number): string {
  if (Number.isInteger(number) && number >= -(2 ** 63) && number < 2 ** 63) return packedInteger(number)
  const fitsFloat32 = Math.fround(number) === number
  const bytes = Buffer.alloc(fitsFloat32 ? 5 : 9, fitsFloat32 ? TYPE.float32 : TYPE.float64)
  if (fitsFloat32) bytes.writeFloatBE(number, 1)
  else bytes.writeDoubleBE(number, 1)
  return bytes.toString('latin1')
}

function packedInteger(number: number): string {
  if (number >= -32 && number < 128) return String.fromCharCode(number & 0xff)
  if (number >= 0) {
    if (number < 2 ** 8) return typedInteger(TYPE.uint8, 1, number)
    if (number < 2 ** 16) return typedInteger(TYPE.uint16, 2, number)
    return number < 2 ** 32 ? typedInteger(TYPE.uint32, 4, number) : typedInteger(TYPE.uint64, 8, number)
  }
  if (number >= -(2 ** 7)) return typedInteger(TYPE.int8, 1, number)
  if (number >= -(2 ** 15)) return typedInteger(TYPE.int16, 2, number)
  return number >= -(2 ** 31) ? typedInteger(TYPE.int32, 4, number) : typedInteger(TYPE.int64, 8, number)
}

/**
 * Returns the next offset to the script (-1 at the end), and then up to `limit` values from `offset` on. If
 * both numbers are zero, it returns all values and no offset. Redis does that even for `unpack_limit`.
 */
function unpack(lua: LuaVm, thread: number, limit: number, offset: number): number {
  const { api } = lua
  const start = lua.argumentAddress(thread, 1)
  const length = lua.stringLength
  // Imitate Redis's message: it prints the length instead of the limit, and only 32 bits of the offset.
  if (offset < 0 || limit < 0)
    return lua.fail(thread, `Invalid request to unpack with offset of ${offset | 0} and limit of ${length}.`)
  if (offset > length)
    return lua.fail(thread, `Start offset ${offset | 0} greater than input length ${length}.`)
  api.lua_settop(thread, 1)
  const readsAll = limit === 0 && offset === 0
  const unpacker = new Unpacker(lua, thread, start + offset, start + length)
  let count = 0
  for (; unpacker.left > 0 && (readsAll || count < limit); count++) unpacker.value()
  if (readsAll) return count
  api.luaL_checkstack(thread, 1, lua.constantAddress('in function mp_unpack_full'))
  api.lua_pushnumber(thread, unpacker.left === 0 ? -1 : length - unpacker.left)
  api.lua_insert(thread, 2)
  return count + 1
}

class Unpacker {
  readonly #lua: LuaVm
  readonly #thread: number
  readonly #end: number
  #at: number

  constructor(lua: LuaVm, thread: number, start: number, end: number) {
    this.#lua = lua
    this.#thread = thread
    this.#at = start
    this.#end = end
  }

  get left(): number {
    return this.#end - this.#at
  }

  /**
   * Consumes `bytes` bytes.
   * @returns the position of the first one.
   */
  #take(bytes: number): number {
    if (bytes > this.left) this.#lua.fail(this.#thread, 'Missing bytes in input.')
    this.#at += bytes
    return this.#at - bytes
  }

  #unsigned(bytes: 1 | 2 | 4): number {
    return this.#lua.buffer.readUIntBE(this.#take(bytes), bytes)
  }

  #signed(bytes: 1 | 2 | 4): number {
    return this.#lua.buffer.readIntBE(this.#take(bytes), bytes)
  }

  /** Reads one value and pushes it. */
  value(): void {
    const { api } = this.#lua
    const thread = this.#thread
    const advice = 'too many return values at once; use unpack_one or unpack_limit instead.'
    api.luaL_checkstack(thread, 3, this.#lua.constantAddress(advice))
    this.#lua.spend(COST_OF_UNPACKING)
    const type = this.#unsigned(1)
    // A small integer is its own type byte. A short map, array or string has its size in the type byte.
    if (type < TYPE.fixMap) api.lua_pushnumber(thread, type)
    else if (type < TYPE.fixArray) this.#map(type - TYPE.fixMap)
    else if (type < TYPE.fixStr) this.#array(type - TYPE.fixArray)
    else if (type < TYPE.nil) this.#string(type - TYPE.fixStr)
    else if (type >= TYPE.negativeFixInt) api.lua_pushnumber(thread, type - 256)
    else if (type === TYPE.nil) api.lua_pushnil(thread)
    else if (type === TYPE.false || type === TYPE.true)
      api.lua_pushboolean(thread, type === TYPE.true ? 1 : 0)
    else if (type >= TYPE.float32 && type <= TYPE.int64) api.lua_pushnumber(thread, this.#number(type))
    else if (type >= TYPE.str8 && type <= TYPE.str32)
      this.#string(this.#unsigned(WIDTHS[type - TYPE.str8] ?? 1))
    else if (type === TYPE.array16 || type === TYPE.array32)
      this.#array(this.#unsigned(type === TYPE.array16 ? 2 : 4))
    else if (type === TYPE.map16 || type === TYPE.map32)
      this.#map(this.#unsigned(type === TYPE.map16 ? 2 : 4))
    else this.#lua.fail(thread, 'Bad data format in input.')
  }

  #number(type: number): number {
    if (type === TYPE.float32) return this.#lua.buffer.readFloatBE(this.#take(4))
    if (type === TYPE.float64) return this.#lua.buffer.readDoubleBE(this.#take(8))
    // Redis reads both uint64 and int64 as signed.
    if (type === TYPE.uint64 || type === TYPE.int64)
      return Number(this.#lua.buffer.readBigInt64BE(this.#take(8)))
    return type < TYPE.int8
      ? this.#unsigned(WIDTHS[type - TYPE.uint8] ?? 1)
      : this.#signed(WIDTHS[type - TYPE.int8] ?? 1)
  }

  #string(length: number): void {
    const at = this.#take(length)
    this.#lua.api.lua_pushlstring(this.#thread, at, length)
  }

  #array(count: number): void {
    this.#lua.api.lua_createtable(this.#thread, 0, 0)
    for (let i = 1; i <= count; i++) {
      this.value()
      this.#lua.api.lua_rawseti(this.#thread, -2, i)
    }
  }

  #map(count: number): void {
    this.#lua.api.lua_createtable(this.#thread, 0, 0)
    for (let i = 0; i < count; i++) {
      this.value()
      this.value()
      this.#lua.api.lua_settable(this.#thread, -3)
    }
  }
}

/**
 * The sizes in bytes of MessagePack's 8-, 16- and 32-bit integers and lengths. Their type bytes are
 * consecutive, in this order.
 */
const WIDTHS: readonly (1 | 2 | 4)[] = [1, 2, 4]
