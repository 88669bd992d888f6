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

/** Gives one list of ranges to each of the chains c0, c1 and so on. The slots are numbered 0 to 16,383. */
const slotsByChain = (...slots: (readonly SlotRange[])[]) =>
  new Map(slots.map((ranges, i): [ChainId, readonly SlotRange[]] => [asChainId(`c${i}`), ranges]))

test('new chains get as many slots as the others keep', () => {
  expect(planEvenSlotMoves(slotsByChain([[0, 16_383]], []))).toEqual([{ to: 'c1', slots: [[8192, 16_383]] }])
  expect(planEvenSlotMoves(slotsByChain([[0, 8191]], [[8192, 16_383]], [], []))).toEqual([
    { to: 'c2', slots: [[12_288, 16_383]] },
    { to: 'c3', slots: [[4096, 8191]] },
  ])
  expect(planEvenSlotMoves(slotsByChain([[0, 8191]], [[8192, 16_383]]))).toEqual([])
})

test('when a cluster grows to up to 9 chains, the moves spread the slots evenly, and a second plan is empty', () => {
  for (let before = 1; before <= 7; before++)
    for (let after = before; after <= 9; after++) {
      const ranges = splitSlotsEvenly(before).map((range) => [range])
      let chains = slotsByChain(...Array.from({ length: after }, (_, i) => ranges[i] ?? []))
      for (const { to, slots } of planEvenSlotMoves(chains))
        chains = new Map(
          [...chains].map(([chain, owned]) => [
            chain,
            chain === to ? mergeRanges([...owned, ...slots]) : subtractRanges(owned, slots),
          ]),
        )
      const counts = [...chains.values()].map(countSlots)
      expect(Math.max(...counts) - Math.min(...counts)).toBeLessThanOrEqual(1)
      expect(mergeRanges([...chains.values()].flat())).toEqual([[0, 16_383]])
      expect(planEvenSlotMoves(chains)).toEqual([])
    }
})
