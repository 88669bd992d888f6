/**
 * A quantity grows if, after the warm-up, its median in the last third of the samples exceeds its peak in the
 * first third by more than a slack. For the descriptors of a server, the slack is 8.
 */
import { expect, test } from 'vitest'
import { afterWarmUp, growingQuantities, type UsageSample } from './growth.ts'

const DESCRIPTORS = 'server descriptors without clients'

/**
 * Samples 120 rounds, of which the first half is the warm-up. Returns the names of the quantities that grow.
 */
function findGrowth(descriptors: (round: number) => number) {
  const sample = (round: number) => ({ atUs: round, [DESCRIPTORS]: descriptors(round) }) as UsageSample
  return growingQuantities(afterWarmUp(Array.from({ length: 120 }, (_, round) => sample(round))))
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
