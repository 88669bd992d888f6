import {
  type CollectionRoot,
  PACKED_COLLECTION_BYTES_MAX,
  PACKED_COLLECTION_MEMBERS_MAX,
} from '../../../protocol/collections.ts'
import type { Key, Version } from '../../../protocol/ids.ts'
import {
  chunkKeySuffix,
  type EncodedListItems,
  encodedItemsBytes,
  encodedItemsOfChunk,
  encodeListItems,
  isLargeItemAt,
  itemEndOffset,
  itemOffset,
  largeItemKeySuffix,
  listCountersOfRoot,
  requireStoredListPart,
  sliceItem,
} from '../../../protocol/list-layout.ts'
import type { ProgramKeyspace } from '../programs/program-keyspace.ts'
import { CollectionPartKeys, checkCollectionPartKeyLength } from './parts.ts'

/**
 * The target size of a full chunk. Larger chunks would slow down pushes, which rewrite a whole chunk. Smaller
 * chunks would slow down reads, which look up each chunk.
 */
const CHUNK_BYTES = 2048
/** The most bytes of items in a chunk. Items that could exceed it are stored separately (see `inlineMax`). */
const CHUNK_BYTES_MAX = 8192
const CHUNK_ITEMS_MIN = 4
const CHUNK_ITEMS_MAX = 64
/** A chunk begins with one byte: the number of its first stored item, relative to the start of the chunk. */
const CHUNK_HEADER_BYTES = 1
/** The units of work for skipping an item in a chunk, and for decoding or encoding one. */
const COST_PER_SKIPPED_ITEM = 1 / 64
const COST_PER_COPIED_ITEM = 1 / 8
const NO_ITEMS = new Uint8Array(0)

/**
 * Stores the items of one list under consecutive numbers (`protocol/list-layout.ts`). There are two forms:
 *
 * - A small list is *packed*: all its items are in its root.
 * - A larger list is split into *chunks*. Each chunk is a part that covers a fixed range of numbers.
 *
 * The caller reports changes to watchers, with `reportAdded`, `reportReplaced` and `reportRemoved`. Only
 * `deleteTrimmed` does that by itself.
 */
export class ListItemStorage {
  readonly key: Key
  readonly born: Version
  /** The number of the first item. */
  first: number
  /** The number that follows the last item. */
  end: number
  readonly #keyspace: ProgramKeyspace
  /** How many numbers a chunk covers, or 0 while the list is packed. */
  #itemsPerChunk: number
  /** The encoded items of a packed list. Until `close`, they may exceed the size limit of a root. */
  #packedItems: Uint8Array
  readonly #partKeys: CollectionPartKeys

  constructor(keyspace: ProgramKeyspace, key: Key, root: CollectionRoot) {
    const { size, first, chunkItems } = listCountersOfRoot(root)
    this.#keyspace = keyspace
    this.key = key
    this.born = root.born
    this.#partKeys = new CollectionPartKeys(key, root.born)
    this.first = first
    this.end = first + size
    this.#itemsPerChunk = chunkItems
    this.#packedItems = root.body ?? NO_ITEMS
  }

  get isPacked(): boolean {
    return this.#itemsPerChunk === 0
  }

  /**
   * The size in bytes above which an item is *large*. It is then stored as a separate part, outside its
   * chunk.
   */
  get inlineMax(): number {
    return this.isPacked ? Number.POSITIVE_INFINITY : CHUNK_BYTES_MAX / this.#itemsPerChunk
  }

  /** Returns the first number of the chunk that covers `number`. A packed list counts as one chunk. */
  startOfChunk(number: number): number {
    return this.isPacked ? this.first : number - (number % this.#itemsPerChunk)
  }

  /** Returns the number that follows the chunk that covers `number`. */
  endOfChunk(number: number): number {
    return this.isPacked ? this.end : this.startOfChunk(number) + this.#itemsPerChunk
  }

  /** Returns the encoded items of the chunk that covers `number`, or all items of a packed list. */
  encodedItemsAt(number: number): EncodedListItems {
    this.#keyspace.spend(
      (this.isPacked ? this.end - this.first : this.#itemsPerChunk) * COST_PER_SKIPPED_ITEM,
    )
    if (this.isPacked) return { bytes: this.#packedItems, at: 0, first: this.first }
    const start = this.startOfChunk(number)
    return encodedItemsOfChunk(requireStoredListPart(this.#readPart(chunkKeySuffix(start))), start)
  }

  largeItem(number: number): Uint8Array {
    return requireStoredListPart(this.#readPart(largeItemKeySuffix(number)))
  }

  /** Reads the existing items from number `from` up to, but excluding, `to`. */
  read(from: number, to: number): Uint8Array[] {
    this.#keyspace.spend((to - from) * COST_PER_COPIED_ITEM)
    const items: Uint8Array[] = []
    for (let number = from; number < to;) {
      const encoded = this.encodedItemsAt(number)
      const stop = Math.min(to, this.endOfChunk(number))
      for (let at = itemOffset(encoded, number); number < stop; number++) {
        const next = itemEndOffset(encoded.bytes, at)
        items.push(
          isLargeItemAt(encoded.bytes, at) ? this.largeItem(number) : sliceItem(encoded.bytes, at, next),
        )
        at = next
      }
    }
    return items
  }

  /** Stores items under the numbers from `from` on. No gap may remain between these and the old items. */
  write(from: number, items: readonly Uint8Array[]): void {
    const to = from + items.length
    this.#keyspace.spend(items.length * COST_PER_COPIED_ITEM)
    if (this.isPacked) {
      this.#packedItems = this.#mergeItems(this.encodedItemsAt(from), [this.first, this.end], from, items)
      this.#keyspace.spendBytes(this.#packedItems.length)
    } else
      for (let number = from; number < to; number = this.endOfChunk(number))
        this.#writeChunk(number, items.slice(number - from, this.endOfChunk(number) - from))
    this.first = Math.min(this.first, from)
    this.end = Math.max(this.end, to)
  }

  #writeChunk(from: number, items: readonly Uint8Array[]): void {
    const start = this.startOfChunk(from)
    const to = from + items.length
    const [low, high] = this.#liveRangeInChunk(start)
    const old = low < high ? this.encodedItemsAt(start) : null
    if (old === null) this.deleteTrimmed(start, [from, to])
    else this.#deleteLargeItems(old, Math.max(from, low), Math.min(to, high))
    const chunk = this.#mergeItems(old, [low, high], from, items)
    const firstStored = old === null ? from : Math.min(from, low)
    chunk[0] = firstStored - start // the chunk's header
    this.#keyspace.putPart(this.#partKey(chunkKeySuffix(start)), chunk)
    for (const [i, item] of items.entries())
      if (item.length > this.inlineMax)
        this.#keyspace.putPartSilently(this.#partKey(largeItemKeySuffix(from + i)), item)
  }

  /** Encodes `items`, numbered from `from` on, and the remaining items of `old` from `low` up to `high`. */
  #mergeItems(
    old: EncodedListItems | null,
    [low, high]: readonly [number, number],
    from: number,
    items: readonly Uint8Array[],
  ): Uint8Array {
    const before = old === null ? NO_ITEMS : encodedBetween(old, low, Math.min(from, high))
    const after = old === null ? NO_ITEMS : encodedBetween(old, Math.max(from + items.length, low), high)
    const at = this.isPacked ? 0 : CHUNK_HEADER_BYTES
    const bytes = new Uint8Array(at + before.length + encodedItemsBytes(items, this.inlineMax) + after.length)
    bytes.set(before, at)
    bytes.set(after, encodeListItems(items, this.inlineMax, bytes, at + before.length))
    return bytes
  }

  /**
   * Keeps only the items from number `first` up to `end`. The caller must then `release` the others, or leave
   * their chunks to a background job (`trims.ts`).
   */
  keep(first: number, end: number): void {
    if (this.isPacked) this.#packedItems = encodedBetween(this.encodedItemsAt(first), first, end)
    this.first = first
    this.end = end
  }

  /** Deletes the parts of items that were just removed, and the chunks that have become empty. */
  release(from: number, to: number): void {
    if (this.isPacked) return
    for (let number = from; number < to; number = this.endOfChunk(number)) {
      const start = this.startOfChunk(number)
      this.#deleteLargeItems(this.encodedItemsAt(number), number, Math.min(to, this.endOfChunk(number)))
      const [low, high] = this.#liveRangeInChunk(start)
      if (low >= high) this.#keyspace.deletePart(this.#partKey(chunkKeySuffix(start)))
    }
  }

  /**
   * Deletes a chunk that a large trim has left, and reports the removal of its items. Nothing happens
   * if the chunk is gone, or in use again. A push also calls this before it reuses the chunk's numbers.
   *
   * @param reused - the numbers that get new items in the same command. The new items are reported
   * instead of a removal.
   * @returns how many numbers the deleted chunk covered, or 0 if nothing was deleted.
   */
  deleteTrimmed(start: number, reused: readonly [number, number] = [0, 0]): number {
    const [low, high] = this.#liveRangeInChunk(start)
    const chunk = low < high ? null : this.#readPart(chunkKeySuffix(start))
    if (chunk === null) return 0
    const end = this.endOfChunk(start)
    this.#deleteLargeItems(encodedItemsOfChunk(chunk, start), start, end)
    this.#keyspace.deletePart(this.#partKey(chunkKeySuffix(start)))
    for (let number = start; number < end; number++)
      if (number < reused[0] || number >= reused[1]) this.reportRemoved(number)
      else this.#keyspace.markKnown(this.#partKey(largeItemKeySuffix(number)))
    return end - start
  }

  /** Reports an item whose number was not in use. */
  reportAdded(number: number, item: Uint8Array): void {
    this.#report(number, item, false)
  }

  /** Reports the new value of an existing item. */
  reportReplaced(number: number, item: Uint8Array): void {
    this.#report(number, item, true)
  }

  /** Reports the removal of an item. */
  reportRemoved(number: number): void {
    this.#report(number, null, true)
  }

  #report(number: number, item: Uint8Array | null, existed: boolean): void {
    this.#keyspace.showChange(this.#partKey(largeItemKeySuffix(number)), item, existed)
  }

  /** Writes the root, or deletes an empty list. A list that has outgrown its root moves into chunks. */
  close(): void {
    const size = this.end - this.first
    if (size === 0) return this.#keyspace.delete(this.key)
    const exceedsRoot =
      size > PACKED_COLLECTION_MEMBERS_MAX || this.#packedItems.length > PACKED_COLLECTION_BYTES_MAX
    if (this.isPacked && exceedsRoot) this.#unpack()
    const { born, isPacked } = this
    const counts = [size, this.first, this.#itemsPerChunk]
    this.#keyspace.putRoot(this.key, { type: 'list', born, counts, body: this.#packedItems, isPacked })
  }

  /** Moves all items from the root into chunks. They keep their numbers. */
  #unpack(): void {
    const items = this.read(this.first, this.end)
    // Become an empty list of chunks, so that `write` does not look for chunks that do not exist yet.
    this.#itemsPerChunk = chooseItemsPerChunk(items)
    this.#packedItems = NO_ITEMS
    this.end = this.first
    this.write(this.first, items)
  }

  /** Returns the range of the existing items in a chunk. It is empty or inverted if there are none. */
  #liveRangeInChunk(start: number): readonly [number, number] {
    return [Math.max(this.first, start), Math.min(this.end, start + this.#itemsPerChunk)]
  }

  #deleteLargeItems(encoded: EncodedListItems, from: number, to: number): void {
    if (from >= to) return
    let at = itemOffset(encoded, from)
    for (let number = from; number < to; number++) {
      if (isLargeItemAt(encoded.bytes, at))
        this.#keyspace.deletePartSilently(this.#partKey(largeItemKeySuffix(number)))
      at = itemEndOffset(encoded.bytes, at)
    }
  }

  #readPart(suffix: string): Uint8Array | null {
    return this.#keyspace.item(this.#partKey(suffix))?.value ?? null
  }

  /** @throws {ReplyError} the list's key leaves no room for the suffix. */
  #partKey(suffix: string): Key {
    return checkCollectionPartKeyLength(this.#partKeys.of(suffix))
  }
}

function encodedBetween(encoded: EncodedListItems, from: number, to: number): Uint8Array {
  if (from >= to) return NO_ITEMS
  const { bytes } = encoded
  const at = itemOffset(encoded, from)
  return bytes.subarray(at, itemOffset({ bytes, at, first: from }, to))
}

/**
 * Chooses how many items a chunk covers, from the average size of the items when the list outgrows its root.
 */
function chooseItemsPerChunk(items: readonly Uint8Array[]): number {
  const small = items.filter(({ length }) => length <= CHUNK_BYTES_MAX / CHUNK_ITEMS_MIN)
  if (small.length === 0) return CHUNK_ITEMS_MAX
  const count = Math.floor((CHUNK_BYTES * small.length) / encodedItemsBytes(small, Number.POSITIVE_INFINITY))
  return Math.max(CHUNK_ITEMS_MIN, Math.min(CHUNK_ITEMS_MAX, count))
}
