/**
 * `SortedList` keeps its items in short sorted arrays, called runs. A run with more items than this is split
 * in two.
 */
const RUN_ITEMS_MAX = 512

/**
 * Keeps distinct items in order, as a list of short sorted runs. Adding, deleting and finding an item each
 * take two binary searches, and move the items of one run only.
 */
export class SortedList<Item> {
  readonly #isBefore: (a: Item, b: Item) => boolean
  /** The items in order, split into short arrays. None of the arrays is empty. */
  #runs: Item[][] = []

  constructor(isBefore: (a: Item, b: Item) => boolean) {
    this.#isBefore = isBefore
  }

  /** Adds an item, unless an equal one is there. */
  add(item: Item): void {
    const { run, items, index, isThere } = this.#find(item)
    if (isThere) return
    if (items.length === 0) this.#runs.push(items)
    items.splice(index, 0, item)
    if (items.length > RUN_ITEMS_MAX) this.#runs.splice(run + 1, 0, items.splice(RUN_ITEMS_MAX / 2))
  }

  delete(item: Item): void {
    const { run, items, index, isThere } = this.#find(item)
    if (!isThere) return
    items.splice(index, 1)
    if (items.length === 0) this.#runs.splice(run, 1)
  }

  clear(): void {
    this.#runs = []
  }

  /** Yields the items that are not before `start`, in order. The list must not change meanwhile. */
  *from(start: Item): Generator<Item, void> {
    for (let { run, index } = this.#find(start); run < this.#runs.length; run++, index = 0) {
      const items = this.#runs[run] as Item[]
      while (index < items.length) yield items[index++] as Item
    }
  }

  /** Returns where the item is, or where it would have to be added. */
  #find(item: Item) {
    const runs = this.#runs
    const isBefore = this.#isBefore
    const run = countWhile(runs.length - 1, (i) => isBefore((runs[i] as Item[]).at(-1) as Item, item))
    const items = runs[run] ?? []
    const index = countWhile(items.length, (i) => isBefore(items[i] as Item, item))
    return { run, items, index, isThere: index < items.length && !isBefore(item, items[index] as Item) }
  }
}

/**
 * Counts, by binary search, the indexes below `count` for which a condition holds. These indexes must come
 * before all others.
 */
function countWhile(count: number, holds: (index: number) => boolean): number {
  let low = 0
  for (let high = count; low < high; ) {
    const middle = (low + high) >>> 1
    if (holds(middle)) low = middle + 1
    else high = middle
  }
  return low
}

/** Returns the first items that pass `isWanted`, at most `limit`. */
export function takeFirstMatching<Item>(
  items: Iterable<Item>,
  limit: number,
  isWanted = (_: Item) => true,
): Item[] {
  const found: Item[] = []
  if (limit <= 0) return found
  for (const item of items) {
    if (!isWanted(item)) continue
    found.push(item)
    if (found.length >= limit) break
  }
  return found
}
