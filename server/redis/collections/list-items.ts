import {
  type CollectionRoot,
  PACKED_COLLECTION_BYTES_MAX,
  PACKED_COLLECTION_MEMBERS_MAX,
} from '../../../protocol/collections.ts'
import type { Key, Seq } from '../../../protocol/ids.ts'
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
import { CollectionPartKeys, checkCollectionPartKeyLength, EMPTY_MEMBER_VALUE } from './parts.ts'

/**
 * The usual size of a full chunk. Every push writes a chunk again, and a read looks up one for each few
 * items. How many items that is depends on those that the list has when it outgrows its root.
 */
const CHUNK_BYTES = 2048
/**
 * No chunk has more bytes of items than this, because an item that exceeds its share is a part of its own.
 */
const CHUNK_BYTES_MAX = 8192
const CHUNK_ITEMS_MIN = 4
const CHUNK_ITEMS_MAX = 64
/** The units of work for passing an item in a chunk, and for decoding or encoding one. */
const COST_OF_PASSED = 1 / 64
const COST_OF_CODED = 1 / 8

/**
 * The stored items of one list, by their numbers (`protocol/list-layout.ts`). It shows watchers nothing,
 * except the trimmed items that it deletes.
 */
export class ListItemStorage {
  readonly key: Key
  readonly born: Seq
  /** The number of the first item. */
  first: number
  /** The number that follows the last item. */
  end: number
  readonly #keyspace: ProgramKeyspace
  #chunkItems: number
  /** The encoded items of a list without chunks. Until `close`, they may exceed the limits of a body. */
  #body: Uint8Array
  readonly #parts: CollectionPartKeys

  constructor(keyspace: ProgramKeyspace, key: Key, root: CollectionRoot) {
    const { size, first, chunkItems } = listCountersOfRoot(root)
    this.#keyspace = keyspace
    this.key = key
    this.born = root.born
    this.#parts = new CollectionPartKeys(key, root.born)
    this.first = first
    this.end = first + size
    this.#chunkItems = chunkItems
    this.#body = root.body ?? EMPTY_MEMBER_VALUE
  }

  get isPacked(): boolean {
    return this.#chunkItems === 0
  }

  /** Larger items than this are parts of their own. */
  get inlineMax(): number {
    return this.isPacked ? Number.POSITIVE_INFINITY : CHUNK_BYTES_MAX / this.#chunkItems
  }

  /** Returns the first number of the chunk that covers `number`. The body counts as one chunk. */
  startOfChunk(number: number): number {
    return this.isPacked ? this.first : number - (number % this.#chunkItems)
  }

  /** Returns the number that follows the chunk that covers `number`. */
  endOfChunk(number: number): number {
    return this.isPacked ? this.end : this.startOfChunk(number) + this.#chunkItems
  }

  /** Reads the chunk or the body that has an existing item. */
  runAt(number: number): EncodedListItems {
    this.#keyspace.spend((this.isPacked ? this.end - this.first : this.#chunkItems) * COST_OF_PASSED)
    if (this.isPacked) return { bytes: this.#body, at: 0, first: this.first }
    const start = this.startOfChunk(number)
    return encodedItemsOfChunk(requireStoredListPart(this.#part(chunkKeySuffix(start))), start)
  }

  largeItem(number: number): Uint8Array {
    return requireStoredListPart(this.#part(largeItemKeySuffix(number)))
  }

  /** Reads the existing items from number `from` up to, but excluding, `to`. */
  read(from: number, to: number): Uint8Array[] {
    this.#keyspace.spend((to - from) * COST_OF_CODED)
    const items: Uint8Array[] = []
    for (let number = from; number < to; ) {
      const run = this.runAt(number)
      const stop = Math.min(to, this.endOfChunk(number))
      for (let at = itemOffset(run, number); number < stop; number++) {
        const next = itemEndOffset(run.bytes, at)
        items.push(isLargeItemAt(run.bytes, at) ? this.largeItem(number) : sliceItem(run.bytes, at, next))
        at = next
      }
    }
    return items
  }

  /** Stores items under the numbers from `from` on. These must touch or overlap the existing numbers. */
  write(from: number, items: readonly Uint8Array[]): void {
    const to = from + items.length
    this.#keyspace.spend(items.length * COST_OF_CODED)
    if (this.isPacked) {
      this.#body = this.#merged(this.runAt(from), [this.first, this.end], from, items)
      this.#keyspace.spendBytes(this.#body.length)
    } else
      for (let number = from; number < to; number = this.endOfChunk(number))
        this.#writeChunk(number, items.slice(number - from, this.endOfChunk(number) - from))
    this.first = Math.min(this.first, from)
    this.end = Math.max(this.end, to)
  }

  #writeChunk(from: number, items: readonly Uint8Array[]): void {
    const start = this.startOfChunk(from)
    const to = from + items.length
    const [low, high] = this.#existingIn(start)
    const old = low < high ? this.runAt(start) : null
    if (old === null) this.deleteTrimmed(start, [from, to])
    else this.#deleteLarge(old, Math.max(from, low), Math.min(to, high))
    const chunk = this.#merged(old, [low, high], from, items)
    chunk[0] = (old === null ? from : Math.min(from, low)) - start
    this.#keyspace.putItem(this.#keyOf(chunkKeySuffix(start)), chunk)
    for (const [i, item] of items.entries())
      if (item.length > this.inlineMax)
        this.#keyspace.moveItem(this.#keyOf(largeItemKeySuffix(from + i)), item)
  }

  /** Encodes `items` between those of `old` that exist (from `low` to `high`) and are not overwritten. */
  #merged(
    old: EncodedListItems | null,
    [low, high]: readonly [number, number],
    from: number,
    items: readonly Uint8Array[],
  ): Uint8Array {
    const before = old === null ? EMPTY_MEMBER_VALUE : encodedBetween(old, low, Math.min(from, high))
    const after =
      old === null ? EMPTY_MEMBER_VALUE : encodedBetween(old, Math.max(from + items.length, low), high)
    const at = this.isPacked ? 0 : 1
    const bytes = new Uint8Array(at + before.length + encodedItemsBytes(items, this.inlineMax) + after.length)
    bytes.set(before, at)
    bytes.set(after, encodeListItems(items, this.inlineMax, bytes, at + before.length))
    return bytes
  }

  /**
   * Keeps only the items from number `first` up to `end`. The caller must then `release` the others, or leave
   * their chunks to the background.
   */
  keep(first: number, end: number): void {
    if (this.isPacked) this.#body = encodedBetween(this.runAt(first), first, end)
    this.first = first
    this.end = end
  }

  /** Deletes the parts of items that were just removed, and the chunks that have become empty. */
  release(from: number, to: number): void {
    if (this.isPacked) return
    for (let number = from; number < to; number = this.endOfChunk(number)) {
      const start = this.startOfChunk(number)
      this.#deleteLarge(this.runAt(number), number, Math.min(to, this.endOfChunk(number)))
      const [low, high] = this.#existingIn(start)
      if (low >= high) this.#keyspace.deleteItem(this.#keyOf(chunkKeySuffix(start)))
    }
  }

  /**
   * Deletes a chunk that a large trim has left, and shows watchers the removal of its items. It does nothing
   * if the chunk is gone, or in use again. A push also calls it, before it reuses the chunk's numbers.
   *
   * @param reused - the numbers that get new items in the same command. Watchers are shown the new items
   * instead of a removal.
   * @returns how many items the chunk had.
   */
  deleteTrimmed(start: number, reused: readonly [number, number] = [0, 0]): number {
    const [low, high] = this.#existingIn(start)
    const chunk = low < high ? null : this.#part(chunkKeySuffix(start))
    if (chunk === null) return 0
    const end = this.endOfChunk(start)
    this.#deleteLarge(encodedItemsOfChunk(chunk, start), start, end)
    this.#keyspace.deleteItem(this.#keyOf(chunkKeySuffix(start)))
    for (let number = start; number < end; number++)
      if (number < reused[0] || number >= reused[1]) this.note(number, null, true)
      else this.#keyspace.markKnown(this.#keyOf(largeItemKeySuffix(number)))
    return end - start
  }

  /** Shows watchers a new value of an item, or its removal. */
  note(number: number, item: Uint8Array | null, existed: boolean): void {
    this.#keyspace.note(this.#keyOf(largeItemKeySuffix(number)), item, existed)
  }

  /** Writes the root, or deletes an empty list. A list that has outgrown the body moves into chunks. */
  close(): void {
    const size = this.end - this.first
    if (size === 0) return this.#keyspace.delete(this.key)
    if (
      this.isPacked &&
      (size > PACKED_COLLECTION_MEMBERS_MAX || this.#body.length > PACKED_COLLECTION_BYTES_MAX)
    ) {
      const items = this.read(this.first, this.end)
      this.#chunkItems = chunkItemsFor(items)
      this.#body = EMPTY_MEMBER_VALUE
      this.end = this.first
      this.write(this.first, items)
    }
    const { born, isPacked } = this
    const counts = [size, this.first, this.#chunkItems]
    this.#keyspace.putRoot(this.key, { type: 'list', born, counts, body: this.#body, isPacked })
  }

  /** Returns the range of the existing items in a chunk. It is empty or inverted if there are none. */
  #existingIn(start: number): readonly [number, number] {
    return [Math.max(this.first, start), Math.min(this.end, start + this.#chunkItems)]
  }

  #deleteLarge(run: EncodedListItems, from: number, to: number): void {
    if (from >= to) return
    for (
      let number = from, at = itemOffset(run, from);
      number < to;
      number++, at = itemEndOffset(run.bytes, at)
    )
      if (isLargeItemAt(run.bytes, at)) this.#keyspace.moveItem(this.#keyOf(largeItemKeySuffix(number)), null)
  }

  #part(suffix: string): Uint8Array | null {
    return this.#keyspace.item(this.#keyOf(suffix))?.value ?? null
  }

  /** @throws {ReplyError} the list's key leaves no room for the suffix. */
  #keyOf(suffix: string): Key {
    return checkCollectionPartKeyLength(this.#parts.of(suffix))
  }
}

function encodedBetween(run: EncodedListItems, from: number, to: number): Uint8Array {
  if (from >= to) return EMPTY_MEMBER_VALUE
  const { bytes } = run
  const at = itemOffset(run, from)
  return bytes.subarray(at, itemOffset({ bytes, at, first: from }, to))
}

function chunkItemsFor(items: readonly Uint8Array[]): number {
  const small = items.filter(({ length }) => length <= CHUNK_BYTES_MAX / CHUNK_ITEMS_MIN)
  if (small.length === 0) return CHUNK_ITEMS_MAX
  const count = Math.floor((CHUNK_BYTES * small.length) / encodedItemsBytes(small, Number.POSITIVE_INFINITY))
  return Math.max(CHUNK_ITEMS_MIN, Math.min(CHUNK_ITEMS_MAX, count))
}
