/** Orders candidates by a rank: a tuple in which the first element that differs decides. */

/**
 * Compares two tuples of equal length. Unlike `localeCompare`, it gives the same order on every machine.
 */
export function compareTuples(a: readonly (number | string)[], b: readonly (number | string)[]): number {
  for (const [i, x] of a.entries()) {
    const y = b[i]
    if (y === undefined || x > y) return 1
    if (x < y) return -1
  }
  return 0
}

/** Returns the item with the lowest rank. On a tie, that is the first of them. */
export function lowestBy<Item>(
  items: readonly Item[],
  rankOf: (item: Item) => readonly (number | string)[],
): Item | undefined {
  let best: { item: Item; rank: readonly (number | string)[] } | undefined
  for (const item of items) {
    const rank = rankOf(item)
    if (best === undefined || compareTuples(rank, best.rank) < 0) best = { item, rank }
  }
  return best?.item
}
