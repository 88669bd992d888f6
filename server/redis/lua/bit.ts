/** The library `bit`: operations on integers of 32 bits. */
import type { LuaLibrary } from './library.ts'
import type { LuaVm } from './lua-vm.ts'
import type { LuaFunction } from './web-assembly.ts'

const HEX_DIGITS_MAX = 8

export function createLuaBitLibrary(lua: LuaVm): LuaLibrary {
  const { api } = lua
  const argument = (thread: number, index: number) => toBits(api.luaL_checknumber(thread, index))
  const pushResult = (thread: number, bits: number): number => {
    api.lua_pushnumber(thread, bits | 0)
    return 1
  }
  const unary =
    (compute: (bits: number) => number): LuaFunction =>
    (thread) =>
      pushResult(thread, compute(argument(thread, 1)))
  const variadic =
    (join: (a: number, b: number) => number): LuaFunction =>
    (thread) => {
      let bits = argument(thread, 1)
      for (let i = api.lua_gettop(thread); i > 1; i--) bits = join(bits, argument(thread, i))
      return pushResult(thread, bits)
    }
  const shift =
    (move: (bits: number, by: number) => number): LuaFunction =>
    (thread) =>
      pushResult(thread, move(argument(thread, 1), argument(thread, 2) & 31))
  return {
    tobit: unary((bits) => bits),
    bnot: unary((bits) => ~bits),
    bswap: unary((bits) => (bits >>> 24) | ((bits >>> 8) & 0xff00) | ((bits & 0xff00) << 8) | (bits << 24)),
    band: variadic((a, b) => a & b),
    bor: variadic((a, b) => a | b),
    bxor: variadic((a, b) => a ^ b),
    lshift: shift((bits, by) => bits << by),
    rshift: shift((bits, by) => bits >>> by),
    arshift: shift((bits, by) => bits >> by),
    rol: shift((bits, by) => (bits << by) | (bits >>> (32 - by))),
    ror: shift((bits, by) => (bits >>> by) | (bits << (32 - by))),
    tohex: (thread) => {
      const bits = argument(thread, 1)
      const digits = api.lua_gettop(thread) < 2 ? HEX_DIGITS_MAX : argument(thread, 2)
      // A negative number of digits asks for upper case.
      const count = Math.min(HEX_DIGITS_MAX, Math.abs(digits))
      const text = (bits >>> 0)
        .toString(16)
        .padStart(HEX_DIGITS_MAX, '0')
        .slice(HEX_DIGITS_MAX - count)
      lua.pushText(thread, digits < 0 ? text.toUpperCase() : text)
      return 1
    },
  }
}

/**
 * Adding this to a double leaves the rounded integer (ties to even) in its lowest 32 bits, as in LuaBitOp,
 * the library that Redis uses.
 */
const ROUNDING_BIAS = 2 ** 52 + 2 ** 51
const scratchDouble = new Float64Array(1)
const scratchWords = new Int32Array(scratchDouble.buffer)

/** Converts a Lua number to a signed 32-bit integer, modulo 2^32. */
function toBits(value: number): number {
  scratchDouble[0] = value + ROUNDING_BIAS
  return scratchWords[0] as number
}
