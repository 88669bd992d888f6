/**
 * `SortedList` keeps its items in short sorted arrays, called runs. A run with more items than this is split
 * in two.
 */
const RUN_ITEMS_MAX = 512

/**
 * Keeps distinct items in order, as a list of short sorted runs. Adding, deleting and finding an item each
 * take two binary searches, and shift the items of at most one run.
 *
 * All indexes in this class are within bounds. The casts only remove `undefined` from the type of an element.
 */
export class SortedList<Item> {
  readonly #isBefore: (a: Item, b: Item) => boolean
  /** The runs, in order. No run is empty. */
  #runs: Item[][] = []

  constructor(isBefore: (a: Item, b: Item) => boolean) {
    this.#isBefore = isBefore
  }

  /** Adds an item, unless the list has an equal one. Two items are equal if neither is before the other. */
  add(item: Item): void {
    const { runIndex, run, index, isFound } = this.#find(item)
    if (isFound) return
    if (this.#runs.length === 0) this.#runs.push(run)
    run.splice(index, 0, item)
    if (run.length > RUN_ITEMS_MAX) this.#runs.splice(runIndex + 1, 0, run.splice(RUN_ITEMS_MAX / 2))
  }

  delete(item: Item): void {
    const { runIndex, run, index, isFound } = this.#find(item)
    if (!isFound) return
    run.splice(index, 1)
    if (run.length === 0) this.#runs.splice(runIndex, 1)
  }

  clear(): void {
    this.#runs = []
  }

  /** Yields all items in order. The list must not change meanwhile. */
  *[Symbol.iterator](): Generator<Item, void> {
    for (const run of this.#runs) yield* run
  }

  get first(): Item | undefined {
    return this.#runs[0]?.[0]
  }

  /** Yields the items that are not before `start`, in order. The list must not change meanwhile. */
  *from(start: Item): Generator<Item, void> {
    for (let { runIndex, index } = this.#find(start); runIndex < this.#runs.length; runIndex++, index = 0) {
      const run = this.#runs[runIndex] as Item[]
      while (index < run.length) yield run[index++] as Item
    }
  }

  /** Returns where the item is, or where it would be added. For an empty list, `run` is a new array. */
  #find(item: Item) {
    const runs = this.#runs
    const isBefore = this.#isBefore
    // Never skip the last run, because an item that comes after all others belongs at its end.
    const runIndex = countWhile(runs.length - 1, (i) => isBefore((runs[i] as Item[]).at(-1) as Item, item))
    const run = runs[runIndex] ?? []
    const index = countWhile(run.length, (i) => isBefore(run[i] as Item, item))
    return { runIndex, run, index, isFound: index < run.length && !isBefore(item, run[index] as Item) }
  }
}

/**
 * Counts the indexes below `end` for which a condition holds. It uses binary search, so once the condition is
 * false for one index, it must be false for all greater ones.
 */
function countWhile(end: number, holds: (index: number) => boolean): number {
  let low = 0
  for (let high = end; low < high;) {
    const middle = (low + high) >>> 1
    if (holds(middle)) low = middle + 1
    else high = middle
  }
  return low
}

/** Returns the first `limit` items that pass `isWanted`, or all of them if there are fewer. */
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
