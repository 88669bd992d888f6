import { expect, test } from 'vitest'
import { growingQuantities, type UsageSample } from './growth.ts'

const samplesOf = (descriptors: (round: number) => number) =>
  Array.from({ length: 60 }, (_, round) => ({ 'server descriptors': descriptors(round) }) as UsageSample)

test('a descriptor that leaks in every second round counts as growth', () => {
  expect(growingQuantities(samplesOf((round) => 70 + round / 2))).toEqual(['server descriptors'])
})

test('use that comes and goes does not', () => {
  expect(growingQuantities(samplesOf((round) => (round % 7 === 0 ? 120 : 70 + (round % 5))))).toEqual([])
})
