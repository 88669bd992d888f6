/**
 * Strong reads without a lease (docs/internals/leases.md). The paper assumes that a replica always knows
 * whether it is still a member. Without a lease it does not know, so it sends a *barrier* instead of a
 * version query. A barrier travels from the head to the tail like a write, and the tail replies with its
 * commit point. The reply proves that every member was still in this epoch after the reads began.
 */

import type { ChainMessage } from '../protocol/chain-messages.ts'
import type { Seq, ServerId } from '../protocol/ids.ts'
import { commitAtTail } from './commit.ts'
import type { ReplicaOutbox } from './events.ts'
import {
  answerReadsAwaitingQuery,
  beginQueryForWaitingReads,
  forgetQueriesIfNoReadWaits,
  isQueryInFlight,
  sendQueryInFlightToTail,
} from './read-path.ts'
import {
  isHead,
  isLeaseValid,
  isTail,
  ownMemberRecord,
  type ReadQueryInFlight,
  type Replica,
} from './state.ts'

/**
 * Whether the waiting reads need a barrier instead of a version query. A barrier is slower, because it passes
 * every member of the chain, but it is safe without a lease.
 */
export const needsReadBarrier = (replica: Replica): boolean => replica.barrierNext || !isLeaseValid(replica)

/** Sends one barrier to the head for all waiting reads, unless the next query must still wait. */
export function sendReadBarrier(replica: Replica, out: ReplicaOutbox): void {
  const { config, counters } = replica
  const query = beginQueryForWaitingReads(replica, 'barrier', out)
  if (query === null || config === null) return
  replica.barrierNext = false
  counters.barriers++
  counters.barrierReads += query.reads.length
  sendBarrierToHead(replica, query, out)
}

function sendBarrierToHead(replica: Replica, { id }: ReadQueryInFlight, out: ReplicaOutbox): void {
  const { config, self } = replica
  const head = config?.members[0]
  if (isHead(replica)) moveBarrier(replica, id, self, out)
  else if (config !== null && head !== undefined)
    out.send(head.server, { type: 'barrier', epoch: config.epoch, query: id, origin: self })
}

/**
 * Sends the newest query (a version query or a barrier) again, because it may have been lost. Its reply also
 * answers the earlier queries. The query keeps its id and its reads, so the reply to an earlier copy still
 * counts, however far away the tail is.
 */
export function resendVersionQueryOrBarrier(replica: Replica, out: ReplicaOutbox): void {
  forgetQueriesIfNoReadWaits(replica)
  const query = replica.queries.at(-1)
  if (query === undefined) return
  query.requestedAt = replica.nowMs
  if (query.kind === 'version') sendQueryInFlightToTail(replica, query, out)
  else sendBarrierToHead(replica, query, out)
}

/**
 * Handles a barrier. The first member (the head) accepts it from any replica. Other members accept it only
 * from their predecessor, so that it stays in order with the entries.
 */
export function onReadBarrier(
  replica: Replica,
  from: ServerId,
  message: Extract<ChainMessage, { type: 'barrier' }>,
  out: ReplicaOutbox,
): void {
  const isFirstMember = replica.config?.members[0]?.server === replica.self
  if (!isFirstMember && (replica.upstream?.server !== from || !replica.upstream.linked)) return
  moveBarrier(replica, message.query, message.origin as ServerId, out)
}

/**
 * Moves a barrier one step down the chain. A serving tail replies to the barrier's origin. Any other member
 * queues the barrier for `forwardReadBarriers`.
 */
function moveBarrier(replica: Replica, id: number, origin: ServerId, out: ReplicaOutbox): void {
  if (replica.config === null || ownMemberRecord(replica) === null) return
  // A new tail queues the barrier until it has caught up (see `answerQueuedReadBarriers`).
  if (!isTail(replica) || !replica.serving) {
    replica.barriers.set(origin, id)
    return
  }
  commitAtTail(replica, out)
  const commit = replica.log.commit.seq
  if (origin === replica.self) return onReadBarrierReply(replica, id, commit, out)
  out.send(origin, { type: 'barrier-reply', epoch: replica.config.epoch, query: id, commit })
}

/**
 * Sends the queued barriers to the successor. Call it after sending this iteration's entries. A barrier may
 * overtake entries that still wait for a batch or for room on the link, because those cannot have committed.
 */
export function forwardReadBarriers(replica: Replica, out: ReplicaOutbox): void {
  if (replica.barriers.size === 0 || replica.config === null || replica.downstream === null) return
  for (const [origin, id] of replica.barriers) {
    out.send(replica.downstream.server, { type: 'barrier', epoch: replica.config.epoch, query: id, origin })
  }
  replica.barriers.clear()
}

/** Answers the barriers that this replica has queued while it was a new tail that did not serve yet. */
export function answerQueuedReadBarriers(replica: Replica, out: ReplicaOutbox): void {
  const queued = [...replica.barriers]
  replica.barriers.clear()
  for (const [origin, id] of queued) moveBarrier(replica, id, origin, out)
}

/**
 * Answers the reads that wait for this barrier. The reply is ignored if the barrier is no longer in flight.
 */
export function onReadBarrierReply(replica: Replica, id: number, commit: Seq, out: ReplicaOutbox): void {
  if (isQueryInFlight(replica, id, 'barrier'))
    answerReadsAwaitingQuery(replica, { id, kind: 'barrier' }, commit, out)
}
