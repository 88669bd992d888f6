/**
 * Changes the members of the ensemble, one at a time (Raft thesis §4.1-4.2). Any majority of the old voters
 * overlaps any majority of the new voters, so two leaders can never be elected at once. The caller must check
 * that a new member has caught up before it becomes a voter, and that the remaining members are alive.
 */
import { withCurrentDirectories } from './directories.ts'
import { restartElectionTimer, stepDown } from './election.ts'
import type { ProposalRejectReason, RaftOutbox } from './events.ts'
import type { ProposalId, RaftMemberId } from './ids.ts'
import { asLogIndex, NO_DISK_WRITE } from './ids.ts'
import type { RaftMember } from './membership.ts'
import { countChangedVoters, encodeMembership, newestMembership } from './membership.ts'
import { replicateToAll } from './replication.ts'
import type { LeaderState, RaftNodeState } from './state.ts'
import { appendToLog, isSelfVoter, mostUpToDateVoter } from './state.ts'

/**
 * Proposes a new membership, and answers with `proposed` or `rejectProposal` in the same step. The leader
 * uses the new membership immediately. The other members use it when they receive its log entry.
 */
export function onChangeMembership(
  raft: RaftNodeState,
  { id, members }: { readonly id: ProposalId; readonly members: readonly RaftMember[] },
  out: RaftOutbox,
): void {
  const reason = rejectReasonOf(raft, members)
  if (reason !== null || raft.role.type !== 'leader')
    return out.rejectProposal(id, raft.leader, reason ?? 'not-leader')
  const { term } = raft
  const index = asLogIndex(raft.log.last + 1)
  const current = newestMembership(raft.memberships).members
  const command = encodeMembership(withCurrentDirectories(current, members))
  appendToLog(raft, [{ term, index, command }], out)
  out.proposed(id, { index, term })
  replicateToAll(raft, raft.role, out)
}

function rejectReasonOf(raft: RaftNodeState, members: readonly RaftMember[]): ProposalRejectReason | null {
  const { role, commit } = raft
  if (role.type !== 'leader') return 'not-leader'
  if (role.transfer !== null) return 'transferring'
  const current = newestMembership(raft.memberships)
  // The previous change must be committed, and so must an entry of our own term. Otherwise two leaders could
  // each start a change that the other has not seen, and both changes could be committed (the bug in the
  // first version of the thesis, corrected in 2015).
  if (current.index > commit || role.noopIndex > commit) return 'change-pending'
  const ids = new Set(members.map(({ id }) => id))
  const isValid = ids.size === members.length && members.some(({ voter }) => voter)
  return isValid && countChangedVoters(current, members) <= 1 ? null : 'not-one-change'
}

/**
 * Runs at the leader after every step. It forgets the members that a committed change has removed, and
 * resigns if it was removed itself.
 */
export function advanceMembershipChange(raft: RaftNodeState, leader: LeaderState, out: RaftOutbox): void {
  const { memberships, commit } = raft
  const { index, members } = newestMembership(memberships)
  if (index > commit) return // keep replicating to removed members, so that they learn of their removal
  const belongs = (id: RaftMemberId): boolean => members.some((member) => member.id === id)
  for (const id of leader.progress.keys()) if (!belongs(id)) leader.progress.delete(id)
  if (leader.transfer !== null && !belongs(leader.transfer.to)) leader.transfer = null
  if (isSelfVoter(raft) || index === 0) return // the initial membership (index 0) has removed nobody
  // The leader's own removal is committed (thesis §4.2.2). It asks the most up-to-date voter to start an
  // election at once, so that the ensemble need not wait for a timeout.
  const target = mostUpToDateVoter(raft)
  if (target !== undefined) out.send(target, { type: 'timeout-now', term: raft.term }, NO_DISK_WRITE)
  restartElectionTimer(raft)
  stepDown(raft, out)
}
