/** Replaces the string functions that take integers, so that they behave as on 64 bits (see integers.ts). */
import {
  castToInt,
  castToLong,
  castToUnsignedLong,
  readLuaIntArgument,
  withArgumentsCastToInt,
  withArgumentsCastToStringPositions,
} from './integers.ts'
import { getStandardLuaFunction, type LuaLibrary } from './library.ts'
import type { LuaVm } from './lua-vm.ts'
import type { LuaFunction } from './web-assembly.ts'

/**
 * Returns the string functions that Lua implements itself, wrapped so that their arguments are converted
 * first.
 */
export function wrapNativeStringFunctions(lua: LuaVm): LuaLibrary {
  const native = (name: string) => getStandardLuaFunction(lua, 'string', name)
  return {
    sub: withArgumentsCastToStringPositions(lua, native('sub'), 2, 3),
    byte: withArgumentsCastToStringPositions(lua, native('byte'), 2, 3),
    find: withArgumentsCastToStringPositions(lua, native('find'), 3),
    match: withArgumentsCastToStringPositions(lua, native('match'), 3),
    gsub: withArgumentsCastToInt(lua, native('gsub'), 4),
    char: withArgumentsCastToInt(lua, native('char')),
  }
}

/** Returns the string functions that are implemented in JavaScript. */
export function createLuaStringLibraryOverrides(lua: LuaVm): LuaLibrary {
  const nativeFormat = getStandardLuaFunction(lua, 'string', 'format')
  return {
    format: (thread) => format(lua, thread, nativeFormat),
    rep: (thread) => {
      lua.pushRepeated(thread, lua.argumentText(thread, 1), Math.max(0, readLuaIntArgument(lua, thread, 2)))
      return 1
    },
  }
}

/** A directive of a format: flags, width, precision and conversion, as far as Lua accepts them. */
const DIRECTIVE = /%(?:%|([-+ #0]{0,5})(?!0)(\d{0,2})(?:\.(\d{0,2}))?([^-+ #0-9.]))/g

const RADIX_BY_CONVERSION: Readonly<Record<string, number>> = { o: 8, x: 16, X: 16 }
/** The units of work for each directive of a format that has to be rewritten. */
const COST_OF_DIRECTIVE = 0.5

interface Directive {
  readonly flags: string
  readonly width: number
  /** The minimum number of digits, or null if the directive has no precision. */
  readonly precision: number | null
  readonly conversion: string
}

/**
 * Implements `string.format`. Integers that are negative or exceed 31 bits are formatted here, and passed to
 * Lua as strings. Lua formats everything else.
 */
function format(lua: LuaVm, thread: number, nativeFormat: LuaFunction): number {
  const { api } = lua
  const count = api.lua_gettop(thread)
  const needs64Bits = (index: number) => {
    const number = api.lua_tonumber(thread, index)
    return !(number >= 0 && number < 2 ** 31)
  }
  // Argument 1 is the format, and the values follow it.
  let firstLongArgument = 2
  while (firstLongArgument <= count && !needs64Bits(firstLongArgument)) firstLongArgument++
  if (firstLongArgument > count) return nativeFormat(thread)
  const text = lua.argumentText(thread, 1)
  let newFormat = ''
  let copiedLength = 0
  let index = 1 // the argument of the latest directive
  for (const match of text.matchAll(DIRECTIVE)) {
    lua.spend(COST_OF_DIRECTIVE)
    const [whole, flags = '', width, precision, conversion] = match
    if (conversion === undefined) continue // `%%` takes no argument
    index++
    if (index > count) break
    if (!needs64Bits(index)) continue
    if (conversion === 'c') {
      api.lua_pushnumber(thread, castToInt(api.lua_tonumber(thread, index)))
      api.lua_replace(thread, index)
    }
    if (!'diouxX'.includes(conversion)) continue
    const digits = precision === undefined ? null : Number(precision)
    const directive = { flags, width: Number(width), precision: digits, conversion }
    lua.pushText(thread, formatInteger(api.lua_tonumber(thread, index), directive))
    api.lua_replace(thread, index)
    newFormat += `${text.slice(copiedLength, match.index)}%s`
    copiedLength = match.index + whole.length
  }
  lua.pushText(thread, newFormat + text.slice(copiedLength))
  api.lua_replace(thread, 1)
  return nativeFormat(thread)
}

/** Prints a number as `printf` prints a `long`. */
function formatInteger(number: number, { flags, width, precision, conversion }: Directive): string {
  const isSigned = conversion === 'd' || conversion === 'i'
  const integer = isSigned ? castToLong(number) : castToUnsignedLong(number)
  const isHex = conversion === 'x' || conversion === 'X'
  const magnitude = (integer < 0n ? -integer : integer).toString(RADIX_BY_CONVERSION[conversion] ?? 10)
  let digits = (integer === 0n ? '' : magnitude).padStart(precision ?? 1, '0')
  if (flags.includes('#') && conversion === 'o' && !digits.startsWith('0')) digits = `0${digits}`
  let prefix = flags.includes('#') && isHex && integer !== 0n ? '0x' : ''
  if (isSigned) prefix = integer < 0n ? '-' : (['+', ' '].find((sign) => flags.includes(sign)) ?? '')
  const hasZeros = flags.includes('0') && !flags.includes('-') && precision === null
  const text = prefix + (hasZeros ? digits.padStart(width - prefix.length, '0') : digits)
  const padded = flags.includes('-') ? text.padEnd(width) : text.padStart(width)
  return conversion === 'X' ? padded.toUpperCase() : padded
}
