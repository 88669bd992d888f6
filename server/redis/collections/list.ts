import type { CollectionRoot } from '../../../protocol/collections.ts'
import type { Key } from '../../../protocol/ids.ts'
import {
  encodedItemsBytes,
  encodeListItems,
  isLargeItemAt,
  itemEndOffset,
  itemOffset,
} from '../../../protocol/list-layout.ts'
import type { ProgramKeyspace } from '../programs/program-keyspace.ts'
import { decodeLatin1, encodeLatin1 } from '../resp/latin1.ts'
import type { ReplyWriter } from '../resp/reply-writer.ts'
import { ListItemStorage } from './list-items.ts'
import { findCollectionRoot } from './parts.ts'
import { scheduleTrimCleanup, type TrimCleaner } from './trims.ts'

export type ListEnd = 'left' | 'right'

/** The number of the first item of a new list. It leaves room to grow in both directions. */
const FIRST_ITEM_NUMBER = 2 ** 52
/**
 * The most items whose removal or renumbering one operation reports to watchers. If it removes more, a
 * background job deletes and reports most of them. If it renumbers more, the renumbering is not reported.
 */
const REPORTED_ITEMS_MAX = 1000
/** A search is charged one unit of work for this many matching items. */
const MATCHES_PER_UNIT = 8

/**
 * A Redis list, as commands read and change it. Call `close` after any change.
 *
 * Commands address an item by its *index*, which begins at 0. `ListItemStorage` addresses it by its *number*,
 * which stays the same when items are pushed or popped. A range of either kind excludes its end.
 */
export class RedisList {
  readonly #keyspace: ProgramKeyspace
  readonly #items: ListItemStorage

  constructor(keyspace: ProgramKeyspace, key: Key, root: CollectionRoot) {
    this.#keyspace = keyspace
    this.#items = new ListItemStorage(keyspace, key, root)
  }

  get size(): number {
    return this.#items.end - this.#items.first
  }

  /** Returns the items from index `from` up to `to`. */
  between(from: number, to: number): Uint8Array[] {
    return this.#items.read(this.#items.first + from, this.#items.first + to)
  }

  /**
   * Writes the items from index `from` up to `to` into a reply, but stops at the end of the first chunk.
   * @returns the index at which to continue.
   */
  replyWithChunk(from: number, to: number, reply: ReplyWriter): number {
    const items = this.#items
    const number = items.first + from
    const count = Math.min(to - from, items.endOfChunk(number) - number)
    const encoded = items.encodedItemsAt(number)
    const { bytes } = encoded
    // Small items are stored in the format of a reply, so their bytes are copied. Only large ones are read.
    let at = itemOffset(encoded, number)
    let copiedUpTo = at
    for (let i = 0; i < count; i++) {
      const next = itemEndOffset(bytes, at)
      if (isLargeItemAt(bytes, at)) {
        reply.rawOf(bytes, copiedUpTo, at)
        reply.bulk(items.largeItem(number + i))
        copiedUpTo = next
      }
      at = next
    }
    reply.rawOf(bytes, copiedUpTo, at)
    return from + count
  }

  /** Yields the indices of the items that equal `item`, searching at most `itemsMax` items from an end. */
  *indicesOf(item: Uint8Array, fromEnd: ListEnd, itemsMax = this.size): Generator<number, void> {
    const items = this.#items
    const wanted = new Uint8Array(encodedItemsBytes([item], items.inlineMax))
    encodeListItems([item], items.inlineMax, wanted, 0)
    const count = Math.min(itemsMax, this.size)
    // The numbers from `low` up to `high` remain to be searched. Each pass takes one chunk from `fromEnd`.
    let low = fromEnd === 'left' ? items.first : items.end - count
    for (let high = low + count; low < high;) {
      const from = fromEnd === 'left' ? low : Math.max(low, items.startOfChunk(high - 1))
      const to = Math.min(high, items.endOfChunk(from))
      const found = this.#findInChunk(wanted, from, to)
      // A chunk stores only the length of a large item, so its bytes still have to be compared.
      for (const number of fromEnd === 'left' ? found : found.reverse())
        if (item.length <= items.inlineMax || Buffer.compare(items.largeItem(number), item) === 0)
          yield number - items.first
      if (fromEnd === 'left') low = to
      else high = from
    }
  }

  /** Returns the numbers of the items whose encoding is `wanted`, in a range of numbers within one chunk. */
  #findInChunk(wanted: Uint8Array, from: number, to: number): number[] {
    const encoded = this.#items.encodedItemsAt(from)
    const { bytes } = encoded
    const found: number[] = []
    let at = itemOffset(encoded, from)
    for (let number = from; number < to; number++) {
      let equalBytes = 0
      while (equalBytes < wanted.length && bytes[at + equalBytes] === wanted[equalBytes]) equalBytes++
      if (equalBytes === wanted.length) found.push(number)
      at = itemEndOffset(bytes, at)
    }
    this.#keyspace.spendOnEachByte(bytes.length)
    this.#keyspace.spend(found.length / MATCHES_PER_UNIT)
    return found
  }

  /** Adds items at an end, one after the other. So the last of them ends up outermost. */
  push(end: ListEnd, added: readonly Uint8Array[]): void {
    const items = this.#items
    if (this.size === 0) items.keep(FIRST_ITEM_NUMBER, FIRST_ITEM_NUMBER)
    const [next, step] = end === 'left' ? [items.first - 1, -1] : [items.end, 1]
    for (const [i, item] of added.entries()) items.reportAdded(next + i * step, item)
    if (end === 'left') items.write(items.first - added.length, added.toReversed())
    else items.write(items.end, added)
  }

  /**
   * Removes `count` items from an end, one after the other. The list must have that many.
   * @returns the items, in the order of their removal.
   */
  pop(end: ListEnd, count: number): Uint8Array[] {
    const taken =
      end === 'left' ? this.between(0, count) : this.between(this.size - count, this.size).reverse()
    this.drop(end, count)
    return taken
  }

  /** Removes `count` items from an end. Above `REPORTED_ITEMS_MAX`, a background job deletes most of them. */
  drop(end: ListEnd, count: number): void {
    const items = this.#items
    const from = end === 'left' ? items.first : items.end - count
    const to = from + count
    if (end === 'left') items.keep(to, items.end)
    else items.keep(items.first, from)
    if (count <= REPORTED_ITEMS_MAX) return this.#reportAndRelease(from, to)
    if (this.size === 0) return // `close` deletes an empty list, and all its chunks with it
    // The job gets only whole chunks. At least one item is deleted now, so that the report names the
    // removal of an item, and not a change of the key itself.
    const jobFrom = items.endOfChunk(from)
    const jobTo = items.startOfChunk(to)
    this.#reportAndRelease(from, jobFrom)
    this.#reportAndRelease(jobTo, to)
    scheduleTrimCleanup(this.#keyspace, items.key, items.born, encodeTrimJob(jobFrom, jobTo))
  }

  /** Reports the removal of a range of numbers to watchers, and deletes what is stored for them. */
  #reportAndRelease(from: number, to: number): void {
    for (let number = from; number < to; number++) this.#items.reportRemoved(number)
    this.#items.release(from, to)
  }

  /** Replaces existing items, from an index on. Above `REPORTED_ITEMS_MAX`, nothing is reported. */
  set(index: number, items: readonly Uint8Array[]): void {
    const from = this.#items.first + index
    if (items.length <= REPORTED_ITEMS_MAX)
      for (const [i, item] of items.entries()) this.#items.reportReplaced(from + i, item)
    this.#items.write(from, items)
  }

  /** Adds an item before an index. It renumbers the items on the shorter side. */
  insert(index: number, item: Uint8Array): void {
    const items = this.#items
    const movesLeftSide = index < this.size - index
    const rewritten = movesLeftSide
      ? [...this.between(0, index), item]
      : [item, ...this.between(index, this.size)]
    if (rewritten.length > REPORTED_ITEMS_MAX) {
      items.write(movesLeftSide ? items.first - 1 : items.first + index, rewritten)
      return items.reportReplaced(items.first + index, item)
    }
    // Overwrite the existing numbers, and push the outermost item, so that each change is reported.
    if (movesLeftSide) {
      this.set(0, rewritten.slice(1))
      this.push('left', rewritten.slice(0, 1))
    } else {
      this.set(index, rewritten.slice(0, -1))
      this.push('right', rewritten.slice(-1))
    }
  }

  /** Removes the items at these ascending indices. The items on the shorter side move into the gaps. */
  remove(indices: readonly number[]): void {
    const low = indices[0] ?? 0
    const high = (indices.at(-1) ?? 0) + 1
    const movesLeftSide = high < this.size - low
    const from = movesLeftSide ? 0 : low
    let removedCount = 0
    const kept = this.between(from, movesLeftSide ? high : this.size).filter((_, i) => {
      if (indices[removedCount] !== from + i) return true
      removedCount++
      return false
    })
    if (movesLeftSide) this.drop('left', removedCount)
    this.set(from, kept)
    if (!movesLeftSide) this.drop('right', removedCount)
  }

  /** Writes the list's root, or deletes the list if it is empty. */
  close(): void {
    this.#items.close()
  }
}

/**
 * Opens the list at a key, or returns null if the key is absent.
 * @throws {ReplyError} the key holds another type.
 */
export function openList(keyspace: ProgramKeyspace, key: Key): RedisList | null {
  const root = findCollectionRoot(keyspace, key, 'list')
  return root === null ? null : new RedisList(keyspace, key, root)
}

/**
 * Opens the list at a key, or creates one.
 * @throws {ReplyError} the key holds another type.
 */
export const openOrCreateList = (keyspace: ProgramKeyspace, key: Key): RedisList =>
  openList(keyspace, key) ??
  new RedisList(keyspace, key, { type: 'list', born: keyspace.version, counts: [] })

/** Replaces whatever a key holds by a list of these items. */
export function replaceKeyWithList(keyspace: ProgramKeyspace, key: Key, items: readonly Uint8Array[]): void {
  keyspace.delete(key)
  const list = openOrCreateList(keyspace, key)
  list.push('right', items)
  list.close()
}

/** Encodes the job of a trim, which is a large `drop`: the range of numbers whose chunks it must delete. */
const encodeTrimJob = (from: number, to: number): Uint8Array => encodeLatin1(`${from} ${to}`)

/** Runs a job that `drop` has scheduled. It deletes one chunk after another until the budget is spent. */
export const cleanUpTrimmedList: TrimCleaner = (keyspace, key, root, job, budget) => {
  const items = new ListItemStorage(keyspace, key, root)
  let [from = 0, to = 0] = decodeLatin1(job).split(' ').map(Number)
  do {
    // A chunk that needs no deletion still costs a lookup, so it counts as one item.
    const count = Math.max(1, items.deleteTrimmed(from))
    budget.spend(count * key.length, count)
    from = items.endOfChunk(from)
  } while (from < to && !budget.isSpent)
  return from < to ? encodeTrimJob(from, to) : null
}
