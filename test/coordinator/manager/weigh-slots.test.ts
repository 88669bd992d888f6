import { expect, test } from 'vitest'
import { chainIdsForCount } from '../../../coordinator/manager/choose/placement.ts'
import { planLoadBalancingSlotMoves } from '../../../coordinator/manager/slots/weigh-slots.ts'
import { formatSlotRanges, type SlotRange } from '../../../protocol/slots.ts'

/**
 * Plans moves from the load of each slot (`weights`) and the slot ranges of c0, c1 and so on (`owned`). The
 * result `c0 4-6 c2` means that c0 gives the slots 4 to 6 to c2.
 */
const moves = (weights: number[], ...owned: SlotRange[][]) =>
  planLoadBalancingSlotMoves(
    new Map(chainIdsForCount(owned.length).map((chain, i) => [chain, owned[i] ?? []])),
    weights,
  ).map(({ from, to, slots }) => `${from} ${formatSlotRanges(slots)} ${to}`)

test('heavy chains give whole ranges to light ones', () => {
  expect(moves([1, 1, 1, 1, 1, 0, 1], [[0, 6]], [], [])).toEqual(['c0 4-6 c2', 'c0 2-3 c1'])
  expect(moves([5, 5, 5, 5, 5, 5], [[0, 2]], [[3, 5]], [])).toEqual(['c0 2 c2', 'c1 5 c2'])
})

test('a slot that outweighs all others stays, and gets its chain for itself', () => {
  expect(moves([1, 100, 1, 1], [[0, 2]], [[3, 3]])).toEqual(['c0 0 2 c1'])
  expect(moves([0, 100, 0, 1], [[0, 2]], [[3, 3]])).toEqual([])
})

test('nothing moves for a small difference, or in an empty cluster', () => {
  expect(moves([100, 2, 2, 100], [[0, 2]], [[3, 3]])).toEqual([])
  expect(moves([0, 0], [[0, 1]], [])).toEqual([])
})
