/**
 * Balances chains by moving hash slots between them. Each slot has a weight: its bytes, or its number of
 * requests. A chain's load is the sum of the weights of its slots.
 */
import type { ChainId } from '../../../protocol/ids.ts'
import { mergeRanges, type SlotRange, sumOverSlots } from '../../../protocol/slots.ts'

interface WeighedMove {
  readonly from: ChainId
  readonly to: ChainId
  readonly slots: readonly SlotRange[]
}

interface ChainLoad {
  readonly chain: ChainId
  slots: number[]
  load: number
}

/**
 * No slots move between two chains whose loads differ by at most this fraction of the mean load. Such a
 * move is not worth its cost.
 */
const LOAD_TOLERANCE = 0.1
/** A chain has reached the mean load if it differs from it by at most this fraction. */
const NEAR_MEAN_TOLERANCE = LOAD_TOLERANCE / 10
/**
 * How many hash slots a move may skip because they are too heavy. There is a limit because each skipped slot
 * splits a range of slots, and every client must know all ranges.
 */
const SKIPPED_SLOTS_MAX = 3

/**
 * Returns moves of hash slots from chains with more than the mean load to chains with less. No slot moves
 * twice, and every move reduces the difference in load between its two chains.
 *
 * @param weights - the weight of each slot.
 */
export function planWeighedSlotMoves(
  owned: ReadonlyMap<ChainId, readonly SlotRange[]>,
  weights: readonly number[],
): WeighedMove[] {
  const chains = [...owned]
    .map(
      ([chain, ranges]): ChainLoad => ({
        chain,
        slots: ranges.flatMap(([first, last]) =>
          Array.from({ length: last - first + 1 }, (_, i) => first + i),
        ),
        load: sumOverSlots(ranges, weights),
      }),
    )
    .sort((a, b) => b.load - a.load)
  const mean = chains.reduce((sum, { load }) => sum + load, 0) / chains.length
  const takers = chains.filter(({ load }) => load < mean).reverse()
  const givers = chains.filter(({ load }) => load > mean)

  const moves: WeighedMove[] = []
  for (const giver of givers) {
    for (const taker of takers) {
      if (giver.load - taker.load <= LOAD_TOLERANCE * mean) continue
      const slots = transferSlots(giver, taker, mean, weights)
      if (slots.length > 0) moves.push({ from: giver.chain, to: taker.chain, slots })
    }
  }
  return moves
}

/**
 * Moves hash slots from the overloaded chain `giver` to `taker`, last slot first, until one of the two
 * reaches the mean load. Slots that are too heavy are skipped. Returns the moved slots. They are not added to
 * `taker.slots`, because a taker never gives slots away.
 */
function transferSlots(
  giver: ChainLoad,
  taker: ChainLoad,
  mean: number,
  weights: readonly number[],
): SlotRange[] {
  const taken: number[] = []
  let movedCount = 0
  let skippedCount = 0
  for (const slot of [...giver.slots].reverse()) {
    const gapToMean = Math.min(giver.load - mean, mean - taker.load)
    if (gapToMean <= NEAR_MEAN_TOLERANCE * mean) break
    const weight = weights[slot] ?? 0
    // Such a slot would overshoot the mean by at least as much as the chain misses it now.
    if (weight >= 2 * gapToMean) {
      skippedCount += 1
      if (skippedCount > SKIPPED_SLOTS_MAX) break
      continue
    }
    // Moving a slot of weight 0 is useful only to keep a range of slots contiguous. So `movedCount` ends at
    // the last slot that has weight, and later slots in `taken` do not move.
    taken.push(slot)
    if (weight > 0) movedCount = taken.length
    giver.load -= weight
    taker.load += weight
  }
  const movedSlots = new Set(taken.slice(0, movedCount))
  giver.slots = giver.slots.filter((slot) => !movedSlots.has(slot))
  return mergeRanges([...movedSlots].map((slot) => [slot, slot]))
}
