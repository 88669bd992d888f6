/**
 * Linearizable reads without a log entry (Raft §8, thesis §6.4). The leader notes its commit index, lets a
 * round of heartbeats confirm that it still leads, and answers with that index. Reads that arrive meanwhile
 * share the next round. A follower sends its own clients' reads to the leader in batches, and serves them
 * once it has committed that far.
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
  reads.answered.reduce(
    (sum, { ids }) => sum + ids.length,
    reads.waiting.length + (reads.asked?.ids.length ?? 0),
  )

const countLeaderReads = ({ reads }: LeaderState): number =>
  reads.waiting.length + (reads.confirming?.requests.length ?? 0)

/**
 * Runs at the leader. A follower asks for the commit index that it must reach before it serves its clients'
 * reads. The leader answers even if the request has an older term: the reads began before now, so the current
 * commit index is new enough for them.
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
  const { reads } = leader
  if (reads.confirming !== null || reads.waiting.length === 0) return
  // Until it has committed an entry of its own term, a leader does not know how far earlier leaders committed
  // (Raft §8).
  if (raft.commit < leader.noopIndex) return
  sendHeartbeats(raft, leader, out)
  reads.confirming = { round: leader.round, index: raft.commit, requests: reads.waiting }
  reads.waiting = []
  answerConfirmed(raft, leader, out) // a single voter is a quorum by itself
}

function answerConfirmed(raft: RaftNodeState, leader: LeaderState, out: RaftOutbox): void {
  const { confirming } = leader.reads
  if (confirming === null) return
  const confirmed = highestValueReachedByQuorum(raft, (voter) =>
    voter === raft.self ? leader.round : (leader.progress.get(voter)?.round ?? 0),
  )
  // Mutant: reads-without-a-round
  if (confirmed < confirming.round) return
  leader.reads.confirming = null
  for (const request of confirming.requests) answer(raft, request, confirming.index, out)
}

function answer(raft: RaftNodeState, request: PendingReadIndex, index: LogIndex, out: RaftOutbox): void {
  if (request.type === 'local') return out.readReady(request.id, index)
  const { incarnation, batch } = request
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
  for (const request of [...(reads.confirming?.requests ?? []), ...reads.waiting]) {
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
  if (reads.asked === null || reads.asked.leader !== from) return
  // Ignore a stale reply: one for an earlier batch of reads, or for a batch that we sent before a restart.
  if (reply.incarnation !== reads.incarnation || reply.batch !== reads.batch) return
  const { ids } = reads.asked
  reads.asked = null
  if (reply.index === null) for (const id of ids) out.readRefused(id)
  else reads.answered.push({ index: reply.index, ids, ticks: 0 })
}

/**
 * Runs at the end of every step, for the reads that a follower forwards. Serves the reads whose index is
 * committed, refuses those that were sent to a former leader, and sends the next batch.
 */
export function advanceForwardedReads(raft: RaftNodeState, out: RaftOutbox): void {
  const { reads } = raft
  while (reads.answered[0] !== undefined && reads.answered[0].index <= raft.commit) {
    const reached = reads.answered.shift()
    for (const id of reached?.ids ?? []) out.readReady(id, reached?.index ?? raft.commit)
  }
  if (reads.asked !== null && reads.asked.leader !== raft.leader) {
    for (const id of reads.asked.ids) out.readRefused(id)
    reads.asked = null
  }
  if (raft.leader === null || raft.leader === raft.self) {
    for (const id of reads.waiting.splice(0)) out.readRefused(id)
  } else if (reads.asked === null && reads.waiting.length > 0) {
    reads.batch += 1
    reads.asked = { leader: raft.leader, ids: reads.waiting.splice(0), ticks: 0 }
    sendBatch(raft, raft.leader, out)
  }
}

function sendBatch(raft: RaftNodeState, leader: RaftMemberId, out: RaftOutbox): void {
  const { incarnation, batch } = raft.reads
  const after = raft.readsSkipDisk ? NO_DISK_WRITE : newestPendingDiskWrite(raft)
  out.send(leader, { type: 'read-index-request', term: raft.term, incarnation, batch }, after)
}

/**
 * Runs at a follower on each tick. Resends a batch that may have been lost, and refuses reads that have timed
 * out.
 */
export function onForwardedReadsTick(raft: RaftNodeState, out: RaftOutbox): void {
  const { reads, limits } = raft
  for (const answered of reads.answered) answered.ticks += 1
  while ((reads.answered[0]?.ticks ?? 0) >= limits.readTicksMax) {
    for (const id of reads.answered.shift()?.ids ?? []) out.readRefused(id)
  }
  if (reads.asked === null) return
  reads.asked.ticks += 1
  if (reads.asked.ticks >= limits.readTicksMax) {
    for (const id of reads.asked.ids) out.readRefused(id)
    reads.asked = null
  } else if (reads.asked.ticks % limits.heartbeatTicks === 0) sendBatch(raft, reads.asked.leader, out)
}
