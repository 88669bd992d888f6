/**
 * Counts the requests that wait in a replica. `waitingRequestCount` includes each queue once. Limits, status
 * pages and timers use these sums, so add a new queue here.
 */

import type { Millis } from '../../protocol/ids.ts'
import { waitingReadCount } from '../read-path.ts'
import type { Replica } from '../state.ts'

/** Counts the reads that wait in extensions. */
export const readCountInExtensions = (replica: Replica): number =>
  replica.readsAwaitingCatchUp.length +
  replica.expiry.readsAwaitingVerdict.count +
  replica.longReads.size +
  replica.parkedReads.length

/**
 * Counts the writes that wait for a configuration or for disk space, and have had no conflict. These causes may
 * block a new write too, whereas unrelated writes pass one that waits because of a conflict.
 */
export const blockingWriteCount = ({ waitingWrites }: Replica): number =>
  waitingWrites.count - waitingWrites.usage('conflict').count

/** Counts all waiting requests: reads, writes and changefeed requests. */
export const waitingRequestCount = (replica: Replica): number =>
  waitingReadCount(replica) +
  replica.waitingWrites.count +
  replica.writesAwaitingCommit.length +
  replica.changefeed.requests.count

/**
 * Whether a request has waited so long for the next configuration that its client should ask elsewhere. The
 * bound is half of `stallMs`, the time after which a silent neighbour is reported.
 */
export const isNextConfigLate = ({ nowMs, limits }: Replica, since: Millis): boolean =>
  nowMs - since >= limits.stallMs / 2
