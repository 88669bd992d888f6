/**
 * One Raft member that its caller drives step by step: the real core, a disk that loses unsynced writes, and
 * the messages that wait for that disk. The exploration, the teaching page and the core's tests use it. The
 * simulator runs whole coordinators instead (`workbench/sim/coordinator`).
 */

import type { LogEntry, SnapshotMeta } from '../../coordinator/raft/entry.ts'
import type {
  HardState,
  ProposalRejectReason,
  RaftDiskWrite,
  RaftEvent,
  RaftOutbox,
  RaftRoleName,
  Rng,
  SnapshotChunkData,
} from '../../coordinator/raft/events.ts'
import type {
  DiskWriteId,
  LogIndex,
  ProposalId,
  RaftMemberId,
  ReadIndexRequestId,
  Term,
} from '../../coordinator/raft/ids.ts'
import { asLogIndex } from '../../coordinator/raft/ids.ts'
import type { RaftLimits } from '../../coordinator/raft/limits.ts'
import type { Membership } from '../../coordinator/raft/membership.ts'
import type { RaftMessage } from '../../coordinator/raft/messages.ts'
import {
  createRaftNodeState,
  EMPTY_HARD_STATE,
  EMPTY_SNAPSHOT_META,
  type RaftNodeState,
} from '../../coordinator/raft/state.ts'
import { step } from '../../coordinator/raft/step.ts'
import type { BrokenRaftBehaviour } from './broken/rule.ts'
import { deepFreeze } from './deep-freeze.ts'
import { isSameRaftEntry } from './rules/raft.ts'

export interface StoredSnapshot {
  readonly meta: SnapshotMeta
  readonly bytes: Uint8Array
}

/** The content of a member's disk, as the member reads it at startup. */
export interface RaftDiskContent {
  readonly hardState: HardState
  readonly entries: readonly LogEntry[]
  readonly snapshot: StoredSnapshot
}

export const EMPTY_RAFT_DISK_CONTENT: RaftDiskContent = {
  hardState: EMPTY_HARD_STATE,
  entries: [],
  snapshot: { meta: EMPTY_SNAPSHOT_META, bytes: new Uint8Array() },
}

/** One write that the core has asked to make durable. The field `write` is its id, as in the core. */
type RaftWrite = { readonly write: DiskWriteId } & (
  | { readonly type: 'record'; readonly record: RaftDiskWrite }
  | { readonly type: 'install'; readonly snapshot: StoredSnapshot }
)

export type RaftEffect =
  | { readonly type: 'persist'; readonly record: RaftDiskWrite }
  | {
      readonly type: 'send'
      readonly to: RaftMemberId
      readonly message: RaftMessage
      readonly after: DiskWriteId
    }
  | { readonly type: 'commit'; readonly entries: readonly LogEntry[] }
  | { readonly type: 'proposed'; readonly id: ProposalId; readonly index: LogIndex; readonly term: Term }
  | {
      readonly type: 'rejected'
      readonly id: ProposalId
      readonly leader: RaftMemberId | null
      readonly reason: ProposalRejectReason
    }
  | { readonly type: 'read-ready'; readonly id: ReadIndexRequestId; readonly index: LogIndex }
  | { readonly type: 'read-refused'; readonly id: ReadIndexRequestId }
  | ({ readonly type: 'read-snapshot'; readonly to: RaftMemberId } & SnapshotPartRequest)
  | { readonly type: 'install'; readonly part: SnapshotChunkData; readonly write: DiskWriteId }
  | {
      readonly type: 'role'
      readonly role: RaftRoleName
      readonly term: Term
      readonly leader: RaftMemberId | null
    }

type SnapshotPartRequest = Parameters<RaftOutbox['readSnapshot']>[1]
type EffectOf<Type extends RaftEffect['type']> = Extract<RaftEffect, { type: Type }>

/** The effects that the core requested while it handled one event, in order. */
export class RaftEffects {
  readonly all: readonly RaftEffect[]

  constructor(all: readonly RaftEffect[]) {
    this.all = all
  }

  of<Type extends RaftEffect['type']>(type: Type): EffectOf<Type>[] {
    return this.all.filter((effect): effect is EffectOf<Type> => effect.type === type)
  }
}

export interface RaftNodeOptions {
  readonly id: RaftMemberId
  readonly voters: readonly RaftMemberId[]
  /** Reads the membership from a snapshot. Default: snapshots contain none. */
  readonly membershipIn?: (snapshot: StoredSnapshot) => Membership | null
  readonly limits: RaftLimits
  readonly rng: Rng
  /** The initial content of the disk. Default: empty. */
  readonly disk?: RaftDiskContent
  /** Called to send a message, once the writes that it depends on are durable. */
  readonly send?: (to: RaftMemberId, message: RaftMessage) => void
  /** A Raft rule that is disabled in this member. */
  readonly broken?: BrokenRaftBehaviour
}

interface HeldMessage {
  readonly to: RaftMemberId
  readonly message: RaftMessage
  readonly after: DiskWriteId
}

export class RaftNode {
  readonly id: RaftMemberId
  /** The member's Raft state. While the member is down, this is its state from before the crash. */
  raft: RaftNodeState
  up = true
  /** The disk as a power cut would leave it. */
  disk: RaftDiskContent
  /** The content of the disk once all writes have reached it. */
  written: RaftDiskContent
  /** Writes that have not reached the disk yet, oldest first. */
  pending: readonly RaftWrite[] = []
  /** Outgoing messages that are held back until the disk write that they depend on is durable. */
  held: readonly HeldMessage[] = []
  /**
   * The id of the newest write that the disk has reported as durable. Ids start again at 1 after each
   * restart.
   */
  lastDurable = 0
  readonly #options: RaftNodeOptions
  /** The parts of the leader's snapshot that have arrived so far. */
  #receivedParts: Uint8Array[] = []

  constructor(options: RaftNodeOptions) {
    this.#options = options
    this.id = options.id
    this.disk = options.disk ?? EMPTY_RAFT_DISK_CONTENT
    this.written = this.disk
    this.raft = this.#newCore()
  }

  #newCore(): RaftNodeState {
    const { id: self, voters, membershipIn, rng, limits } = this.#options
    const { hardState, entries, snapshot } = this.disk
    const membership = membershipIn?.(snapshot) ?? null
    return createRaftNodeState({
      self,
      voters,
      membership,
      hardState,
      entries,
      snapshot: snapshot.meta,
      rng,
      limits,
    })
  }

  // Crashing and restarting.

  /**
   * Ends an incarnation. Unfinished writes stay in `pending`; `start` decides which of them reached the disk.
   */
  crash(): void {
    this.up = false
    this.held = []
  }

  /**
   * Begins the next incarnation. The first `kept` pending writes had reached the disk before the crash; the
   * others are lost.
   */
  start(kept = 0): void {
    for (const write of this.pending.slice(0, kept)) this.#applyToDisk(write)
    this.pending = []
    this.lastDurable = 0
    this.written = this.disk
    this.raft = this.#newCore()
    this.up = true
  }

  // Events.

  /**
   * Hands an event to the core, begins the disk writes that it asks for, and sends or holds its messages. The
   * other effects are left to the caller. While the member is down, nothing happens.
   */
  step(event: RaftEvent): RaftEffects {
    if (!this.up) return new RaftEffects([])
    const { broken } = this.#options
    const outbox = new RecordingOutbox()
    const pendingCountBefore = this.pending.length
    const input = broken?.hears === undefined ? event : withRewrittenMessage(broken.hears, this.raft, event)
    step(this.raft, deepFreeze(input), outbox)
    for (const effect of outbox.effects) this.#perform(effect)
    if (broken === undefined) this.checkPersisted()
    const last = this.pending.at(-1)
    if (broken?.diskLies !== true || last === undefined || this.pending.length === pendingCountBefore)
      return new RaftEffects(outbox.effects)
    // A disk that lies reports the new writes as durable at once.
    return new RaftEffects([...outbox.effects, ...this.#reportDurable(last.write).all])
  }

  #perform(effect: RaftEffect): void {
    if (effect.type === 'persist')
      this.#beginWrite({ type: 'record', write: effect.record.write, record: effect.record })
    else if (effect.type === 'install') this.#install(effect)
    else if (effect.type === 'send') {
      const { to, message, after } = effect
      if (after <= this.lastDurable || this.#options.broken?.impatient === true)
        this.#options.send?.(to, message)
      else this.held = [...this.held, { to, message, after }]
    }
  }

  #install({ part, write }: EffectOf<'install'>): void {
    const { meta, offset, bytes, done } = part
    if (offset === 0) this.#receivedParts = []
    this.#receivedParts.push(bytes)
    if (!done) return
    const allBytes = Uint8Array.from(this.#receivedParts.flatMap((received) => [...received]))
    this.#beginWrite({ type: 'install', write, snapshot: { meta, bytes: allBytes } })
  }

  #beginWrite(write: RaftWrite): void {
    this.pending = [...this.pending, write]
    this.written = afterWrite(this.written, write)
  }

  // The disk.

  /** Makes the oldest `count` writes durable, and releases the messages that waited for them. */
  sync(count = this.pending.length): RaftEffects {
    const done = this.pending.slice(0, count)
    const last = done.at(-1)
    if (last === undefined) return new RaftEffects([])
    this.pending = this.pending.slice(count)
    for (const write of done) this.#applyToDisk(write)
    return last.write > this.lastDurable ? this.#reportDurable(last.write) : new RaftEffects([])
  }

  #applyToDisk(write: RaftWrite): void {
    const { hardState, ...rest } = afterWrite(this.disk, write)
    const forgetsVote = this.#options.broken?.forgetsVote === true
    this.disk = { ...rest, hardState: forgetsVote ? { ...hardState, votedFor: null } : hardState }
  }

  #reportDurable(write: DiskWriteId): RaftEffects {
    this.lastDurable = write
    const released = this.held.filter(({ after }) => after <= write)
    this.held = this.held.filter(({ after }) => after > write)
    for (const { to, message } of released) this.#options.send?.(to, message)
    return this.step({ type: 'durable', write })
  }

  /**
   * Stores a snapshot of the member's own state machine on the disk, and tells the core.
   *
   * @param options.keepsLog - if true, the log on the disk keeps the entries that the snapshot covers.
   */
  compact(snapshot: StoredSnapshot, { keepsLog = false }: { readonly keepsLog?: boolean } = {}): RaftEffects {
    this.disk = diskContentWithSnapshot(this.disk, snapshot, { keepsLog })
    this.written = diskContentWithSnapshot(this.written, snapshot, { keepsLog: false })
    return this.step({ type: 'compacted', meta: snapshot.meta })
  }

  /** Hands the core the part of the snapshot that it wants to send, or the first part of a newer snapshot. */
  readSnapshot({ to, meta: wanted, offset: from, bytesMax }: EffectOf<'read-snapshot'>): RaftEffects {
    const { meta, bytes } = this.written.snapshot
    const offset = wanted?.lastIndex === meta.lastIndex ? from : 0
    const end = offset + bytesMax
    const part = { meta, offset, bytes: bytes.slice(offset, end), done: end >= bytes.length }
    return this.step({ type: 'snapshot-chunk-read', to, ...part })
  }

  /**
   * Checks that term, vote and log never change without being persisted (Raft §5.1).
   *
   * @throws if they differ from what was written.
   */
  checkPersisted(): void {
    const { term, votedFor, log, staleLogFrom } = this.raft
    const { hardState, entries } = this.written
    if (term !== hardState.term || votedFor !== hardState.votedFor)
      throw new Error(
        `AckAfterDurable: term ${term}, vote ${votedFor} not persisted: ${JSON.stringify(hardState)}`,
      )
    const from = asLogIndex(log.snapshot.lastIndex + 1)
    // A log that a snapshot has made obsolete may still be on the disk, but it does not count.
    const stored = staleLogFrom === null ? entries.filter(({ index }) => index >= from) : []
    const inMemory = log.slice(from, log.last)
    if (inMemory.length !== stored.length || inMemory.some((entry, n) => !isSameRaftEntry(entry, stored[n])))
      throw new Error(`AckAfterDurable: log ${printEntries(inMemory)} not persisted: ${printEntries(stored)}`)
  }
}

function withRewrittenMessage(
  hears: NonNullable<BrokenRaftBehaviour['hears']>,
  raft: RaftNodeState,
  event: RaftEvent,
): RaftEvent {
  return event.type === 'message' ? { ...event, message: hears(raft, event.message) } : event
}

function afterWrite(disk: RaftDiskContent, write: RaftWrite): RaftDiskContent {
  if (write.type === 'install')
    return { ...diskContentWithSnapshot(disk, write.snapshot, { keepsLog: true }), entries: [] }
  const { hardState = disk.hardState, truncateFrom, entries = [] } = write.record
  const kept =
    truncateFrom === undefined ? disk.entries : disk.entries.filter(({ index }) => index < truncateFrom)
  return { ...disk, hardState, entries: [...kept, ...entries] }
}

/**
 * Returns the content of the disk after this snapshot is stored. A newer snapshot on the disk is not
 * replaced.
 */
export function diskContentWithSnapshot(
  disk: RaftDiskContent,
  snapshot: StoredSnapshot,
  { keepsLog }: { readonly keepsLog: boolean },
): RaftDiskContent {
  const { lastIndex } = snapshot.meta
  if (lastIndex <= disk.snapshot.meta.lastIndex) return disk
  const entries = keepsLog ? disk.entries : disk.entries.filter(({ index }) => index > lastIndex)
  return { ...disk, snapshot, entries }
}

const printEntries = (entries: readonly LogEntry[]): string =>
  `[${entries.map(({ index, term }) => `${index}t${term}`).join(' ')}]`

/** An outbox that records the effects of the core. */
class RecordingOutbox implements RaftOutbox {
  readonly effects: RaftEffect[] = []

  #add(effect: RaftEffect): void {
    this.effects.push(deepFreeze(effect))
  }
  persist(record: RaftDiskWrite): void {
    this.#add({ type: 'persist', record })
  }
  send(to: RaftMemberId, message: RaftMessage, after: DiskWriteId): void {
    this.#add({ type: 'send', to, message, after })
  }
  commit(entries: readonly LogEntry[]): void {
    this.#add({ type: 'commit', entries })
  }
  proposed(id: ProposalId, at: { readonly index: LogIndex; readonly term: Term }): void {
    this.#add({ type: 'proposed', id, ...at })
  }
  rejectProposal(id: ProposalId, leader: RaftMemberId | null, reason: ProposalRejectReason): void {
    this.#add({ type: 'rejected', id, leader, reason })
  }
  readReady(id: ReadIndexRequestId, index: LogIndex): void {
    this.#add({ type: 'read-ready', id, index })
  }
  readRefused(id: ReadIndexRequestId): void {
    this.#add({ type: 'read-refused', id })
  }
  readSnapshot(to: RaftMemberId, part: SnapshotPartRequest): void {
    this.#add({ type: 'read-snapshot', to, ...part })
  }
  installSnapshot(part: SnapshotChunkData, write: DiskWriteId): void {
    this.#add({ type: 'install', part, write })
  }
  roleChanged(role: RaftRoleName, term: Term, leader: RaftMemberId | null): void {
    this.#add({ type: 'role', role, term, leader })
  }
}
