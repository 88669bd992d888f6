/**
 * Maps our keys to LMDB's keys. With 4 KiB pages, the best size for small values, LMDB accepts keys of 1 to
 * 1,978 bytes. Our keys have 0 to 4,096 bytes, and the expiry index puts a time before them.
 *
 * A constant first byte makes the empty key legal. A long key is split into segments, which form a tree like
 * the directories of a path. Each segment but the last has a *marker* row, which sorts exactly where the
 * longer keys belong. The rest of the key is in the sub-database `tails`, prefixed with a hash of the
 * earlier segments. So a key is found with one lookup, and keys can be read in order one at a time, however
 * many share a prefix.
 *
 *     items:     A              the key A, which is exactly one segment long
 *     items:     A, 0           marker
 *     tails:     hash(A), b     the key Ab
 *     tails:     hash(A), c     the key Ac
 *     branches:  hash(A)        one row for each marker, so that markers can be left out of a count
 */
import { createHash } from 'node:crypto'
import { latin1 } from '../../protocol/codec/field-reader.ts'
import { FIRST_KEY_BYTE } from '../../protocol/rows/row-layout.ts'

export const KEY_SEGMENT_BYTES = 1940

/**
 * A byte string that LMDB accepts as a key once {@link PHYSICAL_KEY_ENCODER} has put the first byte before
 * it.
 */
export type PhysicalKey = string

export const isLongKey = (key: string) => key.length > KEY_SEGMENT_BYTES

/**
 * Returns the key of the marker row, which stands in for all long keys that begin with the same
 * `KEY_SEGMENT_BYTES` bytes. It is those bytes and a zero byte, so its length tells it apart from an ordinary
 * key.
 */
export const longKeyMarkerRowKey = (key: string): string => `${key.slice(0, KEY_SEGMENT_BYTES)}\0`

/**
 * Caches the last hash. Keys that are used together often share a prefix, and a comparison is cheaper than a
 * hash.
 */
let lastHashed = { parent: '', segment: '', hash: '' }

/**
 * Returns the *branch* of one segment of a long key. The branch is a hash of the key up to and including this
 * segment. The rest of the key is stored with that hash as its prefix, in the sub-database `tails`.
 *
 * @param parent - the branch of the previous segment. For a first segment, it is the name of the table.
 */
export function branchOfSegment(parent: string, segment: string): string {
  if (lastHashed.segment !== segment || lastHashed.parent !== parent) {
    const hash = createHash('sha256').update(parent, 'latin1').update(segment, 'latin1').digest()
    lastHashed = { parent, segment, hash: hash.toString('latin1') }
  }
  return lastHashed.hash
}

export const ORDERED_NUMBER_BYTES = 8

/** Encodes a number from 0 to 2^53 as eight bytes that sort like the numbers. */
export function encodeOrderedNumber(value: number): string {
  const bytes = Buffer.allocUnsafe(ORDERED_NUMBER_BYTES)
  bytes.writeDoubleBE(value)
  return bytes.toString('latin1')
}

export const decodeOrderedNumber = (key: PhysicalKey) =>
  Buffer.from(key.slice(0, ORDERED_NUMBER_BYTES), 'latin1').readDoubleBE(0)

/** A loop converts a key of up to this length faster than a native method of `Buffer` does. */
const SHORT_KEY_BYTES = 40

/** Writes keys straight into LMDB's own buffer, so that a read allocates nothing for them. */
export const PHYSICAL_KEY_ENCODER = {
  writeKey(key: PhysicalKey | Uint8Array, target: Buffer, position: number): number {
    if (typeof key !== 'string') {
      // The key is the library's own, for example the empty key with which it clears a database.
      target.set(key, position)
      return position + key.length
    }
    target[position] = FIRST_KEY_BYTE
    if (key.length > SHORT_KEY_BYTES) target.write(key, position + 1, 'latin1')
    else for (let i = 0; i < key.length; i++) target[position + 1 + i] = key.charCodeAt(i)
    return position + 1 + key.length
  },
  readKey(source: Buffer, start: number, end: number): PhysicalKey {
    if (source[start] !== FIRST_KEY_BYTE) throw new Error('a key has a wrong first byte')
    const from = start + 1
    return end - from > SHORT_KEY_BYTES ? source.toString('latin1', from, end) : latin1(source, from, end)
  },
}
