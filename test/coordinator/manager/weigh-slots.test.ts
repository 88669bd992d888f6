import { expect, test } from 'vitest'
import { planWeighedSlotMoves } from '../../../coordinator/manager/slots/weigh-slots.ts'
import { asChainId } from '../../../protocol/ids.ts'
import { formatSlotRanges, type SlotRange } from '../../../protocol/slots.ts'

interface Cluster {
  /** The weight of slot 0, slot 1 and so on. */
  readonly weights: number[]
  /** The slots that each chain owns. */
  readonly owned: Record<string, SlotRange[]>
}

/** Returns the moves as text. A chain's load is the sum of the weights of its slots. */
function plannedMoves({ weights, owned }: Cluster): string[] {
  const slotsByChain = new Map(Object.entries(owned).map(([chain, slots]) => [asChainId(chain), slots]))
  return planWeighedSlotMoves(slotsByChain, weights).map(
    ({ from, to, slots }) => `${from} gives ${formatSlotRanges(slots)} to ${to}`,
  )
}

test('a heavy chain gives whole ranges to light ones, until each has the mean load', () => {
  // The mean is 2. Slot 5 weighs nothing, and moves only to keep the range in one piece.
  expect(plannedMoves({ weights: [1, 1, 1, 1, 1, 0, 1], owned: { c0: [[0, 6]], c1: [], c2: [] } })).toEqual([
    'c0 gives 4-6 to c2',
    'c0 gives 2-3 to c1',
  ])
})

test('an empty chain gets the last slot of each heavy one', () => {
  // The loads are 15, 15 and 0, so one slot from each brings all three to the mean of 10.
  expect(
    plannedMoves({ weights: [5, 5, 5, 5, 5, 5], owned: { c0: [[0, 2]], c1: [[3, 5]], c2: [] } }),
  ).toEqual(['c0 gives 2 to c2', 'c1 gives 5 to c2'])
})

test('a slot that outweighs all others stays, and its chain gives the other slots away', () => {
  expect(plannedMoves({ weights: [1, 100, 1, 1], owned: { c0: [[0, 2]], c1: [[3, 3]] } })).toEqual([
    'c0 gives 0 2 to c1',
  ])
})

test('slots without weight do not move alone', () => {
  // Slot 1 is too heavy to move, and moving the slots 0 and 2 would change no load.
  expect(plannedMoves({ weights: [0, 100, 0, 1], owned: { c0: [[0, 2]], c1: [[3, 3]] } })).toEqual([])
})

test('nothing moves between chains whose loads differ by less than a tenth of the mean', () => {
  // The loads are 104 and 100. Moving slot 2 would make them equal, but is not worth its cost.
  expect(plannedMoves({ weights: [100, 2, 2, 100], owned: { c0: [[0, 2]], c1: [[3, 3]] } })).toEqual([])
})

test('nothing moves if no slot has weight', () => {
  expect(plannedMoves({ weights: [0, 0], owned: { c0: [[0, 1]], c1: [] } })).toEqual([])
})
