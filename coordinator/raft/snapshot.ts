/**
 * Log compaction and InstallSnapshot (Raft §7). If a follower needs entries that have been compacted, the
 * leader sends it the snapshot, one chunk at a time. The runtime reads each chunk, so the whole snapshot is
 * never in memory.
 */
import { invariant } from '../../protocol/invariants.ts'
import type { SnapshotMeta } from './entry.ts'
import type { RaftOutbox, SnapshotChunkData } from './events.ts'
import type { LogIndex, RaftMemberId } from './ids.ts'
import { NO_DISK_WRITE } from './ids.ts'
import { membershipAt, newestMembership } from './membership.ts'
import type { SnapshotChunk, SnapshotReply } from './messages.ts'
import type { FollowerProgress, SnapshotTransfer } from './progress.ts'
import { becomeProbing } from './progress.ts'
import { onAppendMatched, recordFollowerContact } from './replication.ts'
import type { IncomingSnapshot, LeaderState, RaftNodeState } from './state.ts'
import { commitUpTo, newestPendingDiskWrite, setMemberships } from './state.ts'

/** The fraction by which the retained entries may exceed their limit before they are trimmed. */
const TRIM_SLACK = 1 / 8

/** Deletes the entries that the new snapshot `meta` covers, except a few for followers that lag a little. */
export function onLogCompacted(raft: RaftNodeState, meta: SnapshotMeta): void {
  const { log, limits } = raft
  if (meta.lastIndex <= log.snapshot.lastIndex) return // a newer snapshot came from the leader meanwhile
  invariant(
    'StateMachineSafety',
    meta.lastIndex <= raft.commit && log.termAt(meta.lastIndex) === meta.lastTerm,
    () => `a snapshot at ${meta.lastIndex} of term ${meta.lastTerm}, committed up to ${raft.commit}`,
  )
  const room = { entriesMax: limits.retainedEntriesMax, bytesMax: limits.retainedBytesMax }
  log.compact(log.lastIndexToCompact(meta.lastIndex, room), meta)
}

/**
 * Deletes more of the entries that the snapshot covers, so that `bytesMax` bytes of them remain. A deletion
 * takes time for each remaining entry, so nothing is deleted until the excess is above `TRIM_SLACK`.
 *
 * A leader deletes nothing here while a follower can still use older entries. Otherwise a follower whose
 * snapshot is still on its way after `bytesMax` bytes of new entries would get one snapshot after another.
 */
export function trimRaftLogToBytes({ log, limits, role }: RaftNodeState, bytesMax: number): void {
  const { base, snapshot } = log
  if (log.bytesBetween(base.lastIndex, snapshot.lastIndex) <= bytesMax * (1 + TRIM_SLACK)) return
  for (const progress of role.type === 'leader' ? role.progress.values() : []) {
    const after = neededAfter(progress)
    if (after < base.lastIndex || after >= snapshot.lastIndex) continue
    if (log.bytesBetween(after, snapshot.lastIndex) > bytesMax) return
  }
  const room = { entriesMax: limits.retainedEntriesMax, bytesMax }
  log.compact(log.lastIndexToCompact(snapshot.lastIndex, room), snapshot)
}

/**
 * Returns the index after which a follower needs entries. Once the follower has accepted the first chunk of a
 * snapshot, that is the snapshot's last index.
 */
function neededAfter({ mode, match }: FollowerProgress): LogIndex {
  if (mode.type !== 'snapshot' || mode.transfer.offset === 0) return match
  return mode.transfer.meta?.lastIndex ?? match
}

/** Runs at the leader on each tick. Resends a chunk if the chunk or its reply seems to be lost. */
export function onSnapshotResendTick(raft: RaftNodeState, leader: LeaderState, out: RaftOutbox): void {
  for (const [to, progress] of leader.progress) {
    if (progress.mode.type !== 'snapshot') continue
    const { transfer } = progress.mode
    transfer.ticks += 1
    // On a slow link the chunk may still be on its way, unless a later heartbeat has been answered.
    const mayBeLost = transfer.reading || progress.round > transfer.round
    if (mayBeLost && transfer.ticks >= raft.limits.snapshotRetryTicks) readChunk(raft, to, transfer, out)
  }
}

function readChunk(raft: RaftNodeState, to: RaftMemberId, transfer: SnapshotTransfer, out: RaftOutbox): void {
  transfer.reading = true
  transfer.ticks = 0
  const { meta, offset } = transfer
  out.readSnapshot(to, { meta, offset, bytesMax: raft.limits.snapshotChunkBytesMax })
}

/**
 * Runs at the leader: sends a chunk that the runtime has read.
 * @throws {RangeError} if the chunk is larger than requested.
 */
export function onSnapshotChunkRead(
  raft: RaftNodeState,
  to: RaftMemberId,
  chunk: SnapshotChunkData,
  out: RaftOutbox,
): void {
  if (raft.role.type !== 'leader') return
  const mode = raft.role.progress.get(to)?.mode
  if (mode?.type !== 'snapshot' || !mode.transfer.reading) return // the chunk is no longer needed
  const { transfer } = mode
  const isRequestedChunk =
    transfer.meta?.lastIndex === chunk.meta.lastIndex && transfer.offset === chunk.offset
  // Ignore a chunk that is neither the requested one nor the start of a newer snapshot.
  if (!isRequestedChunk && chunk.offset !== 0) return
  if (chunk.bytes.length > raft.limits.snapshotChunkBytesMax) {
    throw new RangeError(
      `snapshot chunk of ${chunk.bytes.length} bytes, asked for ${raft.limits.snapshotChunkBytesMax}`,
    )
  }
  // A chunk that is resent keeps its serial, so the reply to the earlier copy still counts. Otherwise a
  // transfer would never advance on a link that needs longer than `snapshotRetryTicks` for one chunk.
  const isResent = isRequestedChunk && transfer.serial !== 0
  if (!isResent) {
    raft.role.snapshotSerial += 1
    transfer.serial = raft.role.snapshotSerial
  }
  const { meta, offset, bytes, done } = chunk
  const { term, memberships } = raft
  const { round } = raft.role
  transfer.meta = meta
  transfer.offset = offset
  transfer.round = round
  transfer.reading = false
  transfer.ticks = 0
  const membership = membershipAt(memberships, meta.lastIndex)
  const message: SnapshotChunk = {
    type: 'snapshot-chunk',
    term,
    round,
    serial: transfer.serial,
    meta,
    membership,
    offset,
    bytes,
    done,
  }
  out.send(to, message, NO_DISK_WRITE)
}

/**
 * Runs at the leader: handles the reply to a chunk. The follower has installed the snapshot, or names the
 * next offset that it needs.
 */
export function onSnapshotReply(
  raft: RaftNodeState,
  leader: LeaderState,
  from: RaftMemberId,
  reply: SnapshotReply,
  out: RaftOutbox,
): void {
  const progress = leader.progress.get(from)
  if (progress === undefined) return
  recordFollowerContact(progress, reply.round)
  if (reply.installed) {
    const endsTransfer =
      progress.mode.type === 'snapshot' && (progress.mode.transfer.meta?.lastIndex ?? 0) <= reply.lastIndex
    // Continue with the entries that follow the installed snapshot. If we have deleted those meanwhile, the
    // follower will be sent a newer snapshot.
    if (endsTransfer) becomeProbing(progress, reply.lastIndex + 1)
    return onAppendMatched(raft, leader, from, reply.lastIndex, out)
  }
  if (progress.mode.type !== 'snapshot') return
  const { transfer } = progress.mode
  // Act only on the reply to the latest chunk. Otherwise each duplicate reply would send the rest of the
  // snapshot once more.
  if (transfer.serial === 0 || reply.serial !== transfer.serial) return
  transfer.serial = 0
  transfer.offset = reply.nextOffset
  readChunk(raft, from, transfer, out)
}

/** Runs at a follower: stores the next chunk. A delayed or duplicate chunk changes nothing. */
export function onSnapshotChunk(
  raft: RaftNodeState,
  from: RaftMemberId,
  chunk: SnapshotChunk,
  out: RaftOutbox,
): void {
  const { meta, round, serial } = chunk
  const installed = takeChunk(raft, chunk, out)
  const nextOffset = snapshotContinuedBy(raft, meta)?.nextOffset ?? 0
  const { term } = raft
  const { lastIndex } = meta
  out.send(
    from,
    { type: 'snapshot-reply', term, round, serial, lastIndex, installed, nextOffset },
    newestPendingDiskWrite(raft),
  )
}

/**
 * Stores a chunk if it is needed. The last chunk installs the snapshot, which replaces our log and our
 * memberships. Returns whether we now hold everything that the snapshot covers.
 */
function takeChunk(raft: RaftNodeState, chunk: SnapshotChunk, out: RaftOutbox): boolean {
  const { meta, offset, bytes, done } = chunk
  if (meta.lastIndex <= raft.commit) return true
  if (raft.log.termAt(meta.lastIndex) === meta.lastTerm) {
    // Our log already has the snapshot's last entry, and so all entries before it. All of them are committed
    // (Raft §7, rule 6).
    raft.incoming = null
    commitUpTo(raft, meta.lastIndex, out)
    return true
  }
  if (offset === 0 && supersedes(raft, meta)) raft.incoming = { term: raft.term, meta, nextOffset: 0 }
  const incoming = snapshotContinuedBy(raft, meta)
  if (incoming === null || incoming.nextOffset !== offset) return false
  incoming.nextOffset += bytes.length
  if (!done) {
    out.installSnapshot({ meta, offset, bytes, done }, NO_DISK_WRITE)
    return false
  }
  raft.incoming = null
  raft.log.reset(meta)
  setMemberships(raft, [chunk.membership ?? newestMembership(raft.memberships)])
  raft.staleLogFrom = null // installing the snapshot also deletes the stale log
  raft.commit = meta.lastIndex
  out.installSnapshot({ meta, offset, bytes, done }, raft.writes.replaced(meta.lastIndex))
  return true
}

/**
 * Returns the snapshot that we are receiving, if a chunk of `meta` belongs to it. Otherwise returns null. A
 * transfer never continues in a later term: the new leader's snapshot at the same index holds the same state,
 * but its bytes may differ.
 */
function snapshotContinuedBy(raft: RaftNodeState, meta: SnapshotMeta): IncomingSnapshot | null {
  const { incoming, term } = raft
  return incoming !== null && incoming.term === term && incoming.meta.lastIndex === meta.lastIndex
    ? incoming
    : null
}

/**
 * Whether the snapshot `meta` replaces the one that we are receiving. Within one term, only a newer snapshot
 * does. A chunk of an older snapshot is just a delayed message.
 */
function supersedes({ incoming, term }: RaftNodeState, meta: SnapshotMeta): boolean {
  return incoming === null || incoming.term < term || incoming.meta.lastIndex < meta.lastIndex
}
