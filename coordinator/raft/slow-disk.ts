/**
 * Decides what a member does while its disk stalls. A short stall must not cost the leader its office, because
 * an election needs the same disks. A long one must not keep the healthy members from electing one of theirs.
 *
 * Departs: Raft does not say how long a disk may take.
 */
import { hasLiveLeader, stepDown } from './election.ts'
import type { RaftOutbox } from './events.ts'
import { NO_DISK_WRITE, NO_LOG_INDEX } from './ids.ts'
import type { RaftNodeState } from './state.ts'

/** A disk counts as hung if it finishes no write in this many of the longest election timeouts. */
const HUNG_AFTER_ELECTION_TIMEOUTS = 5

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
 * Tells the leader that we still hear it, because our real replies wait for the disk. This reply names no entry
 * and no heartbeat round. So it promises nothing, and need not wait.
 */
// Mutant: stalled-follower-is-silent
function sendSignOfLife(raft: RaftNodeState, out: RaftOutbox): void {
  if (raft.leader === null || !hasLiveLeader(raft)) return
  const outcome = { type: 'matched', index: NO_LOG_INDEX } as const
  out.send(raft.leader, { type: 'append-reply', term: raft.term, round: 0, outcome }, NO_DISK_WRITE)
}
