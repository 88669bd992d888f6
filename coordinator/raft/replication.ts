/**
 * The leader's side of log replication (Raft §5.3): batching, pipelining, going back after a conflict, and
 * the commit rule (§5.4.2). This file knows nothing of elections. It starts a snapshot transfer when a
 * follower needs one, and snapshot.ts continues it.
 */
import { invariant } from '../../protocol/invariants.ts'
import type { LogEntry } from './entry.ts'
import type { ProposalRejectReason, RaftOutbox, RaftProposal } from './events.ts'
import type { LogIndex, RaftMemberId } from './ids.ts'
import { asLogIndex, NO_DISK_WRITE, NO_TERM } from './ids.ts'
import type { RaftLog } from './log.ts'
import type { AppendConflict, AppendReply } from './messages.ts'
import type { FollowerProgress } from './progress.ts'
import { becomePipelining, becomeProbing, becomeSnapshotting } from './progress.ts'
import type { LeaderState, RaftNodeState } from './state.ts'
import { appendToLog, commitUpTo, highestValueReachedByQuorum } from './state.ts'

export function onPropose(raft: RaftNodeState, commands: readonly RaftProposal[], out: RaftOutbox): void {
  if (raft.role.type !== 'leader') {
    for (const { id } of commands) out.rejectProposal(id, raft.leader, 'not-leader')
    return
  }
  const entries: LogEntry[] = []
  let bytes = raft.log.bytesBetween(raft.commit, raft.log.last)
  for (const { id, command } of commands) {
    const index = asLogIndex(raft.log.last + 1 + entries.length)
    const reason = rejectReasonOf(raft, raft.role, command, { entries: index - 1 - raft.commit, bytes })
    if (reason !== null) {
      out.rejectProposal(id, raft.role.transfer?.to ?? raft.self, reason)
      continue
    }
    entries.push({ term: raft.term, index, command })
    bytes += command.length
    out.proposed(id, { index, term: raft.term })
  }
  if (entries.length === 0) return
  appendToLog(raft, entries, out)
  // Send the entries before they are on our own disk, so that the leader and the followers write in parallel
  // (Raft thesis §10.2.1).
  replicateToAll(raft, raft.role, out)
}

function rejectReasonOf(
  raft: RaftNodeState,
  leader: LeaderState,
  command: Uint8Array,
  uncommitted: { readonly entries: number; readonly bytes: number },
): ProposalRejectReason | null {
  if (leader.transfer !== null) return 'transferring'
  if (command.length > raft.limits.commandBytesMax) return 'too-large'
  const { uncommittedEntriesMax, uncommittedBytesMax } = raft.limits
  const full =
    uncommitted.entries >= uncommittedEntriesMax || uncommitted.bytes + command.length > uncommittedBytesMax
  return full ? 'overloaded' : null
}

export function replicateToAll(raft: RaftNodeState, leader: LeaderState, out: RaftOutbox): void {
  for (const to of leader.progress.keys()) replicateTo(raft, leader, to, out)
}

/**
 * Sends a follower as many entries as the limits allow, or begins a snapshot transfer if the entries that it
 * needs are compacted. With `hasEagerFollowers`, a new commit index is sent even if there is no new entry.
 */
export function replicateTo(
  raft: RaftNodeState,
  leader: LeaderState,
  to: RaftMemberId,
  out: RaftOutbox,
): void {
  const progress = leader.progress.get(to)
  if (progress === undefined || progress.mode.type === 'snapshot') return
  if (progress.next <= raft.log.base.lastIndex) return beginSnapshot(raft, to, progress, out)
  if (progress.mode.type === 'probing') {
    if (progress.mode.awaitingReply) return
    progress.mode.awaitingReply = true
    const room = { entriesMax: raft.limits.batchEntriesMax, bytesMax: raft.limits.batchBytesMax }
    return sendAppend(raft, leader, to, progress, raft.log.batch(progress.next, room), out)
  }
  for (let room = roomInPipeline(raft, progress); room !== null; room = roomInPipeline(raft, progress)) {
    const entries = raft.log.batch(progress.next, room)
    sendAppend(raft, leader, to, progress, entries, out)
    progress.next = asLogIndex(progress.next + entries.length)
  }
  if (raft.hasEagerFollowers && progress.sentCommit < raft.commit)
    sendAppend(raft, leader, to, progress, [], out)
}

/** Sends the commit index to a pipelining follower, unless `index` or a higher one was already sent. */
// Mutant: read-waits-for-heartbeat
export function sendCommitIndexToFollower(
  raft: RaftNodeState,
  to: RaftMemberId,
  index: LogIndex,
  out: RaftOutbox,
): void {
  if (raft.role.type !== 'leader') return
  const progress = raft.role.progress.get(to)
  if (progress?.mode.type === 'pipelining' && progress.sentCommit < index)
    sendAppend(raft, raft.role, to, progress, [], out)
}

/** Returns the size limit of the next batch, or `null` if nothing is left to send or the pipeline is full. */
function roomInPipeline(
  raft: RaftNodeState,
  progress: FollowerProgress,
): { entriesMax: number; bytesMax: number } | null {
  if (progress.next > raft.log.last) return null
  const { inflightEntriesMax, inflightBytesMax, batchEntriesMax, batchBytesMax } = raft.limits
  const lastSent = asLogIndex(progress.next - 1)
  const entriesMax = Math.min(batchEntriesMax, inflightEntriesMax - (lastSent - progress.match))
  const bytesMax = Math.min(batchBytesMax, inflightBytesMax - raft.log.bytesBetween(progress.match, lastSent))
  return entriesMax > 0 && bytesMax > 0 ? { entriesMax, bytesMax } : null
}

function sendAppend(
  raft: RaftNodeState,
  leader: LeaderState,
  to: RaftMemberId,
  progress: FollowerProgress,
  entries: readonly LogEntry[],
  out: RaftOutbox,
): void {
  // We assume that the follower's log ends at `next - 1`. If we have deleted that entry after a snapshot, use
  // `log.base` instead, which is the oldest index whose term we know.
  const prevIndex = asLogIndex(Math.max(progress.next - 1, raft.log.base.lastIndex))
  const prevTerm = raft.log.termAt(prevIndex) ?? NO_TERM
  const { term, commit } = raft
  progress.sentCommit = commit
  // Send at once, without waiting for our own disk. That is safe: our term was on disk before we were
  // elected, and our copy of an entry counts towards a majority only once it is on disk.
  out.send(
    to,
    { type: 'append-entries', term, round: leader.round, prevIndex, prevTerm, commit, entries },
    NO_DISK_WRITE,
  )
}

export function onHeartbeatTick(raft: RaftNodeState, leader: LeaderState, out: RaftOutbox): void {
  leader.heartbeatElapsed += 1
  if (leader.heartbeatElapsed >= raft.limits.heartbeatTicks) sendHeartbeats(raft, leader, out)
}

/**
 * Starts a new heartbeat round. A heartbeat has `prevIndex = next - 1`, so its reply shows whether all
 * earlier entries arrived. This detects lost entries even when no new entry follows them.
 */
export function sendHeartbeats(raft: RaftNodeState, leader: LeaderState, out: RaftOutbox): void {
  leader.heartbeatElapsed = 0
  leader.round += 1
  for (const [to, progress] of leader.progress) {
    if (progress.mode.type === 'probing') progress.mode.awaitingReply = true
    sendAppend(raft, leader, to, progress, [], out)
  }
}

export function onAppendReply(
  raft: RaftNodeState,
  leader: LeaderState,
  from: RaftMemberId,
  reply: AppendReply,
  out: RaftOutbox,
): void {
  const progress = leader.progress.get(from)
  if (progress === undefined) return // the sender is no longer a member
  const { outcome } = reply
  // Detect a follower whose disk was replaced: its log is now shorter than what it has acknowledged. The
  // reply cannot be an old, delayed one, because it is the first reply to a newer heartbeat round. Lower
  // `match`, so that the lost entries are sent again. Entries that were already committed stay committed.
  if (outcome.type === 'conflict' && reply.round > progress.round && outcome.xLen < progress.match)
    progress.match = outcome.xLen
  recordFollowerContact(progress, reply.round)
  if (outcome.type === 'matched') onAppendMatched(raft, leader, from, outcome.index, out)
  else onConflict(raft, leader, from, outcome, out)
}

export function recordFollowerContact(progress: FollowerProgress, round: number): void {
  progress.heard = true
  progress.round = Math.max(progress.round, round)
}

/**
 * Records that the follower durably holds our log up to `index`, commits what that allows, and sends more
 * entries. A late or repeated reply does no harm, because what it says stays true.
 */
export function onAppendMatched(
  raft: RaftNodeState,
  leader: LeaderState,
  from: RaftMemberId,
  index: LogIndex,
  out: RaftOutbox,
): void {
  const progress = leader.progress.get(from)
  if (progress === undefined) return
  invariant(
    'LogMatching',
    index <= raft.log.last,
    () => `${from} matches ${index}, our log ends at ${raft.log.last}`,
  )
  progress.match = asLogIndex(Math.max(progress.match, index))
  progress.next = asLogIndex(Math.max(progress.next, progress.match + 1))
  const indexNeededToPipeline =
    progress.mode.type === 'snapshot' ? raft.log.base.lastIndex : progress.next - 1
  if (index >= indexNeededToPipeline) becomePipelining(progress)
  advanceCommit(raft, leader, out)
  replicateTo(raft, leader, from, out)
}

function onConflict(
  raft: RaftNodeState,
  leader: LeaderState,
  from: RaftMemberId,
  conflict: AppendConflict,
  out: RaftOutbox,
): void {
  const progress = leader.progress.get(from)
  if (progress === undefined || progress.mode.type === 'snapshot') return
  // Ignore a stale report of a log conflict. Either the follower has acknowledged that index since then, or
  // we are already retrying from that index or an earlier one.
  if (conflict.prevIndex <= progress.match || conflict.prevIndex >= progress.next) return
  if (progress.mode.type === 'probing' && conflict.prevIndex !== progress.next - 1) return
  becomeProbing(progress, Math.min(nextIndexAfterConflict(raft.log, conflict), conflict.prevIndex))
  replicateTo(raft, leader, from, out)
}

/** Returns the index to try after a conflict. It skips back a whole term at a time (Raft §5.3, end). */
export function nextIndexAfterConflict(log: RaftLog, conflict: AppendConflict): number {
  // The follower's log is too short: continue at its end.
  if (conflict.xTerm === null || conflict.xIndex === null) return conflict.xLen + 1
  // If we have entries of the conflicting term, the logs may agree up to the last of them. Otherwise skip all
  // of the follower's entries of that term.
  const lastOfTerm = log.lastOfTerm(conflict.xTerm)
  return lastOfTerm === null ? conflict.xIndex : lastOfTerm + 1
}

/**
 * Commits the entries that are durable on a quorum, which may include us. Only an entry of our own term is
 * committed by counting copies, and it commits all entries before it. An entry of an older term can still be
 * overwritten even if a majority has it (Raft §5.4.2, Figure 8).
 */
export function advanceCommit(raft: RaftNodeState, leader: LeaderState, out: RaftOutbox): void {
  const { durableLast } = raft.writes
  let reached = asLogIndex(
    highestValueReachedByQuorum(raft, (voter) =>
      voter === raft.self ? durableLast : (leader.progress.get(voter)?.match ?? 0),
    ),
  )
  // Mutant: commits-without-holders
  for (const follower of leader.requiredFollowers)
    reached = asLogIndex(Math.min(reached, leader.progress.get(follower)?.match ?? 0))
  if (reached <= raft.commit) return
  // Mutant: commits-older-terms
  if (raft.log.termAt(reached) !== raft.term) return
  commitUpTo(raft, reached, out)
  if (raft.hasEagerFollowers) replicateToAll(raft, leader, out) // the followers' clients wait for the commit
}

export function onRequireFollowers(
  raft: RaftNodeState,
  followers: readonly RaftMemberId[],
  out: RaftOutbox,
): void {
  if (raft.role.type !== 'leader') return
  raft.role.requiredFollowers = followers
  advanceCommit(raft, raft.role, out) // entries may have waited for a follower that is no longer required
}

function beginSnapshot(
  raft: RaftNodeState,
  to: RaftMemberId,
  progress: FollowerProgress,
  out: RaftOutbox,
): void {
  becomeSnapshotting(progress)
  out.readSnapshot(to, { meta: null, offset: 0, bytesMax: raft.limits.snapshotChunkBytesMax })
}
