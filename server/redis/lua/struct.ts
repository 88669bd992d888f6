/**
 * The library `struct`, which packs values into bytes with the layout of a C struct, and unpacks them. The
 * letters of a format are:
 * - `b`, `h`, `l` and `i<size>`: signed integers. The capital letters and `T` are unsigned ones;
 * - `f` and `d`: a float and a double; `x`: a zero byte;
 * - `c<size>`: a string of that length; `s`: a string that ends with a zero byte;
 * - `<` and `>`: the byte order of what follows; `!<size>`: its alignment.
 */
import { castToLong, castToUnsignedLong, INT_MAX, readLuaLongArgument } from './integers.ts'
import type { LuaLibrary } from './library.ts'
import type { LuaVm } from './lua-vm.ts'

const INTEGER_BYTES_MAX = 32
/** The alignment of a `!` that has no size in the format. */
const ALIGNMENT_DEFAULT = 8
/** The size of an `i` or `I` that has no size in the format. */
const INT_BYTES = 4

/**
 * The size in bytes for each format letter, as on the 64-bit computers where Redis runs. A letter that is not
 * listed either takes no space, or has its size given in the format.
 */
const SIZES: Readonly<Record<string, number>> = {
  b: 1,
  B: 1,
  h: 2,
  H: 2,
  l: 8,
  L: 8,
  T: 8,
  f: 4,
  d: 8,
  x: 1,
  s: 0,
}
const INTEGER_LETTERS = 'bBhHlLTiI'

/** The units of work for each letter of a format. */
const COST_OF_LETTER = 2
/** Parsing a digit counts as this many times the work of copying a byte. */
const DIGIT_COST_FACTOR = 4

/** One item of a format, such as `i4`. */
interface Item {
  readonly letter: string
  readonly size: number
  readonly isLittleEndian: boolean
  /** The number of padding bytes before the item. */
  readonly padding: number
}

/** Reads a format from left to right. */
class Format {
  readonly #lua: LuaVm
  readonly #thread: number
  readonly #text: string
  #at = 0
  #isLittleEndian = true
  #alignment = 1

  constructor(lua: LuaVm, thread: number) {
    this.#lua = lua
    this.#thread = thread
    this.#text = lua.argumentText(thread, 1).split('\0', 1)[0] ?? ''
  }

  /**
   * Reads the next item. Its padding depends on `bytesBefore`, the size of the packed data before it.
   * @returns null at the end of the format.
   */
  next(bytesBefore: number): Item | null {
    while (this.#at < this.#text.length) {
      this.#lua.spend(COST_OF_LETTER)
      const letter = this.#text[this.#at++] ?? ''
      const size = this.#readSize(letter)
      if (size === null) {
        this.#applyOption(letter)
        continue
      }
      // A number is aligned to its own size, but at most to the alignment that `!` has set.
      const unit = letter === 'c' || letter === 's' ? 0 : Math.min(size, this.#alignment)
      const padding = unit === 0 ? 0 : (unit - (bytesBefore & (unit - 1))) & (unit - 1)
      return { letter, size, isLittleEndian: this.#isLittleEndian, padding }
    }
    return null
  }

  /** Returns the size of the item that begins with this letter, or null if the letter is not an item. */
  #readSize(letter: string): number | null {
    if (letter === 'c') return this.#readNumber(1)
    if (letter !== 'i' && letter !== 'I') return SIZES[letter] ?? null
    const size = this.#readNumber(INT_BYTES)
    if (size > INTEGER_BYTES_MAX)
      this.#fail(`integral size ${size} is larger than limit of ${INTEGER_BYTES_MAX}`)
    return size
  }

  /** Consumes the digits that follow a letter. Returns their value, or `defaultValue` if there are none. */
  #readNumber(defaultValue: number): number {
    const digits = /\d*/y
    digits.lastIndex = this.#at
    const [text = ''] = digits.exec(this.#text) ?? []
    this.#at += text.length
    this.#lua.spendBytes(DIGIT_COST_FACTOR * text.length)
    if (text === '') return defaultValue
    if (Number(text) > INT_MAX) this.#fail('integral size overflow')
    return Number(text)
  }

  #applyOption(letter: string): void {
    if (letter === '>') this.#isLittleEndian = false
    else if (letter === '<') this.#isLittleEndian = true
    else if (letter === '!') {
      const alignment = this.#readNumber(ALIGNMENT_DEFAULT)
      if (alignment === 0 || (alignment & (alignment - 1)) !== 0)
        this.#fail(`alignment ${alignment} is not a power of 2`)
      this.#alignment = alignment
    } else if (letter !== ' ') this.#lua.failArgument(this.#thread, 1, `invalid format option '${letter}'`)
  }

  #fail(message: string): never {
    return this.#lua.fail(this.#thread, message)
  }
}

export const createLuaStructLibrary = (lua: LuaVm): LuaLibrary => ({
  pack: (thread) => pack(lua, thread),
  unpack: (thread) => unpack(lua, thread),
  size: (thread) => packedSize(lua, thread),
})

/** Implements `struct.pack(format, ...)`. `c0` packs the whole string. */
function pack(lua: LuaVm, thread: number): number {
  const format = new Format(lua, thread)
  let result = ''
  let argument = 2
  for (let item = format.next(0); item !== null; item = format.next(result.length)) {
    const { letter, size, isLittleEndian, padding } = item
    result += '\0'.repeat(padding)
    if (letter === 'x') result += '\0'
    else if (letter === 'c' || letter === 's') {
      const text = lua.argumentText(thread, argument++)
      const length = size === 0 ? text.length : size
      // Like Redis, this error names the argument after the faulty one.
      if (text.length < length) lua.failArgument(thread, argument, 'string too short')
      lua.checkSize(result.length + length)
      result += text.slice(0, length) + (letter === 's' ? '\0' : '')
    } else {
      const number = lua.api.luaL_checknumber(thread, argument++)
      const bytes = INTEGER_LETTERS.includes(letter) ? integerBytes(number, size) : floatBytes(number, size)
      result += (isLittleEndian ? bytes : bytes.reverse()).toString('latin1')
    }
  }
  lua.pushText(thread, result)
  return 1
}

/** Writes an integer, the lowest byte first. Bytes beyond the eighth are zero. */
function integerBytes(number: number, size: number): Buffer {
  const bytes = Buffer.alloc(Math.max(size, 8))
  bytes.writeBigUInt64LE(number < 0 ? BigInt.asUintN(64, castToLong(number)) : castToUnsignedLong(number))
  return bytes.subarray(0, size)
}

function floatBytes(number: number, size: number): Buffer {
  const bytes = Buffer.alloc(size)
  if (size === 4) bytes.writeFloatLE(number)
  else bytes.writeDoubleLE(number)
  return bytes
}

/**
 * Implements `struct.unpack(format, data, offset)`. The script gets the values, and then the offset at which
 * to continue. Scripts count offsets from 1.
 */
function unpack(lua: LuaVm, thread: number): number {
  const { api } = lua
  const format = new Format(lua, thread)
  const start = lua.argumentAddress(thread, 2)
  const length = lua.stringLength
  const offset = readLuaLongArgument(lua, thread, 3, 1)
  if (offset === 0) return lua.failArgument(thread, 3, 'offset must be 1 or greater')
  // Redis stores the offset as an unsigned 64-bit integer, so a negative offset becomes a huge one.
  const unsignedOffset = offset < 0 ? offset + 2 ** 64 : offset
  const checkBounds = (from: number, size: number) => {
    if (!(size >= 0 && from + size <= length)) lua.failArgument(thread, 2, 'data string too short')
  }
  let at = unsignedOffset - 1
  let resultCount = 0
  for (let item = format.next(at); item !== null; item = format.next(at)) {
    const { letter, isLittleEndian, padding } = item
    let { size } = item
    at += padding
    checkBounds(at, size)
    api.luaL_checkstack(thread, 2, lua.constantAddress('too many results'))
    if (letter === 'c' && size === 0) {
      // `c0` takes its length from the previous result, and replaces that result.
      if (resultCount === 0 || api.lua_isnumber(thread, -1) === 0)
        return lua.fail(thread, "format 'c0' needs a previous size")
      size = Math.trunc(api.lua_tonumber(thread, -1))
      api.lua_settop(thread, -2)
      resultCount--
      checkBounds(at, size)
    }
    if (letter === 's') {
      const end = lua.buffer.subarray(start + at, start + length).indexOf(0)
      if (end < 0) return lua.fail(thread, 'unfinished string in data')
      api.lua_pushlstring(thread, start + at, end)
      size = end + 1
    } else if (letter === 'c') api.lua_pushlstring(thread, start + at, size)
    else if (letter !== 'x') {
      const bytes = Buffer.from(lua.buffer.subarray(start + at, start + at + size))
      api.lua_pushnumber(thread, decodeNumber(isLittleEndian ? bytes : bytes.reverse(), letter))
    }
    if (letter !== 'x') resultCount++
    at += size
  }
  api.lua_pushnumber(thread, at + 1)
  return resultCount + 1
}

/** Reads a number whose lowest byte comes first. */
function decodeNumber(bytes: Buffer, letter: string): number {
  if (letter === 'f') return bytes.readFloatLE()
  if (letter === 'd') return bytes.readDoubleLE()
  const low = Buffer.alloc(8)
  bytes.copy(low)
  const unsigned = low.readBigUInt64LE()
  const isSigned = letter === letter.toLowerCase()
  return Number(isSigned ? BigInt.asIntN(Math.min(64, 8 * bytes.length), unsigned) : unsigned)
}

function packedSize(lua: LuaVm, thread: number): number {
  const format = new Format(lua, thread)
  let bytes = 0
  for (let item = format.next(0); item !== null; item = format.next(bytes)) {
    if (item.letter === 's') return lua.failArgument(thread, 1, "option 's' has no fixed size")
    if (item.letter === 'c' && item.size === 0)
      return lua.failArgument(thread, 1, "option 'c0' has no fixed size")
    bytes += item.padding + item.size
  }
  lua.api.lua_pushnumber(thread, bytes)
  return 1
}
