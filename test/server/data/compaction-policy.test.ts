import { expect, test } from 'vitest'
import {
  CompactionPolicy,
  checkDiskRoomForCompaction,
} from '../../../server/data/compaction/compaction-policy.ts'
import type { StoreFileUsage } from '../../../storage/durable-store.ts'

const MIB = 1024 * 1024
const SECONDS_PER_DAY = 86_400

const usageInMib = ({ file, used, peak }: Record<'file' | 'used' | 'peak', number>): StoreFileUsage => ({
  fileBytes: file * MIB,
  usedBytes: used * MIB,
  peakUsedBytes: peak * MIB,
})

/** Asks the policy every five seconds for one day, and returns the seconds at which a compaction begins. */
function compactions(
  usageAt: (second: number) => StoreFileUsage,
  outcome: 'done' | 'failed' = 'done',
): number[] {
  const policy = new CompactionPolicy()
  const seconds: number[] = []
  for (let second = 0; second < SECONDS_PER_DAY; second += 5) {
    if (!policy.isDue(usageAt(second), second * 1000)) continue
    seconds.push(second)
    if (outcome === 'done') policy.onCompacted(usageAt(second))
    else policy.onFailed(second * 1000)
  }
  return seconds
}

test('a file that is small, or mostly used, is left alone', () => {
  expect(compactions(() => usageInMib({ file: 15, used: 0, peak: 15 }))).toEqual([])
  expect(compactions(() => usageInMib({ file: 600, used: 300, peak: 600 }))).toEqual([])
})

test('a file is compacted ten seconds after the deletions have ended', () => {
  // The data shrinks by 10 MiB in each second, until second 40.
  expect(
    compactions((second) => usageInMib({ file: 600, used: Math.max(100, 500 - 10 * second), peak: 500 }))[0],
  ).toBe(50)
})

test('a file that is mostly unused again after each compaction is compacted at doubling intervals', () => {
  // The first wait is 600 seconds, and it doubles each time. Each begins at the next check, 5 seconds later.
  expect(compactions(() => usageInMib({ file: 200, used: 60, peak: 61 }))).toEqual([
    600, 1805, 4210, 9015, 18_620, 37_825, 76_230,
  ])
})

test('after failures, the waits grow up to an hour', () => {
  const seconds = compactions(() => usageInMib({ file: 600, used: 100, peak: 500 }), 'failed')
  // The first attempt comes after 10 seconds. The waits then double from 60 seconds up to 3,600.
  expect(seconds.slice(0, 9)).toEqual([10, 70, 190, 430, 910, 1870, 3790, 7390, 10_990])
})

test('a copy must leave the reserve of the disk, unless it is small', () => {
  const check =
    ({ free, used, copied }: Record<'free' | 'used' | 'copied', number>) =>
    () =>
      checkDiskRoomForCompaction(
        { freeBytes: free * MIB, reserveBytes: 64 * MIB },
        { usedBytes: used * MIB, copiedBytes: copied * MIB },
      )
  expect(check({ free: 150, used: 100, copied: 0 })).toThrow(
    'the copy needs 164.0 MiB on the disk, and 150.0 MiB are free',
  )
  expect(check({ free: 150, used: 100, copied: 50 })).not.toThrow()
  expect(check({ free: 10, used: 2, copied: 0 })).not.toThrow()
})
