import type { LogEntry, SnapshotMeta } from './entry.ts'
import type { DiskWriteId, LogIndex, ProposalId, RaftMemberId, ReadIndexRequestId, Term } from './ids.ts'
import type { RaftMember } from './membership.ts'
import type { RaftMessage } from './messages.ts'

/**
 * Source of random numbers. A real process seeds it from the operating system. The simulator gives each
 * member a separate one.
 */
export interface Rng {
  /** A number in [0, 1). */
  next(): number
}

/** The state, besides the log, that must survive a restart (Raft, Figure 2). */
export interface HardState {
  readonly term: Term
  readonly votedFor: RaftMemberId | null
}

/** A command for the log. The answer, `proposed` or `rejectProposal`, repeats its `id`. */
export interface RaftProposal {
  readonly id: ProposalId
  readonly command: Uint8Array
}

/** An input of one member's Raft core. */
export type RaftEvent =
  /** One tick of time has passed: 10 to 100 ms, as the runtime decides. */
  | { readonly type: 'tick' }
  | { readonly type: 'message'; readonly from: RaftMemberId; readonly message: RaftMessage }
  /**
   * New commands for the log. Each command is answered by `proposed` or `rejectProposal` in the same step.
   */
  | { readonly type: 'propose'; readonly commands: readonly RaftProposal[] }
  /**
   * All writes up to this id, from `persist` or `installSnapshot`, are on disk and would survive a power cut.
   */
  | { readonly type: 'durable'; readonly write: DiskWriteId }
  /**
   * Requests a linearizable read. It is answered once, by `readReady` or `readRefused`, perhaps in a later
   * step.
   */
  | { readonly type: 'read-index'; readonly id: ReadIndexRequestId }
  /**
   * The state machine has a durable snapshot, so the entries up to `meta.lastIndex` may be deleted. A stale
   * snapshot is ignored. The runtime must not delete those entries from disk until every earlier truncation
   * is durable. Otherwise a restart could find truncated entries after the snapshot.
   */
  | { readonly type: 'compacted'; readonly meta: SnapshotMeta }
  /**
   * Delivers the chunk that `readSnapshot` asked for. If that snapshot no longer exists, the runtime delivers
   * the first chunk (offset 0) of a newer one. It may also not answer at all: the leader asks again after
   * `snapshotRetryTicks`.
   */
  | ({ readonly type: 'snapshot-chunk-read'; readonly to: RaftMemberId } & SnapshotChunkData)
  /**
   * Hands leadership to another member. Only a leader acts on this. It aborts the transfer if it still
   * leads after `electionTicksMax` ticks.
   */
  | { readonly type: 'transfer-leadership'; readonly to: RaftMemberId }
  /**
   * Names the followers that must also have an entry before the leader commits it. The list replaces the
   * previous one, and holds until the leader steps down. Only the workbench's quorum leases use this event.
   */
  | { readonly type: 'require-followers'; readonly followers: readonly RaftMemberId[] }
  /**
   * A connection to `member` was refused, so its process has ended. If it was the leader, the election
   * begins without waiting for the election timeout. A false report is safe, unless the leader serves reads
   * under a lease that relies on the election timeout.
   */
  | { readonly type: 'member-gone'; readonly member: RaftMemberId }
  /**
   * Proposes a new list of members, which may add or remove at most one voter. The answer is `proposed` or
   * `rejectProposal`.
   */
  | { readonly type: 'change-membership'; readonly id: ProposalId; readonly members: readonly RaftMember[] }

/** Asks for at most `bytesMax` bytes of a snapshot, beginning at `offset`. */
export interface SnapshotChunkRequest {
  /** The snapshot to read, or null for the newest one. */
  readonly meta: SnapshotMeta | null
  readonly offset: number
  readonly bytesMax: number
}

/** A chunk of a snapshot, which the leader has read from its disk, or a follower has to store. */
export interface SnapshotChunkData {
  readonly meta: SnapshotMeta
  readonly offset: number
  readonly bytes: Uint8Array
  /** Whether this is the last chunk of the snapshot. */
  readonly done: boolean
}

/**
 * One write to the local disk. Its parts are stored in this order: the term and vote, the truncation, the new
 * entries.
 */
export interface RaftDiskWrite {
  readonly write: DiskWriteId
  readonly hardState?: HardState
  /** The entry at this index and all later ones are dropped, before `entries` are appended. */
  readonly truncateFrom?: LogIndex
  readonly entries?: readonly LogEntry[]
}

export type RaftRoleName = 'follower' | 'pre-candidate' | 'candidate' | 'leader'

export type ProposalRejectReason =
  | 'not-leader'
  /** The leader is handing its leadership to another member. */
  | 'transferring'
  /** The leader's uncommitted entries have reached `uncommittedEntriesMax` or `uncommittedBytesMax`. */
  | 'overloaded'
  /** The command is larger than `commandBytesMax`. */
  | 'too-large'
  /** The previous membership change, or this leader's first entry, is not committed yet. */
  | 'change-pending'
  /** The change would add or remove more than one voter, would leave no voter, or names a member twice. */
  | 'not-one-change'

/**
 * The effects that the runtime must carry out, in order. Data only: the core holds no socket, file or timer.
 */
export interface RaftOutbox {
  /**
   * Carry out this disk write. Once it is durable, send Raft a `durable` event with its write id, or with a
   * later one. Write ids are consecutive from 1.
   */
  persist(diskWrite: RaftDiskWrite): void
  /**
   * Send a message, but only after the disk write `afterWrite` and all earlier writes are durable. If
   * `afterWrite` is `NO_DISK_WRITE`, send it immediately.
   */
  send(to: RaftMemberId, message: RaftMessage, afterWrite: DiskWriteId): void
  /**
   * Apply newly committed entries, no-ops included. Indexes are consecutive, and begin after the snapshot's
   * `lastIndex`. Each entry is delivered once, and again only after a restart. The entries are durable on a
   * majority, but perhaps not yet on this member.
   */
  commit(entries: readonly LogEntry[]): void
  /**
   * The leader has appended the command at this index. The command is applied if and only if an entry with
   * this index *and term* is committed. If an entry of another term is committed at this index, the command
   * is lost.
   */
  proposed(id: ProposalId, at: { readonly index: LogIndex; readonly term: Term }): void
  /** The proposal was not appended. `leader` is the member to ask instead, if known. */
  rejectProposal(id: ProposalId, leader: RaftMemberId | null, reason: ProposalRejectReason): void
  /**
   * The linearizable read `id` may now be served. It must see all entries up to `index`, and those have been
   * passed to `commit`.
   */
  readReady(id: ReadIndexRequestId, index: LogIndex): void
  /**
   * The read `id` is refused: no leader confirmed it in time, our log did not catch up in time, or too many
   * reads are waiting. A read has no effect, so it is safe to retry.
   */
  readRefused(id: ReadIndexRequestId): void
  /** Read a chunk of a snapshot for the follower `to`, and deliver it in a `snapshot-chunk-read` event. */
  readSnapshot(to: RaftMemberId, request: SnapshotChunkRequest): void
  /**
   * Store a chunk of the leader's snapshot. Offset 0 begins a new snapshot: discard the chunks stored so far.
   * If `done` is set, load the snapshot into the state machine, and then delete the whole stored log. `write`
   * is durable when both steps are finished. The snapshot must be durable before the log is deleted. A crash
   * between the two steps is harmless.
   */
  installSnapshot(chunk: SnapshotChunkData, write: DiskWriteId): void
  /** The role, the term or the leader has changed. This is the last effect of its step. */
  roleChanged(role: RaftRoleName, term: Term, leader: RaftMemberId | null): void
}
