/**
 * One member of a Raft ensemble (Ongaro & Ousterhout 2014) as a pure core: events in, effects out. Decides
 * who leads, what is committed and when a read is safe. Does not know what commands mean, how long a tick is,
 * or how bytes reach disks and peers.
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
import type { DiskWriteId, RaftMemberId } from './ids.ts'
import { NO_LOG_INDEX } from './ids.ts'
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
import type { RaftNodeState } from './state.ts'
import { newestPendingDiskWrite } from './state.ts'
import { continueLeadershipTransfer, onLeadershipTransferTick, onTransferLeadership } from './transfer.ts'

/**
 * Applies one event. The same state and event always give the same effects. Mutates only `raft` and `out`.
 */
export function step(raft: RaftNodeState, event: RaftEvent, out: RaftOutbox): void {
  const { term, leader } = raft
  const role = raft.role.type
  dispatch(raft, event, out)
  if (raft.role.type === 'leader') advanceMembershipChange(raft, raft.role, out)
  advanceForwardedReads(raft, out)
  if (raft.role.type === 'leader') serveQuorumConfirmedReads(raft, raft.role, out)
  if (raft.role.type !== role || raft.term !== term || raft.leader !== leader) {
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
  const leader = raft.role
  stepDownIfQuorumLost(raft, leader, out)
  if (raft.role !== leader) return // the leader has stepped down
  onLeadershipTransferTick(raft, leader)
  onSnapshotResendTick(raft, leader, out)
  onHeartbeatTick(raft, leader, out)
}

function onDurable(raft: RaftNodeState, write: DiskWriteId, out: RaftOutbox): void {
  raft.writes.onDurable(write)
  onOwnVoteDurable(raft, out)
  if (raft.role.type === 'leader') advanceCommit(raft, raft.role, out)
}

function onMessage(raft: RaftNodeState, from: RaftMemberId, message: RaftMessage, out: RaftOutbox): void {
  // A pre-vote is a trial election for a term that may never begin. So it does not change our term (thesis
  // §9.6).
  if (message.type === 'pre-vote-request') return onPreVoteRequest(raft, from, message, out)
  // Accept a pre-vote reply even if the voter's term is older than ours. A pre-vote does not update the
  // voter's term, so a new member learns our term only later, from the real vote request.
  if (message.type === 'pre-vote-reply' && message.term < raft.term)
    return onPreVoteReply(raft, from, message, out)
  if (message.term < raft.term) return onStaleMessage(raft, from, message, out)
  if (message.term > raft.term) {
    // Ignore a vote request while our leader is alive. The candidate must be a member that cannot reach the
    // leader, and its higher term would needlessly depose that leader (thesis §4.2.3).
    if (message.type === 'vote-request' && !message.transfer && hasLiveLeader(raft)) return
    becomeFollower(raft, message.term, null, out)
  }
  onCurrentMessage(raft, from, message, out)
}

/** Handles a message of our own term. */
function onCurrentMessage(
  raft: RaftNodeState,
  from: RaftMemberId,
  message: RaftMessage,
  out: RaftOutbox,
): void {
  switch (message.type) {
    case 'pre-vote-request':
      return onPreVoteRequest(raft, from, message, out)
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
 * Handles a message of an older term, which changes no state here. A stale candidate or leader gets a reply
 * with our term (Raft §5.1).
 */
function onStaleMessage(
  raft: RaftNodeState,
  from: RaftMemberId,
  message: RaftMessage,
  out: RaftOutbox,
): void {
  switch (message.type) {
    case 'vote-request':
      return out.send(
        from,
        { type: 'vote-reply', term: raft.term, granted: false },
        newestPendingDiskWrite(raft),
      )
    case 'append-entries':
    case 'snapshot-chunk':
      return deposeStaleLeader(raft, from, message, out)
    case 'read-index-request': // a read can be served whatever term its request has
      return onReadIndexRequest(raft, from, message, out)
    default:
      return // replies from an earlier term, or messages of a finished election
  }
}

/**
 * Sends our term to a stale leader, so that it steps down. The reply must not echo the request's heartbeat
 * round, chunk serial or index. Otherwise:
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
  const after = newestPendingDiskWrite(raft)
  if (message.type === 'append-entries') {
    const outcome = { type: 'matched', index: NO_LOG_INDEX } as const
    return out.send(from, { type: 'append-reply', term, round: 0, outcome }, after)
  }
  const emptyFields = { round: 0, serial: 0, lastIndex: NO_LOG_INDEX, installed: false, nextOffset: 0 }
  out.send(from, { type: 'snapshot-reply', term, ...emptyFields }, after)
}
