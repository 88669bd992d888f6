import { viewOf } from './byte-ranges.ts'
import { latin1 } from './codec/field-reader.ts'
import { asKey, type Key } from './ids.ts'

/** A key in either form. Both have the methods of a string that the rules for keys need. */
export type AnyKey = Key | KeyBytes

/** The secret of a hash function: two integers of 32 bits. */
export type HashSeed = readonly [number, number]

/**
 * A key that is still a range of a request's bytes, so that a read needs no string. One object moves from
 * key to key, and must not be kept.
 */
export class KeyBytes {
  readonly bytes: Uint8Array
  readonly view: DataView
  at = 0
  length = 0

  constructor(bytes: Uint8Array, view: DataView = viewOf(bytes)) {
    this.bytes = bytes
    this.view = view
  }

  select(at: number, end: number): this {
    this.at = at
    this.length = end - at
    return this
  }

  charCodeAt(index: number): number {
    return index < this.length ? this.view.getUint8(this.at + index) : Number.NaN
  }

  startsWith(prefix: string): boolean {
    for (let i = 0; i < prefix.length; i++) if (this.charCodeAt(i) !== prefix.charCodeAt(i)) return false
    return true
  }

  indexOf(character: string, from = 0): number {
    const code = character.charCodeAt(0)
    for (let i = from; i < this.length; i++) if (this.view.getUint8(this.at + i) === code) return i
    return -1
  }

  /** Whether `other` has the bytes of this key at `otherAt`. */
  isAt(other: DataView, otherAt: number): boolean {
    const { view, at, length } = this
    let i = 0
    for (; i + 4 <= length; i += 4)
      if (view.getInt32(at + i, true) !== other.getInt32(otherAt + i, true)) return false
    for (; i < length; i++) if (view.getUint8(at + i) !== other.getUint8(otherAt + i)) return false
    return true
  }

  /**
   * Computes HalfSipHash-1-3 (Aumasson and Bernstein). Whoever does not know the seed cannot choose keys that
   * collide. A cheaper hash of multiplications has collisions that hold for every seed.
   */
  hash(seed: HashSeed): number {
    const { view, at, length } = this
    const wordCount = length >>> 2
    let lastWord = length << 24
    for (let i = 4 * wordCount; i < length; i++) lastWord |= view.getUint8(at + i) << (8 * (i & 3))
    let v0 = seed[0] | 0
    let v1 = seed[1] | 0
    let v2 = v0 ^ 0x6c796765
    let v3 = v1 ^ 0x74656462
    // There is one round for each word, one for the last word, and three rounds without input.
    for (let i = 0; i < wordCount + 4; i++) {
      const word = i < wordCount ? view.getInt32(at + 4 * i, true) : i === wordCount ? lastWord : 0
      v3 ^= word
      v0 = (v0 + v1) | 0
      v1 = rotateLeft(v1, 5) ^ v0
      v2 = (v2 + v3) | 0
      v3 = rotateLeft(v3, 8) ^ v2
      v0 = (rotateLeft(v0, 16) + v3) | 0
      v3 = rotateLeft(v3, 7) ^ v0
      v2 = (v2 + v1) | 0
      v1 = rotateLeft(v1, 13) ^ v2
      v2 = rotateLeft(v2, 16) ^ (i === wordCount ? 0xff : 0)
      v0 ^= word
    }
    return v1 ^ v3
  }
}

const rotateLeft = (word: number, bits: number): number => (word << bits) | (word >>> (32 - bits))

export const keyAsString = (key: AnyKey): Key =>
  typeof key === 'string' ? key : asKey(latin1(key.bytes, key.at, key.at + key.length))

let scratch = new KeyBytes(new Uint8Array(256))

/** Returns a key as bytes. For a string, the result is valid only until the next call. */
export function keyAsBytes(key: AnyKey): KeyBytes {
  if (typeof key !== 'string') return key
  const { length } = key
  if (length > scratch.bytes.length) scratch = new KeyBytes(new Uint8Array(2 * length))
  const { bytes } = scratch
  for (let i = 0; i < length; i++) bytes[i] = key.charCodeAt(i)
  return scratch.select(0, length)
}

/** Decodes a key, which has one character for each byte, as UTF-8. */
export const keyToText = (key: string): string =>
  new TextDecoder().decode(Uint8Array.from(key, (char) => char.charCodeAt(0)))
