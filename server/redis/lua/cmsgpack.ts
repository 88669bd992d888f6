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
const ARRAY_TYPES = { fix: TYPE.fixArray, count16: TYPE.array16, count32: TYPE.array32 } as const
const MAP_TYPES = { fix: TYPE.fixMap, count16: TYPE.map16, count32: TYPE.map32 } as const
/** The largest string, the largest array or map, and the integers that the `fix` types can hold. */
const FIX_STR_BYTES_MAX = 31
const FIX_COUNT_MAX = 15
const FIX_INT_MIN = -32
const FIX_INT_MAX = 127
const PACKED_NIL = String.fromCharCode(TYPE.nil)
const PACKED_FALSE = String.fromCharCode(TYPE.false)
const PACKED_TRUE = String.fromCharCode(TYPE.true)

/** The most levels of nested tables. A deeper table is packed as nil, so that packing a cyclic table ends. */
const NESTING_MAX = 16
/** The units of work for packing a value, and for unpacking one. */
const COST_OF_PACKING = 0.8
const COST_OF_UNPACKING = 0.2
/** The number of Lua stack slots that are reserved for packing a table, and for unpacking a value. */
const STACK_SLOTS_FOR_PACKING = 4
const STACK_SLOTS_FOR_UNPACKING = 3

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

/** Implements `cmsgpack.pack`, which packs all its arguments into one string. */
function pack(lua: LuaVm, thread: number): number {
  const count = lua.api.lua_gettop(thread)
  if (count === 0) return lua.failArgument(thread, 0, 'MessagePack pack needs input.')
  const packer = new Packer(lua, thread)
  let result = ''
  for (let i = 1; i <= count; i++) {
    lua.api.lua_pushvalue(thread, i)
    result += packer.packTop(0)
  }
  lua.pushText(thread, result)
  return 1
}

/** Packs a type byte, followed by `value` as a big-endian integer of `bytes` bytes. */
function packWithType(type: number, bytes: number, value: number): string {
  const hex = BigInt.asUintN(8 * bytes, BigInt(value)).toString(16)
  return Buffer.from(type.toString(16) + hex.padStart(2 * bytes, '0'), 'hex').toString('latin1')
}

/** Packs Lua values. Its results are strings in which each character stands for one byte. */
class Packer {
  readonly #lua: LuaVm
  readonly #thread: number

  constructor(lua: LuaVm, thread: number) {
    this.#lua = lua
    this.#thread = thread
  }

  /** Packs the value on top of the stack and removes it. `depth` counts the tables around the value. */
  packTop(depth: number): string {
    const { api } = this.#lua
    this.#lua.spend(COST_OF_PACKING)
    const text = this.#packValue(api.lua_type(this.#thread, -1), depth)
    api.lua_settop(this.#thread, -2)
    this.#lua.checkSize(text.length)
    return text
  }

  #packValue(type: number, depth: number): string {
    const { api } = this.#lua
    if (type === LUA_TYPE.string) return this.#packString()
    if (type === LUA_TYPE.number) return packNumber(api.lua_tonumber(this.#thread, -1))
    if (type === LUA_TYPE.boolean)
      return api.lua_toboolean(this.#thread, -1) === 1 ? PACKED_TRUE : PACKED_FALSE
    return type === LUA_TYPE.table && depth < NESTING_MAX ? this.#packTable(depth) : PACKED_NIL
  }

  #packString(): string {
    const text = this.#lua.text(this.#thread, -1)
    const { length } = text
    if (length <= FIX_STR_BYTES_MAX) return String.fromCharCode(TYPE.fixStr | length) + text
    if (length < 2 ** 8) return packWithType(TYPE.str8, 1, length) + text
    if (length < 2 ** 16) return packWithType(TYPE.str16, 2, length) + text
    return packWithType(TYPE.str32, 4, length) + text
  }

  #packTable(depth: number): string {
    const { api } = this.#lua
    const thread = this.#thread
    api.luaL_checkstack(thread, STACK_SLOTS_FOR_PACKING, this.#lua.constantAddress('too deep table'))
    const { count, isArray } = this.#inspectTable()
    let result = packHeader(isArray ? ARRAY_TYPES : MAP_TYPES, count)
    if (isArray) {
      for (let i = 1; i <= count; i++) {
        api.lua_rawgeti(thread, -1, i)
        result += this.packTop(depth + 1)
      }
      return result
    }
    api.lua_pushnil(thread)
    while (api.lua_next(thread, -2) !== 0) {
      // Pack a copy of the key, and then the value. The key itself stays on the stack for `lua_next`.
      api.lua_pushvalue(thread, -2)
      result += this.packTop(depth + 1) + this.packTop(depth + 1)
    }
    return result
  }

  /**
   * Counts the elements of the table on top of the stack. The table is an array if its keys are exactly the
   * numbers from 1 up to that count.
   */
  #inspectTable(): { readonly count: number; readonly isArray: boolean } {
    const { api } = this.#lua
    const thread = this.#thread
    let count = 0
    let greatestKey = 0
    let hasOnlyIndexes = true
    api.lua_pushnil(thread)
    while (api.lua_next(thread, -2) !== 0) {
      api.lua_settop(thread, -2)
      const key = api.lua_type(thread, -1) === LUA_TYPE.number ? api.lua_tonumber(thread, -1) : 0
      if (Number.isInteger(key) && key > 0) greatestKey = Math.max(greatestKey, key)
      else hasOnlyIndexes = false
      count++
    }
    return { count, isArray: hasOnlyIndexes && greatestKey === count }
  }
}

/** Packs the header of an array or a map that has `count` elements. */
function packHeader({ fix, count16, count32 }: typeof ARRAY_TYPES | typeof MAP_TYPES, count: number): string {
  if (count <= FIX_COUNT_MAX) return String.fromCharCode(fix | count)
  return count < 2 ** 16 ? packWithType(count16, 2, count) : packWithType(count32, 4, count)
}

function packNumber(number: number): string {
  if (Number.isInteger(number) && number >= -(2 ** 63) && number < 2 ** 63) return packInteger(number)
  const fitsFloat32 = Math.fround(number) === number
  const bytes = Buffer.alloc(1 + (fitsFloat32 ? 4 : 8))
  bytes[0] = fitsFloat32 ? TYPE.float32 : TYPE.float64
  if (fitsFloat32) bytes.writeFloatBE(number, 1)
  else bytes.writeDoubleBE(number, 1)
  return bytes.toString('latin1')
}

function packInteger(number: number): string {
  // A small integer is its own type byte.
  if (number >= FIX_INT_MIN && number <= FIX_INT_MAX) return String.fromCharCode(number & 0xff)
  if (number >= 0) {
    if (number < 2 ** 8) return packWithType(TYPE.uint8, 1, number)
    if (number < 2 ** 16) return packWithType(TYPE.uint16, 2, number)
    return number < 2 ** 32 ? packWithType(TYPE.uint32, 4, number) : packWithType(TYPE.uint64, 8, number)
  }
  if (number >= -(2 ** 7)) return packWithType(TYPE.int8, 1, number)
  if (number >= -(2 ** 15)) return packWithType(TYPE.int16, 2, number)
  return number >= -(2 ** 31) ? packWithType(TYPE.int32, 4, number) : packWithType(TYPE.int64, 8, number)
}

/**
 * Implements `unpack`, `unpack_one` and `unpack_limit`. The script gets the offset at which to continue (-1
 * at the end), and then up to `limit` values from `offset` on. If `limit` and `offset` are both 0, it gets
 * all values and no offset. Redis does that even for `unpack_limit`.
 *
 * @returns how many results it has pushed.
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
  for (; unpacker.bytesLeft > 0 && (readsAll || count < limit); count++) unpacker.unpackNext()
  if (readsAll) return count
  api.luaL_checkstack(thread, 1, lua.constantAddress('in function mp_unpack_full'))
  api.lua_pushnumber(thread, unpacker.bytesLeft === 0 ? -1 : length - unpacker.bytesLeft)
  api.lua_insert(thread, 2) // the offset goes between the input string and the values
  return count + 1
}

/** Unpacks the bytes of Lua's memory from address `start` up to `end`, and pushes the values. */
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

  get bytesLeft(): number {
    return this.#end - this.#at
  }

  /**
   * Consumes `bytes` bytes.
   * @returns the address of the first byte.
   */
  #take(bytes: number): number {
    if (bytes > this.bytesLeft) this.#lua.fail(this.#thread, 'Missing bytes in input.')
    this.#at += bytes
    return this.#at - bytes
  }

  #readUnsigned(bytes: 1 | 2 | 4): number {
    return this.#lua.buffer.readUIntBE(this.#take(bytes), bytes)
  }

  #readSigned(bytes: 1 | 2 | 4): number {
    return this.#lua.buffer.readIntBE(this.#take(bytes), bytes)
  }

  /** Unpacks one value and pushes it. */
  unpackNext(): void {
    const { api } = this.#lua
    const thread = this.#thread
    const stackFullMessage = 'too many return values at once; use unpack_one or unpack_limit instead.'
    api.luaL_checkstack(thread, STACK_SLOTS_FOR_UNPACKING, this.#lua.constantAddress(stackFullMessage))
    this.#lua.spend(COST_OF_UNPACKING)
    const type = this.#readUnsigned(1)
    // A small integer is its own type byte. A short map, array or string has its size in the type byte.
    if (type < TYPE.fixMap) api.lua_pushnumber(thread, type)
    else if (type < TYPE.fixArray) this.#pushMap(type - TYPE.fixMap)
    else if (type < TYPE.fixStr) this.#pushArray(type - TYPE.fixArray)
    else if (type < TYPE.nil) this.#pushString(type - TYPE.fixStr)
    else if (type >= TYPE.negativeFixInt) api.lua_pushnumber(thread, type - 256)
    else if (type === TYPE.nil) api.lua_pushnil(thread)
    else if (type === TYPE.false || type === TYPE.true)
      api.lua_pushboolean(thread, type === TYPE.true ? 1 : 0)
    else if (type >= TYPE.float32 && type <= TYPE.int64) api.lua_pushnumber(thread, this.#readNumber(type))
    else if (type === TYPE.str8) this.#pushString(this.#readUnsigned(1))
    else if (type === TYPE.str16) this.#pushString(this.#readUnsigned(2))
    else if (type === TYPE.str32) this.#pushString(this.#readUnsigned(4))
    else if (type === TYPE.array16) this.#pushArray(this.#readUnsigned(2))
    else if (type === TYPE.array32) this.#pushArray(this.#readUnsigned(4))
    else if (type === TYPE.map16) this.#pushMap(this.#readUnsigned(2))
    else if (type === TYPE.map32) this.#pushMap(this.#readUnsigned(4))
    else this.#lua.fail(thread, 'Bad data format in input.')
  }

  #readNumber(type: number): number {
    if (type === TYPE.float32) return this.#lua.buffer.readFloatBE(this.#take(4))
    if (type === TYPE.float64) return this.#lua.buffer.readDoubleBE(this.#take(8))
    if (type === TYPE.uint8) return this.#readUnsigned(1)
    if (type === TYPE.uint16) return this.#readUnsigned(2)
    if (type === TYPE.uint32) return this.#readUnsigned(4)
    if (type === TYPE.int8) return this.#readSigned(1)
    if (type === TYPE.int16) return this.#readSigned(2)
    if (type === TYPE.int32) return this.#readSigned(4)
    // Only uint64 and int64 are left. Redis reads both as signed.
    return Number(this.#lua.buffer.readBigInt64BE(this.#take(8)))
  }

  #pushString(length: number): void {
    const at = this.#take(length)
    this.#lua.api.lua_pushlstring(this.#thread, at, length)
  }

  #pushArray(count: number): void {
    this.#lua.api.lua_createtable(this.#thread, 0, 0)
    for (let i = 1; i <= count; i++) {
      this.unpackNext()
      this.#lua.api.lua_rawseti(this.#thread, -2, i)
    }
  }

  #pushMap(count: number): void {
    this.#lua.api.lua_createtable(this.#thread, 0, 0)
    for (let i = 0; i < count; i++) {
      this.unpackNext()
      this.unpackNext()
      this.#lua.api.lua_settable(this.#thread, -3)
    }
  }
}
