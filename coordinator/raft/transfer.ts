/** The leader's end of a leadership transfer (Raft thesis §3.10). */

import type { RaftOutbox } from './events.ts'
import type { RaftMemberId } from './ids.ts'
import { NO_DISK_WRITE } from './ids.ts'
import { replicateTo } from './replication.ts'
import type { LeaderState, RaftNodeState } from './state.ts'

/**
 * Starts to transfer the leadership to the target `to`. From now on proposals are rejected, so that the
 * target can catch up with our log. A second transfer request replaces the first.
 */
export function onTransferLeadership(raft: RaftNodeState, to: RaftMemberId, out: RaftOutbox): void {
  // Ignore the request at a follower, or if the target is the leader itself, an unknown member or a learner.
  if (raft.role.type !== 'leader' || to === raft.self || !raft.voters.includes(to)) return
  raft.role.transfer = { to, ticks: 0 }
  replicateTo(raft, raft.role, to, out)
  continueLeadershipTransfer(raft, raft.role, to, out)
}

/**
 * If `follower` is the target of a transfer and has our whole log, sends it `timeout-now`, which makes it
 * start an election. This is called again after each reply, because that message may have been lost.
 */
export function continueLeadershipTransfer(
  raft: RaftNodeState,
  leader: LeaderState,
  follower: RaftMemberId,
  out: RaftOutbox,
): void {
  if (leader.transfer?.to !== follower || leader.progress.get(follower)?.match !== raft.log.last) return
  out.send(follower, { type: 'timeout-now', term: raft.term }, NO_DISK_WRITE)
}

/** Aborts the transfer if the target does not take over in time. We stay the leader. */
export function onLeadershipTransferTick(raft: RaftNodeState, leader: LeaderState): void {
  if (leader.transfer === null) return
  leader.transfer.ticks += 1
  if (leader.transfer.ticks >= raft.limits.electionTicksMax) leader.transfer = null
}
