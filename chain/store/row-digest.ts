import type { VersionedValue } from '../../protocol/commands.ts'
import type { Key } from '../../protocol/ids.ts'

const float = new DataView(new ArrayBuffer(8))

/**
 * A 53-bit hash of a sequence of fields, made of two 32-bit hashes with the rounds of MurmurHash3 and xxHash.
 * It detects accidents, not attacks. Each field includes its length, so bytes cannot move between fields.
 */
export class RowDigest {
  #a = 0
  #b = 0

  /** All 32 bits of the first hash, followed by the upper 21 bits of the second. */
  get value(): number {
    return (this.#a >>> 0) * 2 ** 21 + (this.#b >>> 11)
  }

  /** 32 bits of the hash. */
  get word(): number {
    return this.#a
  }

  addNumber(number: number): void {
    float.setFloat64(0, number + 0) // the addition turns -0 into 0
    this.#add(float.getInt32(0))
    this.#add(float.getInt32(4))
  }

  addText(text: string): void {
    this.#add(text.length)
    // Beyond the end, `charCodeAt` returns NaN, which counts as 0.
    for (let i = 0; i < text.length; i += 2) this.#add(text.charCodeAt(i) | (text.charCodeAt(i + 1) << 16))
  }

  addBytes(bytes: Uint8Array): void {
    this.#add(bytes.length)
    const words = new DataView(bytes.buffer, bytes.byteOffset, bytes.length)
    // This loop is most of a scrub's CPU time, so it keeps the two hashes in local variables.
    let a = this.#a
    let b = this.#b
    let i = 0
    for (const end = bytes.length - 4; i <= end; i += 4) {
      const word = words.getInt32(i, true)
      a = mixMurmur(a, word)
      b = mixXxHash(b, word)
    }
    this.#a = a
    this.#b = b
    for (; i < bytes.length; i++) this.#add(words.getUint8(i))
  }

  #add(word: number): void {
    this.#a = mixMurmur(this.#a, word)
    this.#b = mixXxHash(this.#b, word)
  }
}

/** A row of any table. `content` is the value of an item, or the owner of a session. */
export interface DigestedRow {
  /** The time in the expiry index, the id of a session, or 0 for an item. */
  readonly number: number
  readonly key: Key
  readonly version: number
  readonly expiresAtWallMs: number
  readonly content: Uint8Array | string
}

export function digestOfRows(rows: readonly DigestedRow[]): number {
  const digest = new RowDigest()
  for (const { number, key, version, expiresAtWallMs, content } of rows) {
    digest.addNumber(number)
    digest.addText(key)
    digest.addNumber(version)
    digest.addNumber(expiresAtWallMs)
    if (typeof content === 'string') digest.addText(content)
    else digest.addBytes(content)
  }
  return digest.value
}

/** Returns the digest that a scrub gets for just this key, which may be absent. */
export const digestOfItem = (key: Key, item: VersionedValue | null): number =>
  digestOfRows(item === null ? [] : [{ ...item, number: 0, key, content: item.value }])

const rotate = (word: number, bits: number): number => (word << bits) | (word >>> (32 - bits))

function mixMurmur(hash: number, word: number): number {
  const mixed = Math.imul(rotate(Math.imul(word, 0xcc9e2d51), 15), 0x1b873593)
  return (Math.imul(rotate(hash ^ mixed, 13), 5) + 0xe6546b64) | 0
}

const mixXxHash = (hash: number, word: number): number =>
  Math.imul(rotate((hash + Math.imul(word, 0x85ebca77)) | 0, 13), 0x9e3779b1)
