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
 * Returns the moves of hash slots after which all chains own equally many. As few slots move as possible.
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
  const others = subtractRanges(splitSlotsEvenly(1), [...owned.values()].flat())
  let free = [...others, ...chains.flatMap(({ slots, surplus }) => lastSlots(slots, surplus))]
  return chains.flatMap(({ chain: to, surplus }) => {
    if (surplus >= 0) return []
    const slots = lastSlots(free, -surplus)
    free = withoutLast(free, -surplus)
    return [{ to, slots: mergeRanges(slots) }]
  })
}

/** The last `count` slots of some ranges; none if `count` is not above 0. */
function lastSlots(ranges: readonly SlotRange[], count: number): SlotRange[] {
  const taken: SlotRange[] = []
  let left = count
  for (const [first, last] of [...ranges].reverse()) {
    if (left <= 0) break
    const from = Math.max(first, last - left + 1)
    taken.unshift([from, last])
    left -= last - from + 1
  }
  return taken
}

function withoutLast(ranges: readonly SlotRange[], count: number): SlotRange[] {
  const kept: SlotRange[] = []
  let left = countSlots(ranges) - count
  for (const [first, last] of ranges) {
    if (left <= 0) break
    const to = Math.min(last, first + left - 1)
    kept.push([first, to])
    left -= to - first + 1
  }
  return kept
}
