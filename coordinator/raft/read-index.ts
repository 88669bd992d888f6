/**
 * Linearizable reads without a log entry (Raft §8, thesis §6.4). The leader notes its commit index, lets a
 * round of heartbeats confirm that it still leads, and answers with that index. Reads that arrive meanwhile
 * share the next round. A follower sends its own clients' reads to the leader in batches, and serves them
 * once it has committed that far.
 *
 * A *read round* is a leader's round of heartbeats, or a follower's batch. The core begins one whenever
 * reads wait and no round is in flight. The runtime, which has a clock, may begin more with `beginReadRound`.
 */

import type { RaftOutbox } from './events.ts'
import type { LogIndex, RaftMemberId, ReadIndexRequestId } from './ids.ts'
import { NO_DISK_WRITE } from './ids.ts'
import type { ReadIndexReply, ReadIndexRequest } from './messages.ts'
import { sendCommitIndexToFollower, sendHeartbeats } from './replication.ts'
import type { LeaderState, PendingReadIndex, RaftNodeState } from './state.ts'
import { highestValueReachedByQuorum, newestPendingDiskWrite } from './state.ts'

export function onLocalReadIndexRequest(raft: RaftNodeState, id: ReadIndexRequestId, out: RaftOutbox): void {
  const { reads, limits, role } = raft
  if (role.type === 'leader') {
    if (countLeaderReads(role) >= limits.pendingReadsMax) return out.readRefused(id)
    role.reads.waiting.push({ type: 'local', id })
    return
  }
  if (raft.leader === null || countForwardedReads(raft) >= limits.pendingReadsMax) return out.readRefused(id)
  reads.waiting.push(id)
}

const countForwardedReads = ({ reads }: RaftNodeState): number =>
  [...reads.asked, ...reads.answered].reduce((sum, { ids }) => sum + ids.length, reads.waiting.length)

const countLeaderReads = ({ reads }: LeaderState): number =>
  reads.confirming.reduce((sum, { requests }) => sum + requests.length, reads.waiting.length)

/** Returns this member's read rounds that have no answer yet, oldest first, as opaque objects. */
export const readRoundsInFlight = ({ role, reads }: RaftNodeState): readonly object[] =>
  role.type === 'leader' ? role.reads.confirming : reads.asked

export const hasReadsAwaitingRound = ({ role, reads }: RaftNodeState): boolean =>
  (role.type === 'leader' ? role.reads : reads).waiting.length > 0

/** Begins a read round for all waiting reads, unless `readRoundsInFlightMax` rounds are in flight. */
export function beginReadRound(raft: RaftNodeState, out: RaftOutbox): void {
  if (!hasReadsAwaitingRound(raft) || readRoundsInFlight(raft).length >= raft.limits.readRoundsInFlightMax)
    return
  if (raft.role.type === 'leader') beginConfirming(raft, raft.role, out)
  else if (raft.leader !== null) beginBatch(raft, raft.leader, out)
}

/**
 * Runs at the leader. A follower asks for the commit index that it must reach before it serves its clients'
 * reads. The leader answers even if the request has an older term: the reads began before the request
 * arrived, so the current commit index is new enough for them.
 */
export function onReadIndexRequest(
  raft: RaftNodeState,
  from: RaftMemberId,
  { incarnation, batch }: ReadIndexRequest,
  out: RaftOutbox,
): void {
  if (raft.role.type !== 'leader' || countLeaderReads(raft.role) >= raft.limits.pendingReadsMax) {
    out.send(
      from,
      { type: 'read-index-reply', term: raft.term, incarnation, batch, index: null },
      newestPendingDiskWrite(raft),
    )
    return
  }
  const { waiting } = raft.role.reads
  const repeated = waiting.some(
    (other) => other.type === 'forwarded' && other.from === from && other.batch === batch,
  )
  if (!repeated) waiting.push({ type: 'forwarded', from, incarnation, batch })
}

/**
 * Runs at the leader at the end of every step. Answers the reads that a quorum has confirmed, and starts the
 * next heartbeat round.
 */
export function serveQuorumConfirmedReads(raft: RaftNodeState, leader: LeaderState, out: RaftOutbox): void {
  answerConfirmed(raft, leader, out)
  if (leader.reads.confirming.length === 0) beginReadRound(raft, out)
}

function beginConfirming(raft: RaftNodeState, leader: LeaderState, out: RaftOutbox): void {
  const { reads } = leader
  // Until it has committed an entry of its own term, a leader does not know how far earlier leaders committed
  // (Raft §8).
  if (raft.commit < leader.noopIndex) return
  sendHeartbeats(raft, leader, out)
  reads.confirming.push({ round: leader.round, index: raft.commit, requests: reads.waiting })
  reads.waiting = []
  answerConfirmed(raft, leader, out) // a single voter is a quorum by itself
}

function answerConfirmed(raft: RaftNodeState, leader: LeaderState, out: RaftOutbox): void {
  const { confirming } = leader.reads
  if (confirming.length === 0) return
  const confirmed = highestValueReachedByQuorum(raft, (voter) =>
    voter === raft.self ? leader.round : (leader.progress.get(voter)?.round ?? 0),
  )
  for (const { round, index, requests } of [...confirming]) {
    // Mutant: reads-without-a-round
    if (confirmed < round) return
    confirming.shift()
    for (const request of requests) answer(raft, request, index, out)
  }
}

function answer(raft: RaftNodeState, request: PendingReadIndex, index: LogIndex, out: RaftOutbox): void {
  if (request.type === 'local') return out.readReady(request.id, index)
  const { incarnation, batch } = request
  // The follower serves the reads only once it knows that `index` is committed, so tell it that now.
  sendCommitIndexToFollower(raft, request.from, index, out)
  out.send(
    request.from,
    { type: 'read-index-reply', term: raft.term, incarnation, batch, index },
    NO_DISK_WRITE,
  )
}

/**
 * Answers a follower's request without a round of heartbeats (thesis §6.4.1). The caller must hold the
 * leader's lease, and must have committed an entry of its own term.
 */
export function answerReadIndexUnderLease(
  raft: RaftNodeState,
  from: RaftMemberId,
  { incarnation, batch }: ReadIndexRequest,
  out: RaftOutbox,
): void {
  answer(raft, { type: 'forwarded', from, incarnation, batch }, raft.commit, out)
}

/**
 * Called when a leader steps down: refuses the pending reads of its own clients. Reads that a follower
 * forwarded need no reply, because the follower refuses them itself when it learns of the next leader.
 */
export function refuseReadsOnStepDown({ reads }: LeaderState, out: RaftOutbox): void {
  for (const request of [...reads.confirming.flatMap(({ requests }) => requests), ...reads.waiting]) {
    if (request.type === 'local') out.readRefused(request.id)
  }
}

/**
 * Runs at a follower. Handles the leader's reply, which gives the commit index that our pending reads must
 * wait for.
 */
export function onReadIndexReply(
  raft: RaftNodeState,
  from: RaftMemberId,
  reply: ReadIndexReply,
  out: RaftOutbox,
): void {
  const { reads } = raft
  // Ignore the reply to a batch that we sent before a restart.
  if (reads.asked[0]?.leader !== from || reply.incarnation !== reads.incarnation) return
  // The reply also answers the earlier batches, whose reads are older. It does not answer later batches,
  // because its index may be too old for their reads.
  // Mutant: index-answers-later-batches
  const count = reads.asked.findIndex(({ batch }) => batch === reply.batch) + 1
  if (count === 0) return // the batch is already answered or refused
  const ids = reads.asked.splice(0, count).flatMap((asked) => asked.ids)
  if (reply.index === null) for (const id of ids) out.readRefused(id)
  else reads.answered.push({ index: reply.index, ids, ticks: 0 })
}

/**
 * Runs at the end of every step, for the reads that a follower forwards. Serves the reads whose index is
 * committed, refuses those that were sent to a former leader, and sends the next batch.
 */
export function advanceForwardedReads(raft: RaftNodeState, out: RaftOutbox): void {
  const { reads } = raft
  for (let oldest = reads.answered[0]; oldest && oldest.index <= raft.commit; oldest = reads.answered[0]) {
    reads.answered.shift()
    for (const id of oldest.ids) out.readReady(id, oldest.index)
  }
  if (reads.asked[0] !== undefined && reads.asked[0].leader !== raft.leader) {
    for (const { ids } of reads.asked.splice(0)) for (const id of ids) out.readRefused(id)
  }
  if (raft.leader === null || raft.leader === raft.self) {
    for (const id of reads.waiting.splice(0)) out.readRefused(id)
  } else if (reads.asked.length === 0) beginReadRound(raft, out)
}

function beginBatch(raft: RaftNodeState, leader: RaftMemberId, out: RaftOutbox): void {
  const { reads } = raft
  reads.batch += 1
  reads.asked.push({ leader, batch: reads.batch, ids: reads.waiting.splice(0), ticks: 0 })
  sendNewestBatch(raft, leader, out)
}

function sendNewestBatch(raft: RaftNodeState, leader: RaftMemberId, out: RaftOutbox): void {
  const { incarnation, batch } = raft.reads
  const afterWrite = raft.readsSkipDisk ? NO_DISK_WRITE : newestPendingDiskWrite(raft)
  out.send(leader, { type: 'read-index-request', term: raft.term, incarnation, batch }, afterWrite)
}

/**
 * Runs at a follower on each tick. Resends the newest batch, which may have been lost, and refuses reads that
 * have timed out.
 */
export function onForwardedReadsTick(raft: RaftNodeState, out: RaftOutbox): void {
  const { reads, limits } = raft
  for (const batches of [reads.answered, reads.asked]) {
    for (const batch of batches) batch.ticks += 1
    while ((batches[0]?.ticks ?? 0) >= limits.readTicksMax) {
      for (const id of batches.shift()?.ids ?? []) out.readRefused(id)
    }
  }
  const newest = reads.asked.at(-1)
  if (newest !== undefined && newest.ticks % limits.heartbeatTicks === 0)
    sendNewestBatch(raft, newest.leader, out)
}
