/**
 * The CRC-32 of zlib, as a signed number. These functions read a range of a larger buffer, because a view for
 * each short row would cost more than its checksum.
 */

/** The polynomial, with the lowest power of x in the highest bit, as in a checksum. */
const POLYNOMIAL = 0xedb88320 | 0
const X_TO_THE_8 = 1 << 23
const timesX = (crc: number): number => (crc >>> 1) ^ (crc & 1 ? POLYNOMIAL : 0)

/** The eight tables of the method "slicing by 8", one after another. */
const TABLES = new Int32Array(8 * 256)
const nextState = (state: number, byte: number): number =>
  (TABLES[(state ^ byte) & 0xff] as number) ^ (state >>> 8)
for (let i = 0; i < 256; i++) TABLES[i] = multiply(i, X_TO_THE_8)
for (let i = 256; i < TABLES.length; i++) TABLES[i] = nextState(TABLES[i - 256] as number, 0)

/** The length from which a call of zlib is faster than JavaScript. Most rows are shorter. */
const NATIVE_FROM_BYTES = 256
let nativeCrc32: ((bytes: Uint8Array, seed: number) => number) | null = null

/** Lets zlib compute the checksums of long ranges. The results stay the same. */
export function useNativeCrc32(crc32: NonNullable<typeof nativeCrc32>): void {
  nativeCrc32 = crc32
}

/** Returns what four bytes add to the state of a CRC, if `bytesAfter` more bytes follow in the same step. */
const sliceWord = (word: number, bytesAfter: 0 | 4): number =>
  (TABLES[256 * (bytesAfter + 3) + (word & 0xff)] as number) ^
  (TABLES[256 * (bytesAfter + 2) + ((word >>> 8) & 0xff)] as number) ^
  (TABLES[256 * (bytesAfter + 1) + ((word >>> 16) & 0xff)] as number) ^
  (TABLES[256 * bytesAfter + (word >>> 24)] as number)

/** Continues the checksum `seed` over a range of bytes. */
export function crcOfRange(view: DataView, from: number, to: number, seed: number): number {
  if (to - from >= NATIVE_FROM_BYTES && nativeCrc32 !== null)
    return nativeCrc32(new Uint8Array(view.buffer, view.byteOffset + from, to - from), seed >>> 0) | 0
  let state = ~seed
  let at = from
  for (; at + 8 <= to; at += 8)
    state = sliceWord(state ^ view.getInt32(at, true), 4) ^ sliceWord(view.getInt32(at + 4, true), 0)
  for (; at < to; at++) state = nextState(state, view.getUint8(at))
  return ~state
}

/** Continues the checksum `seed` over one byte, and then over a text that has one byte in each character. */
export function crcOfText(firstByte: number, text: string, seed: number): number {
  let state = nextState(~seed, firstByte)
  for (let i = 0; i < text.length; i++) state = nextState(state, text.charCodeAt(i))
  return ~state
}

/**
 * Returns the bits in which the checksum of `length` bytes changes, if the bits `seedChange` change in its
 * seed. A CRC is linear, so the bytes need not be read (as in zlib's `crc32_combine`).
 */
export function crcChangeAfter(length: number, seedChange: number): number {
  let change = seedChange
  for (let left = length, power = X_TO_THE_8; left > 0; left >>>= 1, power = multiply(power, power))
    if (left & 1) change = multiply(change, power)
  return change
}

/** Multiplies two polynomials, modulo `POLYNOMIAL`. */
function multiply(a: number, b: number): number {
  let product = 0
  for (let bits = b, term = a; bits !== 0; bits <<= 1, term = timesX(term)) if (bits < 0) product ^= term
  return product
}
