/** A leader's knowledge of one follower's log. */

import type { SnapshotMeta } from './entry.ts'
import type { LogIndex } from './ids.ts'
import { asLogIndex, NO_LOG_INDEX } from './ids.ts'

/** The state of a snapshot that is being sent to a follower, one chunk at a time. */
export interface SnapshotTransfer {
  /** The snapshot being sent, or `null` until its first chunk has been read from disk. */
  meta: SnapshotMeta | null
  /** Offset of the chunk that is being read, or is not answered yet. */
  offset: number
  /** True while the current chunk is being read from disk. False once the chunk has been sent. */
  reading: boolean
  /** The serial number of the current chunk, which its reply echoes. It is 0 until the chunk is sent. */
  serial: number
  /** The heartbeat round in which the current chunk was last sent. */
  round: number
  /** Ticks since the current chunk was last requested from disk or sent. */
  ticks: number
}

type ReplicationMode =
  /** The leader does not know yet where the logs agree, so it sends one AppendEntries at a time. */
  | { readonly type: 'probing'; awaitingReply: boolean }
  /**
   * The logs agree at `match`. The leader has sent everything up to `next - 1` without waiting for replies.
   */
  | { readonly type: 'pipelining' }
  /** The follower needs entries that have been compacted, so the leader sends a snapshot. */
  | { readonly type: 'snapshot'; readonly transfer: SnapshotTransfer }

export interface FollowerProgress {
  /** Highest index up to which the follower's log is known to equal ours and to be durable. */
  match: LogIndex
  /** The next entry to send. Always above `match`. */
  next: LogIndex
  /** The highest commit index that the leader has sent to this follower. */
  sentCommit: LogIndex
  /** The highest heartbeat round that the follower has answered. */
  round: number
  /** Whether the follower has replied since the leader last checked that it can reach a majority. */
  heard: boolean
  mode: ReplicationMode
}

export function newFollowerProgress(leaderLastIndex: LogIndex): FollowerProgress {
  return {
    match: NO_LOG_INDEX,
    next: asLogIndex(leaderLastIndex + 1),
    sentCommit: NO_LOG_INDEX,
    round: 0,
    heard: true, // so that a new leader does not step down at its first majority check
    mode: { type: 'probing', awaitingReply: false },
  }
}

export function becomeProbing(progress: FollowerProgress, next: number): void {
  progress.next = asLogIndex(Math.max(next, progress.match + 1))
  progress.mode = { type: 'probing', awaitingReply: false }
}

export function becomePipelining(progress: FollowerProgress): void {
  progress.next = asLogIndex(Math.max(progress.next, progress.match + 1))
  progress.mode = { type: 'pipelining' }
}

export function becomeSnapshotting(progress: FollowerProgress): SnapshotTransfer {
  const transfer: SnapshotTransfer = { meta: null, offset: 0, reading: true, serial: 0, round: 0, ticks: 0 }
  progress.mode = { type: 'snapshot', transfer }
  return transfer
}
