/**
 * Decides what a member does while a disk stalls. A short stall must not make the leader step down, because
 * an election needs the same disks. A long stall must not keep the healthy members from electing a new
 * leader.
 *
 * Departs: Raft does not say how long a disk may take.
 */
import { hasLiveLeader, stepDown } from './election.ts'
import type { RaftOutbox } from './events.ts'
import { NO_DISK_WRITE, NO_LOG_INDEX } from './ids.ts'
import { isSelfVoter, quorumSize, type RaftNodeState } from './state.ts'

/** A disk counts as hung if it finishes no write in this many of the longest election timeouts. */
const HUNG_AFTER_ELECTION_TIMEOUTS = 5
/** A follower ignores a stalled leader for at most this many of the longest election timeouts. */
const IGNORE_FOR_ELECTION_TIMEOUTS = 3

/** Runs on each tick. While our own disk stalls, a follower sends signs of life; a leader may step down. */
export function onDiskWaitTick(raft: RaftNodeState, out: RaftOutbox): void {
  const waitedTicks = raft.writes.countTick()
  if (waitedTicks === 0) return
  const isHung = waitedTicks > HUNG_AFTER_ELECTION_TIMEOUTS * raft.limits.electionTicksMax
  if (raft.role.type === 'leader') {
    // If entries are committed that our disk lacks, the others alone are a majority and can elect a leader.
    // Mutant: hung-leader-stays
    if (isHung && raft.commit > raft.writes.durableLast) stepDown(raft, out)
    return
  }
  // A follower with a hung disk stops answering, so that a leader that can commit nothing steps down.
  // Mutant: hung-follower-answers
  if (!isHung && waitedTicks % raft.limits.heartbeatTicks === 0) sendSignOfLife(raft, out)
}

/**
 * Tells the leader that we still hear it, because our real replies wait for the disk. This reply names no
 * entry and no heartbeat round. So it promises nothing, and need not wait.
 */
// Mutant: stalled-follower-is-silent
function sendSignOfLife(raft: RaftNodeState, out: RaftOutbox): void {
  if (raft.leader === null || !hasLiveLeader(raft)) return
  const outcome = { type: 'matched', index: NO_LOG_INDEX } as const
  out.send(raft.leader, { type: 'append-reply', term: raft.term, round: 0, outcome }, NO_DISK_WRITE)
}

/**
 * Makes a follower ignore a leader that has committed nothing for an election timeout. For example:
 * 1. A leads, and reaches B but not C. So each commit needs the disk of A, which hangs.
 * 2. C asks for pre-votes. B refuses, because it still hears A.
 * 3. B sees that B and C are a majority, and begins to drop the messages of A.
 *
 * B does not become a candidate at once. Its election timer runs out first, as if the network had lost the
 * messages, so every guarantee that depends on this timer still holds.
 */
export function onCommitWaitTick(raft: RaftNodeState): void {
  const { term, commit, commitWait: wait, limits } = raft
  if (wait !== null && isIgnoringLeader(raft)) {
    wait.ignoredTicks += 1
    if (wait.ignoredTicks > IGNORE_FOR_ELECTION_TIMEOUTS * limits.electionTicksMax) raft.commitWait = null
    return
  }
  const awaitsCommit =
    raft.role.type === 'follower' && hasLiveLeader(raft) && raft.writes.durableLast > commit
  if (!awaitsCommit) {
    raft.commitWait = null
    return
  }
  if (wait?.term !== term || wait.commit !== commit) {
    // The leader has made progress, or nothing was waiting before, so a new wait begins.
    raft.commitWait = { term, commit, ticks: 0, leaderless: new Set(), ignoredTicks: 0 }
    return
  }
  wait.ticks += 1
  const leaderlessVoters = raft.voters.filter((voter) => wait.leaderless.has(voter))
  const couldElectWithThem = isSelfVoter(raft) && leaderlessVoters.length + 1 >= quorumSize(raft)
  // We begin to ignore the leader by counting this tick as the first ignored one.
  // Mutant: follows-stalled-leader
  if (wait.ticks > limits.electionTicksMax && couldElectWithThem) wait.ignoredTicks = 1
}

/** Whether we drop the entries, heartbeats and snapshots of our term's leader (see `onCommitWaitTick`). */
export const isIgnoringLeader = ({ commitWait, term }: RaftNodeState): boolean =>
  commitWait?.term === term && commitWait.ignoredTicks > 0
