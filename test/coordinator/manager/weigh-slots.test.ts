import { expect, test } from 'vitest'
import { chainIdsForCount } from '../../../coordinator/manager/choose/placement.ts'
import { planWeighedSlotMoves } from '../../../coordinator/manager/slots/weigh-slots.ts'
import { formatSlotRanges, type SlotRange } from '../../../protocol/slots.ts'

/** Plans moves from the weight of each slot, and the slot ranges that c0, c1 and so on own. */
const moves = (weights: number[], ...owned: SlotRange[][]) =>
  planWeighedSlotMoves(
    new Map(chainIdsForCount(owned.length).map((chain, i) => [chain, owned[i] ?? []])),
    weights,
  ).map(({ from, to, slots }) => `${from} gives ${formatSlotRanges(slots)} to ${to}`)

test('heavy chains give whole ranges to light ones', () => {
  expect(moves([1, 1, 1, 1, 1, 0, 1], [[0, 6]], [], [])).toEqual(['c0 gives 4-6 to c2', 'c0 gives 2-3 to c1'])
  expect(moves([5, 5, 5, 5, 5, 5], [[0, 2]], [[3, 5]], [])).toEqual(['c0 gives 2 to c2', 'c1 gives 5 to c2'])
})

test('a slot that outweighs all others stays, and gets its chain for itself', () => {
  expect(moves([1, 100, 1, 1], [[0, 2]], [[3, 3]])).toEqual(['c0 gives 0 2 to c1'])
  expect(moves([0, 100, 0, 1], [[0, 2]], [[3, 3]])).toEqual([])
})

test('nothing moves for a small difference, or in an empty cluster', () => {
  expect(moves([100, 2, 2, 100], [[0, 2]], [[3, 3]])).toEqual([])
  expect(moves([0, 0], [[0, 1]], [])).toEqual([])
})
