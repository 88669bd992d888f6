/**
 * Counts the requests that wait in a replica. The core's `waitingReadCount` and the three sums here together
 * name each place once. Limits, status pages and timers use these sums, so add a new place here.
 */
import { waitingReadCount } from '../read-path.ts'
import type { Replica } from '../state.ts'

/** Counts the reads that wait in extensions. */
export const readCountInExtensions = (replica: Replica): number =>
  replica.readsAwaitingCatchUp.length +
  replica.expiry.readsAwaitingCheck.count +
  replica.longReads.size +
  (replica.parkedRequests.length - replica.parkedWriteCount)

/** Counts the writes that the head does not evaluate yet, and that a new write may have to queue behind. */
export const queuedWriteCount = (replica: Replica): number =>
  replica.parkedWriteCount + replica.space.held.length

/** Counts all waiting requests: reads, writes and watches. */
export const waitingRequestCount = (replica: Replica): number =>
  waitingReadCount(replica) +
  queuedWriteCount(replica) +
  replica.heldWrites.count +
  replica.writesAwaitingCommit.length +
  replica.changefeed.waiting.count
