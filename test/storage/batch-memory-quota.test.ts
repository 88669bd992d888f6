/**
 * Tests how stores share the memory for write batches. Sizes are fractions of a full batch, which is the
 * batch of a store that is alone. Beside n other busy stores, a store gets 1 / (1 + 4n), but at least 1 / 48.
 */
import { afterEach, beforeEach, expect, test, vi } from 'vitest'
import { BatchMemoryQuota } from '../../storage/lmdb/batch-memory-quota.ts'

const FULL = 1
const WRITE_SIZE = 1 / 1024
/** A store counts as busy for 5 s after its last batch, so it is idle after this time. */
const IDLE_MS = 6000

beforeEach(() => void vi.useFakeTimers({ toFake: ['performance'] }))
afterEach(() => void vi.useRealTimers())

/** Returns the quotas of this many stores in one process. */
function createQuotas(count: number): BatchMemoryQuota[] {
  const all = new Set<BatchMemoryQuota>()
  return Array.from({ length: count }, () => new BatchMemoryQuota(all))
}

/**
 * Lets these stores write equally fast, until they have completed at least `batchCount` batches together.
 * @returns the sizes of these batches.
 */
function writeBatches(busy: readonly BatchMemoryQuota[], batchCount: number): number[] {
  const stores = busy.map((quota) => ({ quota, size: 0 }))
  const batches: number[] = []
  while (batches.length < batchCount)
    for (const store of stores) {
      store.size += WRITE_SIZE
      if (store.quota.mayGrow(store.size)) continue
      store.quota.onSealed()
      batches.push(store.size)
      store.size = 0
    }
  return batches
}

test.each([1, 8, 256])('one busy store of %i has full batches', (count) => {
  expect(writeBatches(createQuotas(count).slice(0, 1), 3)).toEqual([FULL, FULL, FULL])
})

test.each([
  { busyCount: 2, count: 2, size: 1 / 5 },
  { busyCount: 2, count: 8, size: 1 / 5 },
  { busyCount: 8, count: 8, size: 1 / 29 },
  { busyCount: 64, count: 64, size: 1 / 48 },
])('$busyCount busy stores of $count have batches of $size', ({ busyCount, count, size }) => {
  for (const batch of writeBatches(createQuotas(count).slice(0, busyCount), 3 * busyCount)) {
    expect(batch).toBeGreaterThanOrEqual(size)
    expect(batch).toBeLessThan(size + 1 / 48) // a store computes its limit again after each 1 / 48
  }
})

test('a store gets nearly a full batch again when the others have become idle', () => {
  const quotas = createQuotas(8)
  writeBatches(quotas, 8)
  vi.advanceTimersByTime(IDLE_MS)
  expect(writeBatches(quotas.slice(0, 1), 1)[0]).toBeGreaterThan(0.9)
})

test('a store gets a full batch at once when the others are closed', () => {
  const quotas = createQuotas(8)
  writeBatches(quotas, 8)
  for (const quota of quotas.slice(1)) quota.close()
  expect(writeBatches(quotas.slice(0, 1), 1)).toEqual([FULL])
})

// LMDB keeps buffers for the largest batch that a store has ever written, even while the store is idle.
test('of stores that are busy one after another, only the first two get a full batch', () => {
  const sizes = createQuotas(8).flatMap((quota) => {
    vi.advanceTimersByTime(IDLE_MS)
    return writeBatches([quota], 1)
  })
  const [first, second, ...later] = sizes
  expect([first, second]).toEqual([FULL, FULL])
  expect(Math.max(...later)).toBeLessThan(FULL)
  // Each of the 8 stores is guaranteed 1 / 29. Together they may exceed that by 2 full batches.
  expect(sizes.reduce((sum, size) => sum + size)).toBeCloseTo(8 / 29 + 2 * FULL, 1)
})
