/**
 * Decides who leads: elections (Raft §5.2), the election restriction (§5.4.1), pre-vote (thesis §9.6),
 * check-quorum (thesis §6.2) and the receiving end of a leadership transfer (thesis §3.10). This file does
 * not know how entries are replicated.
 */

import { isSelfAdmitted, withKnownDirectories } from './directories.ts'
import type { RaftOutbox } from './events.ts'
import type { LogIndex, RaftMemberId, Term } from './ids.ts'
import { asLogIndex, asTerm } from './ids.ts'
import { checkRaftLimits, type RaftLimits } from './limits.ts'
import type { RaftLog } from './log.ts'
import { encodeMembership, newestMembership, votersIn } from './membership.ts'
import type { PreVoteReply, PreVoteRequest, VoteReply, VoteRequest } from './messages.ts'
import { newFollowerProgress } from './progress.ts'
import { refuseReadsOnStepDown } from './read-index.ts'
import { replicateToAll } from './replication.ts'
import type { LeaderState, RaftNodeState } from './state.ts'
import {
  appendToLog,
  isSelfVoter,
  newestPendingDiskWrite,
  otherVoters,
  persistHardState,
  quorumSize,
  randomElectionTimeout,
  replicationTargets,
} from './state.ts'

/**
 * When the leader's process has ended, the voters start their pre-votes one after another, this many ticks
 * apart. Members tick at different moments, so two ticks leave each pre-vote at least one tick to finish.
 */
const PRE_VOTE_TURN_TICKS = 2

/**
 * The election restriction (Raft §5.4.1): the candidate's last entry must have a higher term than ours, or
 * the same term and at least the same index. "The longest log wins" would be wrong: a log with the terms
 * [5, 6, 7] is longer than one with [5, 8], but the entry of term 8 may be committed.
 */
export function isCandidateLogUpToDate(
  candidate: { readonly lastTerm: Term; readonly lastIndex: LogIndex },
  log: RaftLog,
): boolean {
  // Mutant: longest-log
  if (candidate.lastTerm !== log.lastTerm) return candidate.lastTerm > log.lastTerm
  return candidate.lastIndex >= log.last
}

/** Whether we are the leader, or received a message from the leader within the minimum election timeout. */
export function hasLiveLeader(raft: RaftNodeState): boolean {
  if (raft.role.type === 'leader') return true // a leader that loses its majority steps down by itself
  return raft.leader !== null && raft.electionElapsed < raft.limits.electionTicksMin
}

/** Handles a tick at a member that does not lead. It starts a pre-vote when the election timeout is over. */
export function onElectionTick(raft: RaftNodeState, out: RaftOutbox): void {
  raft.electionElapsed += 1
  if (raft.vacancy !== null) {
    raft.vacancy.ticks += 1
    startPreVoteInTurn(raft, out)
  }
  if (raft.electionElapsed < raft.electionTimeout) return
  if (mayBecomeCandidate(raft)) return startPreVote(raft, out)
  // A learner, a removed member or one that is not admitted starts no election. It only forgets the leader.
  restartElectionTimer(raft)
  raft.leader = null
}

/**
 * Handles the news that a member's process has ended. If it was our leader, we no longer refuse the pre-votes
 * of others, and ask for pre-votes when it is our turn.
 *
 * Departs: Raft notices a dead leader only by the election timeout. A wrong report cannot remove a live
 * leader, because a pre-vote needs a majority of members that have all lost the leader.
 */
export function onMemberGone(raft: RaftNodeState, member: RaftMemberId, out: RaftOutbox): void {
  if (raft.role.type !== 'follower' || raft.leader !== member) return
  raft.leader = null
  raft.vacancy = { leader: member, term: raft.term, ticks: 0 }
  startPreVoteInTurn(raft, out)
}

/**
 * Starts a pre-vote if it is our turn to replace a leader that is gone. All voters get that news at the same
 * moment, and would split the vote if all became candidates at once. So they take turns in the order of
 * their ids. The turns repeat, because a pre-vote fails if the others have not had the news yet, or have
 * longer logs. The turns end after one election timeout. They also end when a real election begins, because
 * that election needs time for its disk writes.
 */
function startPreVoteInTurn(raft: RaftNodeState, out: RaftOutbox): void {
  const { vacancy } = raft
  if (vacancy === null) return
  if (raft.leader !== null || raft.term !== vacancy.term || vacancy.ticks > raft.limits.electionTicksMin) {
    raft.vacancy = null
    return
  }
  if (vacancy.ticks % PRE_VOTE_TURN_TICKS !== 0) return
  const remainingVoters = raft.voters.filter((voter) => voter !== vacancy.leader)
  const turn = vacancy.ticks / PRE_VOTE_TURN_TICKS
  const isOurTurn = remainingVoters[turn % remainingVoters.length] === raft.self
  if (isOurTurn && mayBecomeCandidate(raft)) startPreVote(raft, out)
}

/**
 * Whether this member may become a candidate. Its directory must be admitted, and it must be a voter. A voter
 * that is being removed still counts until its removal is committed. The reason: the remaining voters may all
 * have shorter logs, and then only this member can be elected (thesis §4.2.2).
 */
function mayBecomeCandidate(raft: RaftNodeState): boolean {
  if (!isSelfAdmitted(raft)) return false
  if (isSelfVoter(raft)) return true
  const previous = raft.memberships.at(-2)
  return (
    previous !== undefined &&
    newestMembership(raft.memberships).index > raft.commit &&
    votersIn(previous).includes(raft.self)
  )
}

/** Becomes a follower in `term`. If we have already voted in that term, the vote is kept. */
export function becomeFollower(
  raft: RaftNodeState,
  term: Term,
  leader: RaftMemberId | null,
  out: RaftOutbox,
): void {
  if (term > raft.term) {
    persistHardState(raft, { term, votedFor: null }, out)
    raft.leader = null
  }
  if (raft.role.type === 'leader') refuseReadsOnStepDown(raft.role, out)
  if (raft.role.type !== 'follower') restartElectionTimer(raft)
  raft.role = { type: 'follower' }
  raft.leader = leader
}

/**
 * Asks the voters whether we could win an election, before we raise our term. So a member that was
 * partitioned cannot force a healthy leader to step down (thesis §9.6).
 */
function startPreVote(raft: RaftNodeState, out: RaftOutbox): void {
  restartElectionTimer(raft)
  raft.leader = null
  raft.role = { type: 'pre-candidate', grants: new Set(isSelfVoter(raft) ? [raft.self] : []) }
  const { term, log } = raft
  for (const to of otherVoters(raft)) {
    out.send(
      to,
      { type: 'pre-vote-request', term, lastIndex: log.last, lastTerm: log.lastTerm },
      newestPendingDiskWrite(raft),
    )
  }
  // The only voter of an ensemble needs no replies.
  if (raft.role.grants.size >= quorumSize(raft)) startElection(raft, { transfer: false }, out)
}

export function onPreVoteRequest(
  raft: RaftNodeState,
  from: RaftMemberId,
  request: PreVoteRequest,
  out: RaftOutbox,
): void {
  // The request shows that its sender does not hear the leader (see `onCommitWaitTick` in slow-disk.ts).
  raft.commitWait?.leaderless.add(from)
  const granted =
    request.term >= raft.term && !hasLiveLeader(raft) && isCandidateLogUpToDate(request, raft.log)
  out.send(
    from,
    { type: 'pre-vote-reply', term: raft.term, forTerm: request.term, granted },
    newestPendingDiskWrite(raft),
  )
}

export function onPreVoteReply(
  raft: RaftNodeState,
  from: RaftMemberId,
  reply: PreVoteReply,
  out: RaftOutbox,
): void {
  // Ignore a stale reply, a refusal, and a reply from a non-voter.
  if (raft.role.type !== 'pre-candidate' || !reply.granted || reply.forTerm !== raft.term) return
  if (!raft.voters.includes(from)) return
  raft.role.grants.add(from)
  if (raft.role.grants.size < quorumSize(raft)) return
  const extraTicks = slowRoundTripTicks(raft) // read this first, because `startElection` restarts the timer
  startElection(raft, { transfer: false }, out)
  raft.electionTimeout += extraTicks
}

/**
 * Returns the ticks that a majority needed to answer our pre-vote or vote request, or 0 if it answered within
 * half of the minimum election timeout. The next answers will take as long, so the callers wait this much
 * longer for them. Otherwise members whose round trip is as long as the timeout would never have a leader.
 *
 * Departs: Raft assumes that a round trip is much shorter than the election timeout (Raft §5.6).
 */
function slowRoundTripTicks({ electionElapsed, limits }: RaftNodeState): number {
  return electionElapsed > limits.electionTicksMin / 2 ? electionElapsed : 0
}

/**
 * Becomes a candidate in the next term, and asks for votes (Raft §5.2). `transfer` tells the voters that the
 * leader has asked for this election.
 */
function startElection(
  raft: RaftNodeState,
  { transfer }: { readonly transfer: boolean },
  out: RaftOutbox,
): void {
  restartElectionTimer(raft)
  raft.leader = null
  const voteWrite = persistHardState(raft, { term: asTerm(raft.term + 1), votedFor: raft.self }, out)
  // The candidate counts its own vote only when that vote is on disk.
  raft.role = { type: 'candidate', grants: new Set(), voteWrite }
  const { term, log } = raft
  for (const to of otherVoters(raft)) {
    const request: VoteRequest = {
      type: 'vote-request',
      term,
      lastIndex: log.last,
      lastTerm: log.lastTerm,
      transfer,
    }
    out.send(to, request, newestPendingDiskWrite(raft))
  }
}

/** Handles a vote request of our own term. If we know this term's leader, the election is over: we refuse. */
export function onVoteRequest(
  raft: RaftNodeState,
  from: RaftMemberId,
  request: VoteRequest,
  out: RaftOutbox,
): void {
  // Mutant: votes-twice
  const mayVote = raft.votedFor === null || raft.votedFor === from
  const granted = mayVote && raft.leader === null && isCandidateLogUpToDate(request, raft.log)
  if (granted) {
    if (raft.role.type === 'pre-candidate') becomeFollower(raft, raft.term, null, out)
    raft.electionElapsed = 0
    if (raft.votedFor === null) persistHardState(raft, { term: raft.term, votedFor: from }, out)
  }
  out.send(from, { type: 'vote-reply', term: raft.term, granted }, newestPendingDiskWrite(raft))
}

export function onVoteReply(
  raft: RaftNodeState,
  from: RaftMemberId,
  reply: VoteReply,
  out: RaftOutbox,
): void {
  // Ignore a stale reply, a refusal, and a reply from a non-voter.
  if (raft.role.type !== 'candidate' || !reply.granted || !raft.voters.includes(from)) return
  raft.role.grants.add(from)
  if (raft.role.grants.size >= quorumSize(raft)) becomeLeader(raft, out)
}

/** Runs after every disk write. Counts a candidate's own vote once it is on disk, which may elect it. */
export function onOwnVoteDurable(raft: RaftNodeState, out: RaftOutbox): void {
  if (raft.role.type !== 'candidate' || !raft.writes.isDurable(raft.role.voteWrite)) return
  if (isSelfVoter(raft)) raft.role.grants.add(raft.self)
  if (raft.role.grants.size >= quorumSize(raft)) becomeLeader(raft, out)
}

function becomeLeader(raft: RaftNodeState, out: RaftOutbox): void {
  const noopIndex = asLogIndex(raft.log.last + 1)
  const leader: LeaderState = {
    type: 'leader',
    progress: new Map(replicationTargets(raft).map((peer) => [peer, newFollowerProgress(raft.log.last)])),
    noopIndex,
    round: 1,
    snapshotSerial: 0,
    heartbeatElapsed: 0,
    // A distant majority gets more time before the first check. A plain minus sign would turn 0 into -0.
    quorumElapsed: 0 - slowRoundTripTicks(raft),
    transfer: null,
    requiredFollowers: [],
    reads: { waiting: [], confirming: [] },
  }
  raft.role = leader
  raft.leader = raft.self
  raft.incoming = null
  // Append a no-op. A leader can commit entries of earlier terms only together with an entry of its own term
  // (Raft §5.4.2, §8). In a new ensemble, the entry is instead a membership that admits the founders.
  const founders = noopIndex === 1 ? withKnownDirectories(raft, raft.founders) : null
  const command = founders === null ? null : encodeMembership(founders)
  appendToLog(raft, [{ term: raft.term, index: noopIndex, command }], out)
  raft.peerDirectories.clear() // these may be stale, and every live member will name its directory again
  replicateToAll(raft, leader, out)
}

/**
 * Counts a tick at the leader. Once per minimum election timeout, it checks that a majority has answered. If
 * not, the leader steps down, so that its clients try another member (thesis §6.2).
 */
export function stepDownIfQuorumLost(raft: RaftNodeState, leader: LeaderState, out: RaftOutbox): void {
  leader.quorumElapsed += 1
  if (leader.quorumElapsed < raft.limits.electionTicksMin) return
  leader.quorumElapsed = 0
  let heardCount = isSelfVoter(raft) ? 1 : 0
  for (const [id, progress] of leader.progress) {
    if (progress.heard && raft.voters.includes(id)) heardCount += 1
    progress.heard = false
  }
  if (heardCount < quorumSize(raft)) stepDown(raft, out)
}

/** Turns the leader into a follower of the same term. */
export const stepDown = (raft: RaftNodeState, out: RaftOutbox): void =>
  becomeFollower(raft, raft.term, null, out)

/**
 * Handles the leader's request that we take over the leadership. We start an election without a pre-vote, and
 * the voters may vote for us although their leader is alive (thesis §3.10).
 */
export function onTimeoutNow(raft: RaftNodeState, from: RaftMemberId, out: RaftOutbox): void {
  // The leader may have aborted the leadership transfer since it sent this message. Obeying the message is
  // still safe, because that only causes an election.
  if (raft.role.type !== 'follower' || raft.leader !== from || !mayBecomeCandidate(raft)) return
  startElection(raft, { transfer: true }, out)
}

export function restartElectionTimer(raft: RaftNodeState): void {
  raft.electionElapsed = 0
  raft.electionTimeout = randomElectionTimeout(raft.rng, raft.limits)
}

/**
 * Changes the timeouts of a running member. The election timer is not restarted.
 *
 * @throws {RangeError} if the timeouts contradict each other.
 */
export function setRaftTimeouts(
  raft: RaftNodeState,
  timeouts: Pick<RaftLimits, 'electionTicksMin' | 'electionTicksMax' | 'heartbeatTicks'>,
): void {
  const { electionTicksMin, electionTicksMax, heartbeatTicks } = raft.limits
  const isSame =
    timeouts.electionTicksMin === electionTicksMin &&
    timeouts.electionTicksMax === electionTicksMax &&
    timeouts.heartbeatTicks === heartbeatTicks
  if (isSame) return
  const limits = { ...raft.limits, ...timeouts }
  checkRaftLimits(limits)
  raft.limits = limits
  raft.electionTimeout = randomElectionTimeout(raft.rng, raft.limits)
}
