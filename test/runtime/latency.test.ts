import { expect, test } from 'vitest'
import { LatencyHistogram } from '../../runtime/latency.ts'

test.each([0.003, 0.05, 1, 777, 3_600_000])('a median of %f ms is accurate to 1.6 percent', (ms) => {
  const histogram = new LatencyHistogram()
  for (const sample of [ms / 2, ms, ms * 2]) histogram.add(sample)
  expect(Math.abs(histogram.percentileMs(0.5) / ms - 1)).toBeLessThan(0.016)
})

test('a bound counts the samples that are 4 percent below it, and none above it', () => {
  const histogram = new LatencyHistogram()
  for (const ms of [0, 0.96, 1.001, 9.6, 10.001]) histogram.add(ms)
  expect(histogram.countsAtMost([1, 10, 100])).toEqual([2, 4, 5])
})

test('a histogram takes over the samples of another one', () => {
  const [all, other] = [new LatencyHistogram(), new LatencyHistogram()]
  all.add(5)
  other.add(1, 3)
  other.add(9)
  all.addAll(other)
  expect(all).toMatchObject({ count: 5, sumMs: 17, minMs: 1, maxMs: 9 })
  expect(all.countsAtMost([2, 6, 10])).toEqual([3, 4, 5])
})
