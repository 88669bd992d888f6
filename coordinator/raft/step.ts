/**
 * One member of a Raft ensemble (Ongaro & Ousterhout 2014) as a pure core: events in, effects out. It
 * decides who leads, what is committed and when a read is safe. It does not know what commands mean, how long
 * a tick is, or how bytes reach disks and peers. "Thesis" in comments means Ongaro's dissertation (2014).
 */
import { invariant, unreachable } from '../../protocol/invariants.ts'
import { onAppendEntries } from './acceptance.ts'
import {
  becomeFollower,
  hasLiveLeader,
  onElectionTick,
  onMemberGone,
  onOwnVoteDurable,
  onPreVoteReply,
  onPreVoteRequest,
  onTimeoutNow,
  onVoteReply,
  onVoteRequest,
  stepDownIfQuorumLost,
} from './election.ts'
import type { RaftEvent, RaftOutbox } from './events.ts'
import { type DiskWriteId, NO_LOG_INDEX, type RaftMemberId } from './ids.ts'
import { advanceMembershipChange, onChangeMembership } from './membership-change.ts'
import type { AppendEntries, AppendReply, RaftMessage, SnapshotChunk, SnapshotReply } from './messages.ts'
import {
  advanceForwardedReads,
  onForwardedReadsTick,
  onLocalReadIndexRequest,
  onReadIndexReply,
  onReadIndexRequest,
  serveQuorumConfirmedReads,
} from './read-index.ts'
import {
  advanceCommit,
  onAppendReply,
  onHeartbeatTick,
  onPropose,
  onRequireFollowers,
} from './replication.ts'
import { isIgnoringLeader, onCommitWaitTick, onDiskWaitTick } from './slow-disk.ts'
import {
  onLogCompacted,
  onSnapshotChunk,
  onSnapshotChunkRead,
  onSnapshotReply,
  onSnapshotResendTick,
} from './snapshot.ts'
import { newestPendingDiskWrite, type RaftNodeState } from './state.ts'
import { continueLeadershipTransfer, onLeadershipTransferTick, onTransferLeadership } from './transfer.ts'

/** A message whose term can raise ours. A pre-vote request never does. */
type TermCheckedMessage = Exclude<RaftMessage, { readonly type: 'pre-vote-request' }>

/**
 * Applies one event. The same state and event always give the same effects. Mutates only `raft` and `out`.
 */
export function step(raft: RaftNodeState, event: RaftEvent, out: RaftOutbox): void {
  const { term: oldTerm, leader: oldLeader } = raft
  const oldRoleType = raft.role.type
  dispatch(raft, event, out)
  if (raft.role.type === 'leader') advanceMembershipChange(raft, raft.role, out)
  advanceForwardedReads(raft, out)
  if (raft.role.type === 'leader') serveQuorumConfirmedReads(raft, raft.role, out)
  if (raft.role.type !== oldRoleType || raft.term !== oldTerm || raft.leader !== oldLeader) {
    out.roleChanged(raft.role.type, raft.term, raft.leader)
  }
}

function dispatch(raft: RaftNodeState, event: RaftEvent, out: RaftOutbox): void {
  switch (event.type) {
    case 'tick':
      return onTick(raft, out)
    case 'message':
      return onMessage(raft, event.from, event.message, out)
    case 'propose':
      return onPropose(raft, event.commands, out)
    case 'durable':
      return onDurable(raft, event.write, out)
    case 'read-index':
      return onLocalReadIndexRequest(raft, event.id, out)
    case 'compacted':
      return onLogCompacted(raft, event.meta)
    case 'snapshot-chunk-read':
      return onSnapshotChunkRead(raft, event.to, event, out)
    case 'transfer-leadership':
      return onTransferLeadership(raft, event.to, out)
    case 'require-followers':
      return onRequireFollowers(raft, event.followers, out)
    case 'member-gone':
      return onMemberGone(raft, event.member, out)
    case 'change-membership':
      return onChangeMembership(raft, event, out)
    default:
      return unreachable(event)
  }
}

function onTick(raft: RaftNodeState, out: RaftOutbox): void {
  onForwardedReadsTick(raft, out)
  onDiskWaitTick(raft, out)
  onCommitWaitTick(raft)
  if (raft.role.type !== 'leader') return onElectionTick(raft, out)
  const leaderRole = raft.role
  stepDownIfQuorumLost(raft, leaderRole, out)
  if (raft.role !== leaderRole) return // we have stepped down
  onLeadershipTransferTick(raft, leaderRole)
  onSnapshotResendTick(raft, leaderRole, out)
  onHeartbeatTick(raft, leaderRole, out)
}

function onDurable(raft: RaftNodeState, write: DiskWriteId, out: RaftOutbox): void {
  raft.writes.onDurable(write)
  onOwnVoteDurable(raft, out)
  if (raft.role.type === 'leader') advanceCommit(raft, raft.role, out)
}

function onMessage(raft: RaftNodeState, from: RaftMemberId, message: RaftMessage, out: RaftOutbox): void {
  // A pre-vote is only a trial election, so its request does not change our term (thesis §9.6).
  if (message.type === 'pre-vote-request') return onPreVoteRequest(raft, from, message, out)
  if (message.term < raft.term) return onStaleMessage(raft, from, message, out)
  if (message.term > raft.term) {
    // Ignore a vote request while our leader is alive. The candidate must be a member that cannot reach the
    // leader, and its higher term would needlessly depose that leader (thesis §4.2.3). The exception is an
    // election that the leader itself has asked for, to transfer its leadership.
    if (message.type === 'vote-request' && !message.transfer && hasLiveLeader(raft)) return
    becomeFollower(raft, message.term, null, out)
  }
  onCurrentMessage(raft, from, message, out)
}

/** Handles a message of our own term. */
function onCurrentMessage(
  raft: RaftNodeState,
  from: RaftMemberId,
  message: TermCheckedMessage,
  out: RaftOutbox,
): void {
  switch (message.type) {
    case 'pre-vote-reply':
      return onPreVoteReply(raft, from, message, out)
    case 'vote-request':
      return onVoteRequest(raft, from, message, out)
    case 'vote-reply':
      return onVoteReply(raft, from, message, out)
    case 'append-entries':
      if (isIgnoringLeader(raft)) return
      followLeader(raft, from, out)
      return onAppendEntries(raft, from, message, out)
    case 'snapshot-chunk':
      if (isIgnoringLeader(raft)) return
      followLeader(raft, from, out)
      return onSnapshotChunk(raft, from, message, out)
    case 'append-reply':
    case 'snapshot-reply':
      return onFollowerReply(raft, from, message, out)
    case 'read-index-request':
      return onReadIndexRequest(raft, from, message, out)
    case 'read-index-reply':
      return onReadIndexReply(raft, from, message, out)
    case 'timeout-now':
      return onTimeoutNow(raft, from, out)
    default:
      return unreachable(message)
  }
}

/** Accepts `from` as the leader. Only the elected leader sends entries or snapshots in our term. */
function followLeader(raft: RaftNodeState, from: RaftMemberId, out: RaftOutbox): void {
  const isOnlyLeader = raft.role.type !== 'leader' && (raft.leader === null || raft.leader === from)
  invariant(
    'ElectionSafety',
    isOnlyLeader,
    () => `${from} and ${raft.leader ?? raft.self} both lead term ${raft.term}`,
  )
  if (raft.role.type !== 'follower') becomeFollower(raft, raft.term, from, out)
  raft.leader = from
  raft.electionElapsed = 0
}

function onFollowerReply(
  raft: RaftNodeState,
  from: RaftMemberId,
  reply: AppendReply | SnapshotReply,
  out: RaftOutbox,
): void {
  if (raft.role.type !== 'leader') return // the reply came after we stepped down
  if (reply.type === 'append-reply') onAppendReply(raft, raft.role, from, reply, out)
  else onSnapshotReply(raft, raft.role, from, reply, out)
  continueLeadershipTransfer(raft, raft.role, from, out)
}

/**
 * Handles a message of an older term. A stale candidate or leader gets a reply with our term (Raft §5.1). A
 * pre-vote reply and a request for a read index are valid in any term. All other messages are dropped.
 */
function onStaleMessage(
  raft: RaftNodeState,
  from: RaftMemberId,
  message: TermCheckedMessage,
  out: RaftOutbox,
): void {
  switch (message.type) {
    case 'pre-vote-reply':
      // A pre-vote does not update the voter's term. So a new member learns our term only later, from the
      // real vote request, and its reply must count although its term is older.
      return onPreVoteReply(raft, from, message, out)
    case 'vote-request':
      return out.send(
        from,
        { type: 'vote-reply', term: raft.term, granted: false },
        newestPendingDiskWrite(raft),
      )
    case 'append-entries':
    case 'snapshot-chunk':
      return deposeStaleLeader(raft, from, message, out)
    case 'read-index-request':
      return onReadIndexRequest(raft, from, message, out)
    case 'vote-reply':
    case 'append-reply':
    case 'snapshot-reply':
    case 'read-index-reply':
    case 'timeout-now':
      return // these belong to an election or a leadership that has ended
    default:
      return unreachable(message)
  }
}

/**
 * Sends our term to a stale leader, so that it steps down. All other fields of the reply are placeholders.
 * They must not repeat the request's `round`, `serial` or log index. Otherwise:
 * 1. The stale leader steps down, and wins an election in our term.
 * 2. A duplicate of this reply arrives there, and now has the current term.
 * 3. The leader mistakes it for the reply to a new request.
 */
function deposeStaleLeader(
  raft: RaftNodeState,
  from: RaftMemberId,
  message: AppendEntries | SnapshotChunk,
  out: RaftOutbox,
): void {
  const { term } = raft
  const afterWrite = newestPendingDiskWrite(raft)
  if (message.type === 'append-entries') {
    const outcome = { type: 'matched', index: NO_LOG_INDEX } as const
    return out.send(from, { type: 'append-reply', term, round: 0, outcome }, afterWrite)
  }
  const placeholders = { round: 0, serial: 0, lastIndex: NO_LOG_INDEX, installed: false, nextOffset: 0 }
  out.send(from, { type: 'snapshot-reply', term, ...placeholders }, afterWrite)
}
