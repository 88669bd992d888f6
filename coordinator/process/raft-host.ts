/** Runs the Raft core: feeds it events, and carries out its effects in the required order. */

import { asError } from '../../runtime/as-error.ts'
import type { LogEntry, SnapshotMeta } from '../raft/entry.ts'
import type {
  HardState,
  ProposalRejectReason,
  RaftDiskWrite,
  RaftEvent,
  RaftOutbox,
  RaftProposal,
  RaftRoleName,
  Rng,
  SnapshotChunkData,
  SnapshotChunkRequest,
} from '../raft/events.ts'
import type {
  DiskWriteId,
  LogIndex,
  ProposalId,
  RaftMemberId,
  ReadIndexRequestId,
  Term,
} from '../raft/ids.ts'
import { asProposalId } from '../raft/ids.ts'
import { DEFAULT_RAFT_LIMITS, type RaftLimits } from '../raft/limits.ts'
import type { Membership, RaftMember } from '../raft/membership.ts'
import type { RaftMessage } from '../raft/messages.ts'
import { createRaftNodeState, type RaftNodeState } from '../raft/state.ts'
import { step } from '../raft/step.ts'
import type { RaftStorage } from './raft-storage.ts'
import { WaitingMessages } from './waiting-messages.ts'

/** A whole snapshot. Its `payload` is the encoded content of the state machine. */
export interface StoredSnapshot {
  readonly meta: SnapshotMeta
  readonly payload: Uint8Array
}

/** The snapshots on disk. An error from these methods means that the disk cannot be trusted. */
export interface SnapshotStore {
  /** Last index and term of the newest snapshot. Both are 0 if there is no snapshot. */
  readonly newest: SnapshotMeta
  /**
   * Reads a chunk of a snapshot. If the requested snapshot no longer exists, reads the first chunk of the
   * newest one. Returns null if there is no snapshot to read.
   */
  read(request: SnapshotChunkRequest): SnapshotChunkData | null
  /** Whether a chunk for this follower is worth reading now. If not, Raft asks again later. Default: true. */
  isWantedBy?(follower: RaftMemberId): boolean
  /** Stores a chunk of the leader's snapshot until `finishStaged`. Offset 0 begins a new snapshot. */
  stage(chunk: SnapshotChunkData): void
  /** Turns the staged chunks into a durable snapshot, and returns its payload. */
  finishStaged(meta: SnapshotMeta): Uint8Array
}

/**
 * Callbacks from `RaftHost` to its owner. Most run inside a step of Raft, so they must not start another
 * step. They may call `askRead`, which only queues the read, and `stop`.
 */
export interface RaftHostCallbacks {
  /** Queues a message to another coordinator. It is sent at the end of this event loop iteration. */
  send(to: RaftMemberId, message: RaftMessage): void
  /** Applies newly committed entries to the state machine. */
  commit(entries: readonly LogEntry[]): void
  /** Replaces the state machine's content with a snapshot from the leader. */
  restore(snapshot: StoredSnapshot): void
  /** Reports that this member, as the leader, has appended the proposal to its log. */
  proposed(id: ProposalId, at: { readonly index: LogIndex; readonly term: Term }): void
  /** Reports that the proposal was not appended. */
  rejected(id: ProposalId, reason: ProposalRejectReason): void
  /**
   * Reports that a linearizable read may now be served. Every entry that was committed when the read was
   * requested has been passed to `commit`.
   */
  readReady(id: ReadIndexRequestId): void
  /** Reports that Raft has refused the read (see `RaftOutbox`). It may be retried at the next tick. */
  readRefused(id: ReadIndexRequestId): void
  /** Reports that the role, the term or the leader has changed. */
  roleChanged(role: RaftRoleName, term: Term, leader: RaftMemberId | null): void
  /**
   * Asks the owner to call `endIteration` at the end of this event loop iteration, because work is pending.
   */
  scheduleIterationEnd(): void
  /** Reports a disk error. `RaftHost` has stopped, and handles no further events. */
  failed(error: Error): void
}

interface RaftHostOptions {
  readonly self: RaftMemberId
  /** The voters of a new ensemble, or empty if this member joins an existing one. */
  readonly voters: readonly RaftMemberId[]
  /** The id of our data directory. Without it, a new ensemble admits no directories (raft/directories.ts). */
  readonly directory?: string
  /** The `voters` with their addresses. */
  readonly founders?: readonly RaftMember[]
  /** The membership that was stored with the snapshot, or null if there is none. */
  readonly membership: Membership | null
  /** Overrides some of `DEFAULT_RAFT_LIMITS`. */
  readonly limits: Partial<RaftLimits>
  /** Whether the leader sends each new commit index at once. Default: true. */
  readonly hasEagerFollowers?: boolean
  /** Whether a follower asks for a read index without waiting for its disk. Default: false. */
  readonly readsSkipDisk?: boolean
  readonly hardState: HardState
  readonly entries: readonly LogEntry[]
  readonly storage: RaftStorage
  readonly snapshots: SnapshotStore
  readonly rng: Rng
  readonly callbacks: RaftHostCallbacks
}

/** The proposal id for membership changes. No client's proposal has this id. */
const MEMBERSHIP_PROPOSAL_ID = asProposalId(-1)

export class RaftHost implements RaftOutbox {
  readonly raft: RaftNodeState
  readonly #storage: RaftStorage
  readonly #snapshots: SnapshotStore
  readonly #callbacks: RaftHostCallbacks
  readonly #waitingMessages: WaitingMessages
  /** Snapshot chunks that followers need. They are read from disk at the end of this event loop iteration. */
  #chunkRequests: { readonly to: RaftMemberId; readonly request: SnapshotChunkRequest }[] = []
  /**
   * Requests for linearizable reads. They are passed to Raft together, at the end of this event loop
   * iteration.
   */
  #readRequests: ReadIndexRequestId[] = []
  #isStopped = false

  constructor(options: RaftHostOptions) {
    this.#storage = options.storage
    this.#snapshots = options.snapshots
    this.#callbacks = options.callbacks
    this.#waitingMessages = new WaitingMessages((to, message) => this.#callbacks.send(to, message))
    this.raft = createRaftNodeState({
      self: options.self,
      voters: options.voters,
      directory: options.directory,
      founders: options.founders,
      membership: options.membership,
      hardState: options.hardState,
      entries: options.entries,
      snapshot: options.snapshots.newest,
      rng: options.rng,
      limits: { ...DEFAULT_RAFT_LIMITS, ...options.limits },
      hasEagerFollowers: options.hasEagerFollowers,
      readsSkipDisk: options.readsSkipDisk,
    })
  }

  stop(): void {
    this.#isStopped = true
  }

  get isStopped(): boolean {
    return this.#isStopped
  }

  step(event: RaftEvent): void {
    if (!this.#isStopped) step(this.raft, event, this)
  }

  propose(commands: readonly RaftProposal[]): void {
    if (commands.length > 0) this.step({ type: 'propose', commands })
  }

  /** Proposes a new membership. Check `raft.memberships` to see whether it was accepted. */
  changeMembership(members: readonly RaftMember[]): void {
    this.step({ type: 'change-membership', id: MEMBERSHIP_PROPOSAL_ID, members })
  }

  /**
   * Requests a linearizable read, which `readReady` or `readRefused` answers. The reads of one event loop
   * iteration are batched.
   */
  askRead(id: ReadIndexRequestId): void {
    this.#readRequests.push(id)
    this.#callbacks.scheduleIterationEnd()
  }

  onDurable(write: DiskWriteId): void {
    if (this.#isStopped) return
    this.#waitingMessages.onDurable(write)
    this.step({ type: 'durable', write })
    this.#callbacks.scheduleIterationEnd()
  }

  /**
   * Runs the work that was deferred to the end of the event loop iteration: linearizable reads, and reading
   * snapshot chunks for followers.
   */
  endIteration(): void {
    for (const id of this.#readRequests.splice(0)) this.step({ type: 'read-index', id })
    for (const { to, request } of this.#chunkRequests.splice(0)) {
      if (this.#snapshots.isWantedBy?.(to) === false) continue
      const chunk = this.#stopOnDiskError(() => this.#snapshots.read(request))
      if (chunk !== null) this.step({ type: 'snapshot-chunk-read', to, ...chunk })
    }
  }

  /** Compacts the log, after this member's own snapshot has become durable. */
  onSnapshotTaken(meta: SnapshotMeta): void {
    if (this.#isStopped) return
    this.#storage.persistLogCompacted(meta)
    this.step({ type: 'compacted', meta })
  }

  // The effects of Raft (`RaftOutbox`), and their helpers. Only the core calls these methods.

  persist(diskWrite: RaftDiskWrite): void {
    this.#storage.persist(diskWrite)
  }

  send(to: RaftMemberId, message: RaftMessage, afterWrite: DiskWriteId): void {
    this.#waitingMessages.send(to, message, afterWrite)
  }

  commit(entries: readonly LogEntry[]): void {
    this.#callbacks.commit(entries)
  }

  proposed(id: ProposalId, at: { readonly index: LogIndex; readonly term: Term }): void {
    this.#callbacks.proposed(id, at)
  }

  rejectProposal(id: ProposalId, _leader: RaftMemberId | null, reason: ProposalRejectReason): void {
    this.#callbacks.rejected(id, reason)
  }

  readReady(id: ReadIndexRequestId): void {
    this.#callbacks.readReady(id)
  }

  readRefused(id: ReadIndexRequestId): void {
    this.#callbacks.readRefused(id)
  }

  readSnapshot(to: RaftMemberId, request: SnapshotChunkRequest): void {
    this.#chunkRequests.push({ to, request })
    this.#callbacks.scheduleIterationEnd()
  }

  /**
   * Stores a chunk of the leader's snapshot. After the last chunk, restores the state machine from it. The
   * snapshot is on disk before the log that it replaces is deleted, so a crash in between is harmless.
   */
  installSnapshot(chunk: SnapshotChunkData, write: DiskWriteId): void {
    const payload = this.#stage(chunk)
    if (payload === null) return
    this.#callbacks.restore({ meta: chunk.meta, payload })
    this.#storage.persistSnapshotInstalled(write, chunk.meta)
  }

  /** Stores a chunk. Returns the snapshot's payload if this chunk was the last one, and otherwise null. */
  #stage(chunk: SnapshotChunkData): Uint8Array | null {
    return this.#stopOnDiskError(() => {
      this.#snapshots.stage(chunk)
      return chunk.done ? this.#snapshots.finishStaged(chunk.meta) : null
    })
  }

  /**
   * Runs a disk operation. If it fails, stops Raft and returns null. Raft's state in memory may then assume
   * data that was not stored. That is safe: no further write is reported as durable, so the data is never
   * acknowledged.
   */
  #stopOnDiskError<Result>(operation: () => Result | null): Result | null {
    if (this.#isStopped) return null
    try {
      return operation()
    } catch (error) {
      this.#isStopped = true
      this.#callbacks.failed(asError(error))
      return null
    }
  }

  roleChanged(role: RaftRoleName, term: Term, leader: RaftMemberId | null): void {
    this.#callbacks.roleChanged(role, term, leader)
  }
}
