/**
 * Balances chains by moving hash slots between them. Each slot has a weight: its bytes, or its number of
 * requests.
 */
import type { ChainId } from '../../../protocol/ids.ts'
import { mergeRanges, type SlotRange, sumOverSlots } from '../../../protocol/slots.ts'

interface WeighedMove {
  readonly from: ChainId
  readonly to: ChainId
  readonly slots: readonly SlotRange[]
}

interface Scale {
  readonly chain: ChainId
  slots: number[]
  weight: number
}

/**
 * No slots move between two chains whose loads differ by less than this fraction of the mean load. Such a
 * move is not worth its cost.
 */
const LOAD_TOLERANCE = 0.1
/**
 * How many hash slots a move may skip because they are too heavy. The limit exists because each skipped slot
 * splits a range of slots, and every client must know all ranges.
 */
const HOLES_MAX = 3

/**
 * Returns moves of hash slots from chains with more than the mean load to chains with less. No slot moves
 * twice, and every move reduces the difference in load between its two chains.
 *
 * @param weights - the load of each slot.
 */
export function planLoadBalancingSlotMoves(
  owned: ReadonlyMap<ChainId, readonly SlotRange[]>,
  weights: readonly number[],
): WeighedMove[] {
  const scales = [...owned]
    .map(
      ([chain, ranges]): Scale => ({
        chain,
        slots: ranges.flatMap(([first, last]) =>
          Array.from({ length: last - first + 1 }, (_, i) => first + i),
        ),
        weight: sumOverSlots(ranges, weights),
      }),
    )
    .sort((a, b) => b.weight - a.weight)
  const mean = scales.reduce((sum, { weight }) => sum + weight, 0) / scales.length
  const takers = scales.filter(({ weight }) => weight < mean).reverse()
  return scales
    .filter(({ weight }) => weight > mean)
    .flatMap((giver) =>
      takers.flatMap((taker) => {
        const slots =
          giver.weight - taker.weight > LOAD_TOLERANCE * mean ? shift(giver, taker, mean, weights) : []
        return slots.length === 0 ? [] : [{ from: giver.chain, to: taker.chain, slots }]
      }),
    )
}

/**
 * Moves hash slots from the overloaded chain `giver` to `taker`, last slot first, until one of the two
 * reaches the mean load. Slots that are too heavy are skipped.
 */
function shift(giver: Scale, taker: Scale, mean: number, weights: readonly number[]): SlotRange[] {
  const taken: number[] = []
  let count = 0
  let holes = 0
  for (const slot of [...giver.slots].reverse()) {
    const room = Math.min(giver.weight - mean, mean - taker.weight)
    if (room <= (LOAD_TOLERANCE / 10) * mean) break
    const weight = weights[slot] ?? 0
    if (weight >= 2 * room) {
      if (++holes > HOLES_MAX) break
      continue
    }
    // Moving a slot of weight 0 is useful only to keep a range of slots contiguous. So `count` ends at the
    // last slot that has weight, and later slots in `taken` do not move.
    taken.push(slot)
    if (weight > 0) count = taken.length
    giver.weight -= weight
    taker.weight += weight
  }
  const gone = new Set(taken.slice(0, count))
  giver.slots = giver.slots.filter((slot) => !gone.has(slot))
  return mergeRanges([...gone].map((slot) => [slot, slot]))
}
