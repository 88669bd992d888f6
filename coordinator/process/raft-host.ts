/**
 * The Raft core at work: the host feeds it events, and does what its outbox says, in the order in which it
 * must be done.
 */

import { asError } from '../../runtime/as-error.ts'
import type { LogEntry, SnapshotMeta } from '../raft/entry.ts'
import type {
  HardState,
  Proposal,
  RaftEvent,
  RaftOutbox,
  RejectReason,
  Rng,
  RoleName,
  SnapshotPart,
} from '../raft/events.ts'
import type { LogIndex, MemberId, ProposalId, ReadId, Term, WriteId } from '../raft/ids.ts'
import { asProposalId } from '../raft/ids.ts'
import { DEFAULT_RAFT_LIMITS, type RaftLimits } from '../raft/limits.ts'
import type { MemberRow, Membership } from '../raft/membership.ts'
import type { RaftMessage } from '../raft/messages.ts'
import { createRaft, type Raft } from '../raft/state.ts'
import { step } from '../raft/step.ts'
import type { RaftStorage } from './raft-storage.ts'
import { WaitingMessages } from './waiting-messages.ts'

/** Snapshots on the disk. An error from here means that the disk cannot be trusted. */
export interface SnapshotStore {
  /** The newest snapshot; zeros if there is none. */
  readonly newest: SnapshotMeta
  /** Bytes of the snapshot of `meta` if that still exists, else of the newest one from its start. */
  read(wanted: {
    readonly meta: SnapshotMeta | null
    readonly offset: number
    readonly bytesMax: number
  }): SnapshotPart | null
  /** Keeps a part of a leader's snapshot; offset 0 begins a new one. */
  stage(part: SnapshotPart): void
  /** All parts are there. They are durable when this returns. @returns the state machine's bytes. */
  finishStaged(meta: SnapshotMeta): Uint8Array
}

/** The user of the host. It may call nothing of the host from inside these methods. */
export interface RaftUser {
  /** The user sends the message at the end of an iteration. */
  send(to: MemberId, message: RaftMessage): void
  commit(entries: readonly LogEntry[]): void
  /** A leader's snapshot replaces the state. */
  restore(snapshot: { readonly meta: SnapshotMeta; readonly payload: Uint8Array }): void
  /** The leader, which is this member, has given the proposal an index in its log. */
  proposed(id: ProposalId, at: { readonly index: LogIndex; readonly term: Term }): void
  rejected(id: ProposalId, reason: RejectReason): void
  /** Everything that was committed when this read was asked for has been given to `commit`. */
  readReady(id: ReadId): void
  /** No leader has confirmed the read. It may be asked for again at the next tick. */
  readRefused(id: ReadId): void
  roleChanged(role: RoleName, term: Term, leader: MemberId | null): void
  /** The host has work for the end of the iteration. */
  touched(): void
  /** The disk cannot be trusted. The host does nothing more. */
  failed(error: Error): void
}

interface RaftHostOptions {
  readonly self: MemberId
  readonly voters: readonly MemberId[]
  /** The configuration that the snapshot brings. */
  readonly membership: Membership | null
  readonly limits: Partial<RaftLimits>
  readonly hardState: HardState
  readonly entries: readonly LogEntry[]
  readonly storage: RaftStorage
  readonly snapshots: SnapshotStore
  readonly rng: Rng
  readonly user: RaftUser
}

/** No proposal of a client has this id. */
const NOBODYS_PROPOSAL = asProposalId(-1)

export class RaftHost implements RaftOutbox {
  readonly raft: Raft
  readonly #storage: RaftStorage
  readonly #snapshots: SnapshotStore
  readonly #user: RaftUser
  readonly #messages: WaitingMessages
  /** Chunks that followers need. They are read when the iteration ends. */
  #snapshotReads: {
    readonly to: MemberId
    readonly part: { readonly meta: SnapshotMeta | null; readonly offset: number; readonly bytesMax: number }
  }[] = []
  /** Reads to ask for when the iteration ends. */
  #reads: ReadId[] = []
  #stopped = false

  constructor(options: RaftHostOptions) {
    this.#storage = options.storage
    this.#snapshots = options.snapshots
    this.#user = options.user
    this.#messages = new WaitingMessages((to, message) => this.#user.send(to, message))
    this.raft = createRaft({
      self: options.self,
      voters: options.voters,
      membership: options.membership,
      hardState: options.hardState,
      entries: options.entries,
      snapshot: options.snapshots.newest,
      rng: options.rng,
      limits: { ...DEFAULT_RAFT_LIMITS, ...options.limits },
    })
  }

  stop(): void {
    this.#stopped = true
  }

  get isStopped(): boolean {
    return this.#stopped
  }

  step(event: RaftEvent): void {
    if (!this.#stopped) step(this.raft, event, this)
  }

  propose(commands: readonly Proposal[]): void {
    if (commands.length > 0) this.step({ type: 'propose', commands })
  }

  /** Asks the leader for these members. Whether that comes about shows in `raft.memberships`. */
  changeMembership(members: readonly MemberRow[]): void {
    this.step({ type: 'change-membership', id: NOBODYS_PROPOSAL, members })
  }

  /**
   * Asks for a linearizable read, which `readReady` or `readRefused` answers. Reads of one iteration share
   * one request.
   */
  askRead(id: ReadId): void {
    this.#reads.push(id)
    this.#user.touched()
  }

  onDurable(write: WriteId): void {
    if (this.#stopped) return
    this.#messages.onDurable(write)
    this.step({ type: 'durable', write })
    this.#user.touched()
  }

  /** Does what the iteration has left for its end. */
  endIteration(): void {
    for (const id of this.#reads.splice(0)) this.step({ type: 'read-index', id })
    for (const { to, part } of this.#snapshotReads.splice(0)) {
      const read = this.#trying(() => this.#snapshots.read(part))
      if (read !== null) this.step({ type: 'snapshot-chunk-read', to, ...read })
    }
  }

  persist(record: Parameters<RaftOutbox['persist']>[0]): void {
    this.#storage.persist(record)
  }

  send(to: MemberId, message: RaftMessage, after: WriteId): void {
    this.#messages.send(to, message, after)
  }

  commit(entries: readonly LogEntry[]): void {
    this.#user.commit(entries)
  }

  proposed(id: ProposalId, at: { readonly index: LogIndex; readonly term: Term }): void {
    this.#user.proposed(id, at)
  }

  rejectProposal(id: ProposalId, _leader: MemberId | null, reason: RejectReason): void {
    this.#user.rejected(id, reason)
  }

  readReady(id: ReadId): void {
    this.#user.readReady(id)
  }

  readRefused(id: ReadId): void {
    this.#user.readRefused(id)
  }

  readSnapshot(to: MemberId, part: Parameters<RaftOutbox['readSnapshot']>[1]): void {
    this.#snapshotReads.push({ to, part })
    this.#user.touched()
  }

  /** The snapshot is on the disk before the log is dropped. A crash between the two is harmless. */
  installSnapshot(part: SnapshotPart, write: WriteId): void {
    const payload = this.#stage(part)
    if (payload === null) return
    this.#user.restore({ meta: part.meta, payload })
    this.#storage.installed(write, part.meta)
  }

  /** @returns the whole snapshot, if this part was the last one. */
  #stage(part: SnapshotPart): Uint8Array | null {
    return this.#trying(() => {
      this.#snapshots.stage(part)
      return part.done ? this.#snapshots.finishStaged(part.meta) : null
    })
  }

  /**
   * After a failure the core may count on data that is not there. But nothing that it promises is ever
   * reported durable.
   */
  #trying<Result>(access: () => Result | null): Result | null {
    if (this.#stopped) return null
    try {
      return access()
    } catch (error) {
      this.#stopped = true
      this.#user.failed(asError(error))
      return null
    }
  }

  /** The state machine's own snapshot is on the disk. */
  onCompacted(meta: SnapshotMeta): void {
    if (this.#stopped) return
    this.#storage.compacted(meta)
    this.step({ type: 'compacted', meta })
  }

  roleChanged(role: RoleName, term: Term, leader: MemberId | null): void {
    this.#user.roleChanged(role, term, leader)
  }
}
