/**
 * The stored form of a Redis list. Its items have consecutive numbers, and the root holds the first number.
 * So a push at either end renumbers nothing, and any index takes one lookup.
 *
 * A small list has its items in the body of the root. A large one has them in *chunks*: parts that each cover
 * a fixed range of numbers. The first byte of a chunk says at which number of that range its items begin.
 * Only the root says which items exist, because a pop does not rewrite its chunk.
 *
 * Items are encoded as RESP bulk strings, so that a reply copies many of them at once. An item that is too
 * large for a chunk is a part of its own, and the chunk has only its negated length, as in `$-9000\r\n`.
 */

import { type CollectionRoot, encodeSortableNumber, MEMBER_KEY_TYPE_TAGS } from './collections.ts'
import { CR, CRLF_BYTES, DOLLAR, LF, MINUS, ZERO } from './resp-bytes.ts'

/** The counters of a list's root. */
export interface ListRootCounters {
  /** How many items the list has. */
  readonly size: number
  /** The number of the first item. */
  readonly first: number
  /** How many numbers each chunk covers, or 0 if the items are in the body. */
  readonly chunkItems: number
}

/** Encoded items with consecutive numbers. */
export interface EncodedListItems {
  readonly bytes: Uint8Array
  /** The offset of the first item. */
  readonly at: number
  /** The number of the first item. */
  readonly first: number
}

/** The bytes of an inline item other than its length and its content: `$` and two line ends. */
const INLINE_FRAME_BYTES = 5
/** The bytes of a large item's placeholder other than its length: `$-` and one line end. */
const LARGE_FRAME_BYTES = 4
const CHUNK_KEY_TAG = 'c'
const NO_BYTES = new Uint8Array(0)

export const listCountersOfRoot = ({ counts }: CollectionRoot): ListRootCounters => ({
  size: counts[0] ?? 0,
  first: counts[1] ?? 0,
  chunkItems: counts[2] ?? 0,
})

/** Returns the key suffix of the chunk whose range begins at `start`. */
export const chunkKeySuffix = (start: number): string => CHUNK_KEY_TAG + encodeSortableNumber(start)

/** Returns the key suffix of a large item. The changefeed's hints use such keys for items of any size. */
export const largeItemKeySuffix = (number: number): string =>
  MEMBER_KEY_TYPE_TAGS.list + encodeSortableNumber(number)

export const encodedItemsOfChunk = (bytes: Uint8Array, start: number): EncodedListItems => ({
  bytes,
  at: 1,
  first: start + (bytes[0] ?? 0),
})

/** Whether the item at this offset is large, and so is stored in a part of its own. */
export const isLargeItemAt = (bytes: Uint8Array, at: number): boolean => bytes[at + 1] === MINUS

/** Returns the offset that follows the item at `at`. */
export function itemEndOffset(bytes: Uint8Array, at: number): number {
  const isLarge = isLargeItemAt(bytes, at)
  let i = isLarge ? at + 2 : at + 1
  let length = 0
  for (let digit = bytes[i] ?? CR; digit !== CR; digit = bytes[++i] ?? CR) length = length * 10 + digit - ZERO
  return isLarge ? i + CRLF_BYTES : i + length + 2 * CRLF_BYTES
}

/** Returns the offset of an item. For the number after the last item, returns where that item ends. */
export function itemOffset({ bytes, at, first }: EncodedListItems, number: number): number {
  let offset = at
  for (let left = number - first; left > 0; left--) offset = itemEndOffset(bytes, offset)
  return offset
}

/** Returns the item that is encoded from `at` to `end`. It shares the memory of `bytes`. */
export const sliceItem = (bytes: Uint8Array, at: number, end: number): Uint8Array =>
  bytes.subarray(bytes.indexOf(LF, at) + 1, end - CRLF_BYTES)

const digitCount = (length: number): number => (length < 10 ? 1 : String(length).length)

/** Returns the encoded size of items. For an item above `inlineMax` bytes, only its length is encoded. */
export function encodedItemsBytes(items: readonly Uint8Array[], inlineMax: number): number {
  let bytes = 0
  for (const { length } of items)
    bytes += digitCount(length) + (length > inlineMax ? LARGE_FRAME_BYTES : INLINE_FRAME_BYTES + length)
  return bytes
}

/**
 * Encodes items into `to`, which must have room for them (`encodedItemsBytes`).
 * @returns the next offset.
 */
export function encodeListItems(
  items: readonly Uint8Array[],
  inlineMax: number,
  to: Uint8Array,
  offset: number,
): number {
  let at = offset
  for (const item of items) {
    const isLarge = item.length > inlineMax
    const digits = String(item.length)
    to[at++] = DOLLAR
    if (isLarge) to[at++] = MINUS
    for (let i = 0; i < digits.length; i++) to[at++] = digits.charCodeAt(i)
    to[at++] = CR
    to[at++] = LF
    if (isLarge) continue
    to.set(item, at)
    at += item.length
    to[at++] = CR
    to[at++] = LF
  }
  return at
}

/**
 * Yields all items of a list in order.
 *
 * @param readPart - returns the part whose key is `collectionPartKeyPrefix(key, born)` and then `suffix`.
 * @throws if a part is missing.
 */
export function* iterateListItems(
  root: CollectionRoot,
  readPart: (suffix: string) => Uint8Array | null,
): Generator<Uint8Array, void> {
  const { size, first, chunkItems } = listCountersOfRoot(root)
  const isInBody = chunkItems === 0
  const end = first + size
  for (let number = first; number < end;) {
    const start = isInBody ? first : number - (number % chunkItems)
    const encoded = isInBody
      ? { bytes: root.body ?? NO_BYTES, at: 0, first }
      : encodedItemsOfChunk(requireStoredListPart(readPart(chunkKeySuffix(start))), start)
    const chunkEnd = isInBody ? end : Math.min(end, start + chunkItems)
    for (let at = itemOffset(encoded, number); number < chunkEnd; number++) {
      const next = itemEndOffset(encoded.bytes, at)
      yield isLargeItemAt(encoded.bytes, at)
        ? requireStoredListPart(readPart(largeItemKeySuffix(number)))
        : sliceItem(encoded.bytes, at, next)
      at = next
    }
  }
}

/**
 * Returns a part that the root of its list refers to.
 * @throws if it is missing.
 */
export function requireStoredListPart(part: Uint8Array | null): Uint8Array {
  if (part === null) throw new Error('a part of a list is missing')
  return part
}
