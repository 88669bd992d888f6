import { expect, test } from 'vitest'
import { LatencyHistogram } from '../../runtime/latency.ts'

test.each([0.003, 0.05, 1, 777, 3_600_000])('a median of %f ms is accurate to 1.6 percent', (ms) => {
  const histogram = new LatencyHistogram()
  for (const sample of [ms / 2, ms, ms * 2]) histogram.add(sample)
  expect(Math.abs(histogram.percentileMs(0.5) / ms - 1)).toBeLessThan(0.016)
})

test.each([1, 10, 100])(
  'countsAtMost with a bound of %d ms counts samples of 0 and of 96 percent of it, but none above it',
  (boundMs) => {
    const histogram = new LatencyHistogram()
    histogram.add(boundMs * 1.0001)
    expect(histogram.countsAtMost([boundMs])).toEqual([0])
    histogram.add(boundMs * 0.96)
    histogram.add(0)
    expect(histogram.countsAtMost([boundMs])).toEqual([2])
  },
)

test('addAll adds the samples of another histogram', () => {
  const [all, other] = [new LatencyHistogram(), new LatencyHistogram()]
  all.add(5)
  const repeatCount = 3
  other.add(1, repeatCount)
  other.add(9)
  all.addAll(other)
  // The samples are now 1, 1, 1, 5 and 9 ms.
  expect(all).toMatchObject({ count: 5, sumMs: 17, minMs: 1, maxMs: 9 })
  expect(all.countsAtMost([2, 6, 10])).toEqual([3, 4, 5])
})
