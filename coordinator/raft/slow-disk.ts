/**
 * Decides what a member does while a disk stalls. A short stall must not cost the leader its office, because
 * an election needs the same disks. A long one must not keep the healthy members from electing one of theirs.
 *
 * Departs: Raft does not say how long a disk may take.
 */
import { hasLiveLeader, stepDown } from './election.ts'
import type { RaftOutbox } from './events.ts'
import { NO_DISK_WRITE, NO_LOG_INDEX } from './ids.ts'
import { isSelfVoter, quorumSize, type RaftNodeState } from './state.ts'

/** A disk counts as hung if it finishes no write in this many of the longest election timeouts. */
const HUNG_AFTER_ELECTION_TIMEOUTS = 5
/** A follower that has given up on its leader returns after this many, if nobody else was elected. */
const IGNORE_FOR_ELECTION_TIMEOUTS = 3

export function onDiskWaitTick(raft: RaftNodeState, out: RaftOutbox): void {
  const waitedTicks = raft.writes.countTick()
  if (waitedTicks === 0) return
  const isHung = waitedTicks > HUNG_AFTER_ELECTION_TIMEOUTS * raft.limits.electionTicksMax
  if (raft.role.type === 'leader') {
    // The others have committed without us, so they are a majority. Under us, each commit needs all of them.
    // Mutant: hung-leader-stays
    if (isHung && raft.commit > raft.writes.durableLast) stepDown(raft, out)
    return
  }
  // A hung follower falls silent. Otherwise it would keep a leader in office that can commit nothing.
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
 * Gives up on a leader that has committed nothing for an election timeout, if we are a majority together with
 * members that do not hear it. Such a leader needs its own disk for each commit, and does not know that the
 * others could do without it. We do not stand at once, but ignore it, as if the network had lost its
 * messages. So our election timer runs out first, and every promise that rests on this timer is kept.
 */
export function onCommitWaitTick(raft: RaftNodeState): void {
  const { term, commit, commitWait: wait, limits } = raft
  if (wait !== null && isIgnoringLeader(raft)) {
    wait.ignoredTicks += 1
    if (wait.ignoredTicks > IGNORE_FOR_ELECTION_TIMEOUTS * limits.electionTicksMax) raft.commitWait = null
  } else if (raft.role.type !== 'follower' || !hasLiveLeader(raft) || raft.writes.durableLast <= commit) {
    raft.commitWait = null
  } else if (wait?.term !== term || wait.commit !== commit) {
    raft.commitWait = { term, commit, ticks: 0, leaderless: new Set(), ignoredTicks: 0 }
  } else {
    wait.ticks += 1
    const others = raft.voters.filter((voter) => wait.leaderless.has(voter))
    // Mutant: follows-stalled-leader
    if (wait.ticks > limits.electionTicksMax && isSelfVoter(raft) && others.length + 1 >= quorumSize(raft))
      wait.ignoredTicks = 1
  }
}

/** Whether we drop the entries, heartbeats and snapshots of our term's leader (see `onCommitWaitTick`). */
export const isIgnoringLeader = ({ commitWait, term }: RaftNodeState): boolean =>
  commitWait?.term === term && commitWait.ignoredTicks > 0
