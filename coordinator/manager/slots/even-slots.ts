import type { ChainId } from '../../../protocol/ids.ts'
import type { SlotMoveOrder } from '../../../protocol/orders.ts'
import {
  countSlots,
  mergeRanges,
  type SlotRange,
  splitSlotsEvenly,
  subtractRanges,
} from '../../../protocol/slots.ts'

/**
 * Returns the moves of hash slots after which all chains own equally many, give or take one. A chain
 * either gives slots or takes them. Its position decides whether its share is the larger one.
 *
 * @param owned - the slots that each chain has now; a new chain has none. Slots that none of these chains has
 * are also distributed.
 */
export function planEvenSlotMoves(
  owned: ReadonlyMap<ChainId, readonly SlotRange[]>,
): Omit<SlotMoveOrder, 'name'>[] {
  const shares = splitSlotsEvenly(owned.size).map((range) => countSlots([range]))
  const chains = [...owned].map(([chain, slots], i) => ({
    chain,
    slots,
    surplus: countSlots(slots) - (shares[i] ?? 0),
  }))
  const allSlots = splitSlotsEvenly(1)
  const unowned = subtractRanges(allSlots, [...owned.values()].flat())
  let free = [...unowned, ...chains.flatMap(({ slots, surplus }) => lastSlots(slots, surplus))]
  return chains.flatMap(({ chain: to, surplus }) => {
    if (surplus >= 0) return []
    const slots = lastSlots(free, -surplus)
    free = withoutLastSlots(free, -surplus)
    return [{ to, slots: mergeRanges(slots) }]
  })
}

/** Returns the last `count` slots of the ranges, or none if `count` is 0 or negative. */
function lastSlots(ranges: readonly SlotRange[], count: number): SlotRange[] {
  const taken: SlotRange[] = []
  let remaining = count
  for (const [first, last] of [...ranges].reverse()) {
    if (remaining <= 0) break
    const firstTaken = Math.max(first, last - remaining + 1)
    taken.unshift([firstTaken, last])
    remaining -= last - firstTaken + 1
  }
  return taken
}

/** Returns the ranges without their last `count` slots. */
function withoutLastSlots(ranges: readonly SlotRange[], count: number): SlotRange[] {
  const kept: SlotRange[] = []
  let remaining = countSlots(ranges) - count
  for (const [first, last] of ranges) {
    if (remaining <= 0) break
    const lastKept = Math.min(last, first + remaining - 1)
    kept.push([first, lastKept])
    remaining -= lastKept - first + 1
  }
  return kept
}
