import type { ReplicaStatus } from '../../../protocol/status.ts'
import type { TimeSliceResult } from '../results.ts'

/**
 * Returns the share of the strong reads that needed a version query, from the counters of all replicas before
 * and after a slice. It is absent if there was no read, if the protocol has no version queries, or if the
 * number of replicas that reported has changed.
 */
export function dirtyShareBetween(
  before: readonly ReplicaStatus[],
  after: readonly ReplicaStatus[],
): Pick<TimeSliceResult, 'dirtyShare'> {
  const total = (statuses: readonly ReplicaStatus[], name: keyof ReplicaStatus['counters']) =>
    statuses.reduce((sum, { counters }) => sum + (counters[name] ?? 0), 0)
  const growth = (name: keyof ReplicaStatus['counters']) => total(after, name) - total(before, name)
  const reads = growth('localReads') + growth('versionQueryReads') + growth('barrierReads')
  const hasVersionQueries = after.some(({ counters }) => counters.versionQueryReads !== undefined)
  if (!hasVersionQueries || before.length !== after.length || reads <= 0) return {}
  return { dirtyShare: growth('versionQueryReads') / reads }
}
