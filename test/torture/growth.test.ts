/**
 * A quantity grows if, after the warm-up, its median in the last third of the samples exceeds its peak in the
 * first third by more than a slack. For the descriptors of a server, the slack is 8.
 */
import { expect, test } from 'vitest'
import { growingQuantities, type Quantity, type UsageSample } from './growth.ts'

const DESCRIPTORS = 'server descriptors without clients'
const MEMORY = 'coordinator memory, MiB'

/**
 * Samples 120 rounds, of which the first half is the warm-up. Returns the names of the quantities that grow.
 */
function findGrowth(valueIn: (round: number) => number, quantity: Quantity = DESCRIPTORS) {
  const sample = (round: number) => ({ atUs: round, [quantity]: valueIn(round) }) as UsageSample
  return growingQuantities(Array.from({ length: 120 }, (_, round) => sample(round)))
}

test('a descriptor that leaks in every second round counts as growth', () => {
  expect(findGrowth((round) => 70 + round / 2)).toEqual([DESCRIPTORS])
})

test('a count of descriptors that rises and falls does not count as growth', () => {
  expect(findGrowth((round) => (round % 7 === 0 ? 120 : 70 + (round % 5)))).toEqual([])
})

test('a rise during the warm-up does not count as growth, but a later one does', () => {
  expect(findGrowth((round) => (round < 50 ? 70 : 100))).toEqual([])
  expect(findGrowth((round) => (round < 90 ? 70 : 100))).toEqual([DESCRIPTORS])
})

test('a coordinator may take back the memory that it had during the warm-up, but not more', () => {
  const quietInBetween = (round: number) => (round >= 50 && round < 90 ? 85 : 110)
  expect(findGrowth(quietInBetween, MEMORY)).toEqual([])
  expect(findGrowth((round) => quietInBetween(round) + round / 5, MEMORY)).toEqual([MEMORY])
  expect(findGrowth(quietInBetween)).toEqual([DESCRIPTORS])
})
