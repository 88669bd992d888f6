/**
 * Computes how often a read asks for a key that was written a moment ago. That decides how many reads are
 * dirty. The share of writes alone does not: with a high skew, a few writes keep the popular keys dirty.
 *
 * Generated requests are independent (a Poisson process), and their keys have the same ranks for reads and
 * for writes. A trace needs no such assumption, because its histogram has the answer.
 */
import { unreachable } from '../../../protocol/invariants.ts'
import type { MeasurementPoint } from '../description/measurement-point.ts'
import { normalized, sumOf } from '../description/shares.ts'
import { shareMeetingWrite } from '../description/trace.ts'
import type { KeyDistributionSpec, WorkloadSpec } from '../load/load-spec.ts'
import { SCRAMBLED_ZIPFIAN_ZETA } from '../workload/record-index-picker.ts'

/** Returns the share of the reads whose key was written in the last `windowMs`. */
export type RecentWriteShare = (windowMs: number) => number

/** Keys with consecutive popularity ranks. We treat each of them as if it had the middle rank. */
interface KeyGroup {
  readonly count: number
  readonly middleRank: number
}

/** The last rank of a group is at most this many times its first. So ten million keys need 85 groups. */
const GROUP_RANK_RATIO = 1.2
/** Windows are rounded to multiples of this, so that the search for a placement can reuse their results. */
const WINDOW_STEP_MS = 0.05

/**
 * Caches `recentWriteShareAt`. The workload object identifies a point: all placements of the point share it,
 * and no other point does.
 */
const recentWriteShares = new WeakMap<WorkloadSpec, RecentWriteShare>()

/** A closed loop has no given rate of writes, so none of its reads meets one. */
export function recentWriteShareAt({ workload, loop, trace }: MeasurementPoint): RecentWriteShare {
  const perSecond = loop.type === 'open' ? loop.perSecond : 0
  if (trace !== null) {
    // If writes come twice as often as they were recorded, a window holds the writes of one twice as long.
    const { summary } = trace
    const writesPerMs = (perSecond * (workload.shares.update ?? 0)) / 1000
    const stretch = (writesPerMs * summary.lengthMs) / Math.max(1, summary.writes)
    return (windowMs) => shareMeetingWrite(summary, stretch * windowMs)
  }
  const share = recentWriteShares.get(workload) ?? createRecentWriteShare(workload, perSecond)
  recentWriteShares.set(workload, share)
  return share
}

/** @param perSecond - the rate of all requests. */
export function createRecentWriteShare(workload: WorkloadSpec, perSecond: number): RecentWriteShare {
  const { keys, writtenKeys = keys, shares, recordCount } = workload
  // An insert makes no read dirty, because its key is read only after the insert has ended.
  const writesPerMs = (perSecond * ((shares.update ?? 0) + (shares['read-modify-write'] ?? 0))) / 1000
  const groups = groupKeys(recordCount)
  const readShares = sharesOfGroups(keys, groups)
  const writeShares = sharesOfGroups(writtenKeys, groups)
  const groupLoads = groups.map(({ count }, i) => ({
    readShare: readShares[i] ?? 0,
    writesOfKeyPerMs: (writesPerMs * (writeShares[i] ?? 0)) / count,
  }))
  const cachedShares = new Map<number, number>()
  return (windowMs) => {
    const steps = Math.round(windowMs / WINDOW_STEP_MS)
    let share = cachedShares.get(steps)
    if (share !== undefined) return share
    share = 0
    for (const { readShare, writesOfKeyPerMs } of groupLoads)
      share += readShare * (1 - Math.exp(-writesOfKeyPerMs * steps * WINDOW_STEP_MS))
    cachedShares.set(steps, share)
    return share
  }
}

function groupKeys(recordCount: number): KeyGroup[] {
  const groups: KeyGroup[] = []
  for (let first = 1; first <= recordCount;) {
    const last = Math.min(recordCount, Math.floor(first * GROUP_RANK_RATIO))
    groups.push({ count: last - first + 1, middleRank: (first + last) / 2 })
    first = last + 1
  }
  return groups
}

/** Returns the share of the requests that go to each group. */
function sharesOfGroups(distribution: KeyDistributionSpec, groups: readonly KeyGroup[]): number[] {
  const weights = (skew: number) => groups.map(({ count, middleRank }) => count / middleRank ** skew)
  switch (distribution.type) {
    case 'uniform':
      return normalized(weights(0))
    case 'skewed':
      return normalized(weights(distribution.skew))
    case 'latest':
      return normalized(weights(distribution.constant))
    case 'zipfian': {
      // YCSB draws from ten billion ranks. Its hash spreads the ranks beyond `recordCount` evenly over
      // all keys.
      const ownShares = weights(distribution.constant).map((weight) => weight / SCRAMBLED_ZIPFIAN_ZETA)
      const spreadShare = 1 - sumOf(ownShares)
      return normalized(weights(0)).map((evenShare, i) => (ownShares[i] ?? 0) + spreadShare * evenShare)
    }
    default:
      return unreachable(distribution)
  }
}
