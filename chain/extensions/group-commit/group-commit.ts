/**
 * Adaptive group commit. Each batch of entries costs every member several wake-ups, socket writes and a sync,
 * however small it is. Under a heavy read load the batches are small, and this overhead takes most of the
 * members' time. So the head of such a chain collects writes, and starts batches less often.
 *
 * The wait ends by the clock, and does not depend on an ack. To the protocol it looks like a slower disk and
 * a slower link, so no guarantee depends on this file.
 */

import { asMillis, type Millis, NO_SEQ, type Seq } from '../../../protocol/ids.ts'
import type { ReplicaOutbox } from '../../events.ts'
import { isServingHead, type Replica } from '../../state.ts'

/** The newest batch, and the rate of reads that decides when the next one starts. */
interface GroupCommitState {
  /** The last seq of the newest batch. Later entries are neither written nor sent yet. */
  startedUpTo: Seq
  startedAt: Millis
  /** The log's `addedBytes` when the newest batch started. */
  addedBytesAtStart: number
  /** Whether more than one entry was dirty when the newest batch started. */
  hadConcurrentWrites: boolean
  /** The rate of reads at this replica, as a moving average. */
  readsPerSecond: number
  /** The number of all reads of this replica at `countedAt`. */
  countedReads: number
  countedAt: Millis
}

declare module '../../state.ts' {
  interface ReplicaExtensionState {
    readonly groupCommit: GroupCommitState
  }
}

declare module '../../events.ts' {
  interface ReplicaOutbox {
    /**
     * Says that the chain's new records need not be written before `untilMs`, and asks for a `flush` event at
     * that time. It may be called only during a `flush`, and the next `flush` cancels the request. If this
     * method is absent, the head collects no writes.
     */
    holdLog?(untilMs: Millis): void
  }
}

export const newGroupCommitState = (): GroupCommitState => ({
  startedUpTo: NO_SEQ,
  startedAt: asMillis(0),
  addedBytesAtStart: 0,
  hadConcurrentWrites: false,
  readsPerSecond: 0,
  countedReads: 0,
  countedAt: asMillis(0),
})

/** A batch with this many entries or bytes starts at once. */
const FULL_BATCH = { entries: 256, bytes: 128 * 1024 }
/** A shorter wait than this is skipped, because timers count whole milliseconds. */
const WAIT_MS_MIN = 0.5
/** The rate of reads is a moving average over about this time, so that it follows a burst. */
const READ_RATE_WINDOW_MS = 20

/** Updates this replica's rate of reads. */
function measureReads({ groupCommit, counters, nowMs }: Replica): void {
  const elapsedMs = nowMs - groupCommit.countedAt
  if (elapsedMs < 1) return
  const reads = counters.localReads + counters.versionQueryReads
  const recentRate = (1000 * (reads - groupCommit.countedReads)) / elapsedMs
  groupCommit.readsPerSecond +=
    (recentRate - groupCommit.readsPerSecond) * Math.min(1, elapsedMs / READ_RATE_WINDOW_MS)
  groupCommit.countedReads = reads
  groupCommit.countedAt = nowMs
}

/**
 * Returns the rate of reads at this replica and at all members after it. Acks carry it to the head. The rate
 * that the successor reports is capped at `busyReadsPerSecond`, above which it changes nothing.
 */
export const readsPerSecondFromHereToTail = ({ groupCommit, downstream, limits }: Replica): number =>
  Math.round(
    groupCommit.readsPerSecond + Math.min(downstream?.readsPerSecond ?? 0, limits.busyReadsPerSecond),
  )

/**
 * Starts the next batch if its time has come, and otherwise asks for a `flush` at that time. It also updates
 * the rate of reads. Call it once in each `flush`.
 *
 * @returns the last seq that may go to the successor now.
 */
export function startBatchIfDue(replica: Replica, out: ReplicaOutbox): Seq {
  const { groupCommit, log, nowMs } = replica
  if (out.holdLog === undefined || replica.limits.batchIntervalMsMax === 0) return log.last
  measureReads(replica)
  if (log.last === groupCommit.startedUpTo) return log.last
  const startAt = asMillis(groupCommit.startedAt + batchIntervalMs(replica))
  if (startAt - nowMs >= WAIT_MS_MIN) {
    out.holdLog(startAt)
    return groupCommit.startedUpTo
  }
  groupCommit.hadConcurrentWrites = log.dirtyCount > 1
  groupCommit.startedUpTo = log.last
  groupCommit.addedBytesAtStart = log.addedBytes
  groupCommit.startedAt = nowMs
  return log.last
}

/** Returns the least time between the last batch and the next one. It grows with the rate of reads. */
function batchIntervalMs(replica: Replica): number {
  const { groupCommit, log, limits } = replica
  if (!isServingHead(replica)) return 0
  const count = log.last - groupCommit.startedUpTo // negative if the log has been truncated
  if (
    count < 0 ||
    count >= FULL_BATCH.entries ||
    log.addedBytes - groupCommit.addedBytesAtStart >= FULL_BATCH.bytes
  )
    return 0
  // If writes come one after the other, waiting would only slow the writer down.
  if (!groupCommit.hadConcurrentWrites && log.dirtyCount <= 1) return 0
  return (
    limits.batchIntervalMsMax * Math.min(1, readsPerSecondFromHereToTail(replica) / limits.busyReadsPerSecond)
  )
}
