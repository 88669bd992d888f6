import { expect, test } from 'vitest'
import { planEvenSlotMoves } from '../../../coordinator/manager/slots/even-slots.ts'
import { asChainId, type ChainId } from '../../../protocol/ids.ts'
import {
  countSlots,
  mergeRanges,
  type SlotRange,
  splitSlotsEvenly,
  subtractRanges,
} from '../../../protocol/slots.ts'

/** The slots are numbered 0 to 16,383. A range includes both its ends. */
const ALL_SLOTS: SlotRange = [0, 16_383]
const LOWER_HALF: SlotRange = [0, 8191]
const UPPER_HALF: SlotRange = [8192, 16_383]

/** Builds the planner's input: the slots that each chain owns. A new chain owns none. */
const slotsByChain = (owned: Record<string, readonly SlotRange[]>): Map<ChainId, readonly SlotRange[]> =>
  new Map(Object.entries(owned).map(([chain, ranges]) => [asChainId(chain), ranges]))

test('a second chain gets the upper half of the slots', () => {
  expect(planEvenSlotMoves(slotsByChain({ c0: [ALL_SLOTS], c1: [] }))).toEqual([
    { to: 'c1', slots: [UPPER_HALF] },
  ])
})

test('each of two new chains gets the upper half of the slots of one old chain', () => {
  expect(planEvenSlotMoves(slotsByChain({ c0: [LOWER_HALF], c1: [UPPER_HALF], c2: [], c3: [] }))).toEqual([
    { to: 'c2', slots: [[12_288, 16_383]] },
    { to: 'c3', slots: [[4096, 8191]] },
  ])
})

test('nothing moves if the chains have equally many slots', () => {
  expect(planEvenSlotMoves(slotsByChain({ c0: [LOWER_HALF], c1: [UPPER_HALF] }))).toEqual([])
})

test('when 1 to 7 chains become up to 9, all slots are spread evenly, and a second plan is empty', () => {
  for (let oldCount = 1; oldCount <= 7; oldCount++)
    for (let newCount = oldCount; newCount <= 9; newCount++) {
      const oldRanges = splitSlotsEvenly(oldCount).map((range) => [range])
      let chains = slotsByChain(
        Object.fromEntries(Array.from({ length: newCount }, (_, i) => [`c${i}`, oldRanges[i] ?? []])),
      )
      // Carry out each move: its target gains the slots, and all other chains lose them.
      for (const { to, slots } of planEvenSlotMoves(chains))
        chains = new Map(
          [...chains].map(([chain, owned]) => [
            chain,
            chain === to ? mergeRanges([...owned, ...slots]) : subtractRanges(owned, slots),
          ]),
        )
      const counts = [...chains.values()].map(countSlots)
      expect(Math.max(...counts) - Math.min(...counts)).toBeLessThanOrEqual(1)
      expect(mergeRanges([...chains.values()].flat())).toEqual([ALL_SLOTS])
      expect(planEvenSlotMoves(chains)).toEqual([])
    }
})
