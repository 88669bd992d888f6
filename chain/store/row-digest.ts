import { viewOf } from '../../protocol/byte-ranges.ts'
import type { VersionedValue } from '../../protocol/commands.ts'
import type { Key } from '../../protocol/ids.ts'
import type { RowRun } from '../../protocol/rows/row-run.ts'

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

  /** Adds the key of a run's item, with the same result as `addText`. */
  addKey(run: RowRun, index: number): void {
    const { view } = run
    const end = run.rowOffset(index)
    let at = run.keyOffset(index)
    this.#add(end - at)
    for (; at + 1 < end; at += 2) this.#add(view.getUint8(at) | (view.getUint8(at + 1) << 16))
    if (at < end) this.#add(view.getUint8(at))
  }

  addBytes(words: DataView, from: number, end: number): void {
    this.#add(end - from)
    // This loop is most of a scrub's CPU time, so it keeps the two hashes in local variables.
    let a = this.#a
    let b = this.#b
    let i = from
    for (; i + 4 <= end; i += 4) {
      const word = words.getInt32(i, true)
      a = mixMurmur(a, word)
      b = mixXxHash(b, word)
    }
    this.#a = a
    this.#b = b
    for (; i < end; i++) this.#add(words.getUint8(i))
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
    else digest.addBytes(viewOf(content), 0, content.length)
  }
  return digest.value
}

/** Returns the same digest as `digestOfRows` for the items of a run. */
export function digestOfRun(run: RowRun): number {
  const digest = new RowDigest()
  for (let i = 0; i < run.count; i++) {
    digest.addNumber(0)
    digest.addKey(run, i)
    digest.addNumber(run.versionAt(i))
    digest.addNumber(run.expiryAt(i))
    digest.addBytes(run.view, run.valueOffset(i), run.endOffset(i))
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
