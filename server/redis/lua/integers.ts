/**
 * Emulates the C integer types of Redis on x86-64, where `int` has 32 bits, and `long`, `size_t` and Lua's
 * integer have 64. In WebAssembly they all have 32. So the arguments of Lua's library functions are converted
 * here first, and the functions never convert a script's number themselves.
 */
import { LUA_TYPE, type LuaVm } from './lua-vm.ts'
import type { LuaFunction } from './web-assembly.ts'

const INT_MIN = -(2 ** 31)
export const INT_MAX = 2 ** 31 - 1
const LONG_MIN = -(2 ** 63)
const UNSIGNED_LONG_MAX = 2n ** 64n - 1n
/** Every string is shorter than this, so larger positions can be clamped to it. */
const POSITION_MAX = 2 ** 30

/** Casts to `int`. As on x86-64, a number that does not fit becomes the smallest integer. */
export const castToInt = (number: number): number => (Math.abs(number) < 2 ** 31 ? number | 0 : INT_MIN)

/** Casts to `long` like `castToLong`, but returns a number instead of a bigint. */
const truncateToLong = (number: number): number =>
  Math.abs(number) < 2 ** 63 ? Math.trunc(number) : LONG_MIN

export const castToLong = (number: number): bigint => BigInt(truncateToLong(number))

/**
 * Casts to C's `unsigned long` as Redis does on x86-64. That CPU has no instruction for this cast, so the C
 * compiler uses the cast to `long`, and a negative number wraps around.
 */
export function castToUnsignedLong(number: number): bigint {
  if (number >= 2 ** 64) return 0n
  return number >= 2 ** 63 ? BigInt(number) : BigInt.asUintN(64, castToLong(number))
}

/** Reads an argument as `luaL_checkinteger` does; with a default, as `luaL_optinteger` does. */
export function readLuaLongArgument(
  lua: LuaVm,
  thread: number,
  index: number,
  defaultValue?: number,
): number {
  if (defaultValue !== undefined && lua.api.lua_type(thread, index) <= LUA_TYPE.nil) return defaultValue
  return truncateToLong(lua.api.luaL_checknumber(thread, index))
}

/** Reads an argument as `luaL_checkint` does, which keeps the lowest 32 bits of the `long`. */
export const readLuaIntArgument = (
  lua: LuaVm,
  thread: number,
  index: number,
  defaultValue?: number,
): number => readLuaLongArgument(lua, thread, index, defaultValue) | 0

/** Wraps a Lua function so that it reads the arguments at `indexes` (default: all arguments) as `int`. */
export const withArgumentsCastToInt = (lua: LuaVm, func: LuaFunction, ...indexes: number[]): LuaFunction =>
  withConvertedArguments(lua, func, indexes, (long) => long | 0)

/** Wraps a Lua function so that it reads the given arguments as 64-bit positions in a string. */
export const withArgumentsCastToStringPositions = (
  lua: LuaVm,
  func: LuaFunction,
  ...indexes: number[]
): LuaFunction =>
  withConvertedArguments(lua, func, indexes, (long) => Math.max(-POSITION_MAX, Math.min(POSITION_MAX, long)))

function withConvertedArguments(
  { api }: LuaVm,
  func: LuaFunction,
  indexes: readonly number[],
  convert: (long: number) => number,
): LuaFunction {
  return (thread) => {
    const count = indexes.length === 0 ? api.lua_gettop(thread) : indexes.length
    for (let i = 0; i < count; i++) {
      const index = indexes[i] ?? i + 1
      // A value that is not a number reads as 0 here. It is left unchanged, so that the function refuses it.
      const number = api.lua_tonumber(thread, index)
      // A small number needs no conversion, because it gives the same integer with 32 and 64 bits.
      if (Math.abs(number) < POSITION_MAX) continue
      api.lua_pushnumber(thread, convert(truncateToLong(number)))
      api.lua_replace(thread, index)
    }
    return func(thread)
  }
}

/** Matches a whole text that `strtoul` can parse, and captures its sign and its digits. */
const SIGN_AND_DIGITS = /^[ \t-\r]*([+-]?)([0-9a-z]+)[ \t-\r]*(?:\0|$)/i
/** The units of work for parsing a number. Its text costs one more unit per `MATCHED_BYTES_PER_UNIT`. */
const COST_OF_NUMBER = 2
const MATCHED_BYTES_PER_UNIT = 16

/** Implements `tonumber`. For a base other than 10, it parses the text like `strtoul`. */
export function wrapLuaTonumber(lua: LuaVm, original: LuaFunction): LuaFunction {
  const decimal = withArgumentsCastToInt(lua, original, 2)
  const nonDecimal: LuaFunction = (thread) => {
    const base = readLuaIntArgument(lua, thread, 2)
    const text = lua.argumentText(thread, 1)
    if (base < 2 || base > 36) return lua.failArgument(thread, 2, 'base out of range')
    lua.spend(COST_OF_NUMBER + text.length / MATCHED_BYTES_PER_UNIT)
    const [, sign, digits = ''] = SIGN_AND_DIGITS.exec(text) ?? []
    const number = parseUnsigned(base === 16 ? digits.replace(/^0x/i, '') : digits, base)
    if (number === null) lua.api.lua_pushnil(thread)
    else if (number > UNSIGNED_LONG_MAX) lua.api.lua_pushnumber(thread, Number(UNSIGNED_LONG_MAX))
    else lua.api.lua_pushnumber(thread, Number(sign === '-' ? BigInt.asUintN(64, -number) : number))
    return 1
  }
  return (thread) => (readLuaIntArgument(lua, thread, 2, 10) === 10 ? decimal : nonDecimal)(thread)
}

/**
 * Parses digits in the given base, or returns null if a character is not a digit. It reads at most 65
 * significant digits, which already overflow 64 bits.
 */
function parseUnsigned(digits: string, base: number): bigint | null {
  const lastDigit = (base - 1).toString(base)
  if (!new RegExp(base > 10 ? `^[0-9a-${lastDigit}]+$` : `^[0-${lastDigit}]+$`, 'i').test(digits)) return null
  let number = 0n
  for (const digit of digits.replace(/^0+/, '').slice(0, 65))
    number = number * BigInt(base) + BigInt(Number.parseInt(digit, base))
  return number
}
