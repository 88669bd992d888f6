import { expect, test } from 'vitest'
import {
  CompactionPolicy,
  checkDiskRoomForCompaction,
} from '../../../server/data/compaction/compaction-policy.ts'
import type { StoreFileUsage } from '../../../storage/durable-store.ts'

const MIB = 1024 * 1024
const SECONDS_PER_DAY = 86_400
const CHECK_EVERY_SECONDS = 5

/** Describes a store: the size of its file, of its data, and of its data when that was largest. */
const usageInMib = ({ file, used, peak }: Record<'file' | 'used' | 'peak', number>): StoreFileUsage => ({
  fileBytes: file * MIB,
  usedBytes: used * MIB,
  peakUsedBytes: peak * MIB,
})

/** Asks the policy regularly for one day, and returns the seconds at which a compaction begins. */
function compactions(
  usageAt: (second: number) => StoreFileUsage,
  outcome: 'done' | 'failed' = 'done',
): number[] {
  const policy = new CompactionPolicy()
  const seconds: number[] = []
  for (let second = 0; second < SECONDS_PER_DAY; second += CHECK_EVERY_SECONDS) {
    if (!policy.isDue(usageAt(second), second * 1000)) continue
    seconds.push(second)
    if (outcome === 'done') policy.onCompacted(usageAt(second))
    else policy.onFailed(second * 1000)
  }
  return seconds
}

/** Returns the wait before each of these seconds. The first wait begins at second 0. */
const waitsBefore = (seconds: number[]) => seconds.map((second, i) => second - (seconds[i - 1] ?? 0))

test('a file with less than 16 MiB of free space, or that is at least half used, is left alone', () => {
  expect(compactions(() => usageInMib({ file: 15, used: 0, peak: 15 }))).toEqual([])
  expect(compactions(() => usageInMib({ file: 600, used: 300, peak: 600 }))).toEqual([])
})

test('a file is compacted ten seconds after the deletions have ended', () => {
  const lastDeletionSecond = 40
  const usedMibAt = (second: number) => 500 - 10 * Math.min(second, lastDeletionSecond)
  const [first] = compactions((second) => usageInMib({ file: 600, used: usedMibAt(second), peak: 500 }))
  expect(first).toBe(lastDeletionSecond + 10)
})

test('a file that is mostly unused again after each compaction is compacted at doubling intervals', () => {
  // The data has hardly shrunk from its peak, so overwrites have caused the free space, and not deletions.
  const [firstWait, ...laterWaits] = waitsBefore(
    compactions(() => usageInMib({ file: 200, used: 60, peak: 61 })),
  )
  expect(firstWait).toBe(600)
  // A later wait begins only at the first check after a compaction.
  expect(laterWaits.map((wait) => wait - CHECK_EVERY_SECONDS)).toEqual([
    1200, 2400, 4800, 9600, 19_200, 38_400,
  ])
})

test('after failures, the waits double from a minute up to an hour', () => {
  const attempts = compactions(() => usageInMib({ file: 600, used: 100, peak: 500 }), 'failed')
  const [waitAfterDeletions, ...retryWaits] = waitsBefore(attempts)
  expect(waitAfterDeletions).toBe(10)
  expect(retryWaits.slice(0, 8)).toEqual([60, 120, 240, 480, 960, 1920, 3600, 3600])
})

test('the copy that a compaction writes must leave the reserve of the disk free, unless it is small', () => {
  // All sizes are in MiB. `used` is the data to copy, and `copied` the part that is already written.
  const check =
    ({ free, used, copied }: Record<'free' | 'used' | 'copied', number>) =>
    () =>
      checkDiskRoomForCompaction(
        { freeBytes: free * MIB, reserveBytes: 64 * MIB },
        { usedBytes: used * MIB, copiedBytes: copied * MIB },
      )
  // The copy needs room for the data that is not copied yet, and for the reserve of 64 MiB.
  expect(check({ free: 150, used: 100, copied: 0 })).toThrow(
    'the copy needs 164.0 MiB on the disk, and 150.0 MiB are free',
  )
  expect(check({ free: 150, used: 100, copied: 50 })).not.toThrow()
  // A small copy may use the reserve.
  expect(check({ free: 10, used: 2, copied: 0 })).not.toThrow()
})
