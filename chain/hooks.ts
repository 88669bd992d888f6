/**
 * The points at which the core calls its extensions. The core alone is CRAQ. When you read it, assume the
 * hooks of `extensions/plain-hooks.ts`: every `admit` hook accepts the request, and the others add nothing.
 * `extensions/create-replica.ts` has the hooks that servers use.
 */

import type { ChainConfig } from '../protocol/chain-config.ts'
import type { ChainMessage } from '../protocol/chain-messages.ts'
import type { ReplicaReport } from '../protocol/cluster.ts'
import type { EntryBatch } from '../protocol/codec/entry-batch.ts'
import type { ProgramCall, ReadCommand, ReadResult, VersionedValue } from '../protocol/commands.ts'
import type { Entry } from '../protocol/entry.ts'
import type { Epoch, Key, Seq, ServerId, Version } from '../protocol/ids.ts'
import type { CommandOutcome, EvaluationContext } from './commands/evaluate.ts'
import type {
  CacheDelegationHolder,
  CleanStoreRead,
  ClientRead,
  ClientWrite,
  ExtensionChainMessage,
  ReplicaExtensionEvent,
  ReplicaOutbox,
} from './events.ts'

type Ack = Extract<ChainMessage, { type: 'ack' }>

/** An entry that has no position in the log yet. */
export type ProposedEntry = Omit<Entry, 'epoch' | 'seq' | 'history'> & Pick<ClientWrite, 'author'>

export type ValuesReadResult = Extract<ReadResult, { type: 'values' }>

/** The state that the head evaluates one write against, with notes for `admitOutcome`. */
export interface WriteEvaluationContext extends EvaluationContext {
  /** The keys that the write has read and that `admitVersion` has hidden, or null if there are none. */
  readonly hiddenKeys: readonly Key[] | null
  /** A read of all keys that a program has used, or null if it declared them all. Set by `runProgram`. */
  usedKeys: Extract<ReadCommand, { type: 'get' | 'scan' }> | null
}

/** A replica's previous configuration, and whether the replica was the head in it. */
export interface PreviousConfigAndRole {
  readonly config: ChainConfig | null
  readonly wasHead: boolean
}

/**
 * The hooks of the extensions. If an `admit` hook returns false or null, the extension has taken over the
 * request: it has answered it, or will do so later.
 *
 * `Replica` is a type parameter only because `state.ts` imports this file.
 */
export interface ReplicaExtensionHooks<Replica> {
  // Writes.
  /** Decides whether the head evaluates a write now. */
  admitWrite(replica: Replica, write: ClientWrite, out: ReplicaOutbox): boolean
  /** Returns what is added to the next entry's seq to give the version of its keys. Without extensions, 0. */
  versionShift(replica: Replica): number
  /** Decides whether a write sees this newest version of a key. If not, the key counts as absent. */
  admitVersion(replica: Replica, newest: VersionedValue): boolean
  /** Runs a program, such as a batch of Redis commands. @returns its writes and its reply. */
  runProgram(
    replica: Replica,
    call: ProgramCall,
    context: WriteEvaluationContext,
  ): ReturnType<EvaluationContext['call']>
  /**
   * Decides whether an evaluated write is appended to the log.
   *
   * @returns the proposed entry, and the result for the client. Without extensions, both come from `outcome`.
   */
  admitOutcome(
    replica: Replica,
    write: ClientWrite,
    outcome: CommandOutcome,
    context: WriteEvaluationContext,
    out: ReplicaOutbox,
  ): (ProposedEntry & Pick<CommandOutcome, 'result'>) | null
  /** Returns the head's next entry: the proposed entry with its epoch and seq. */
  entryOf(replica: Replica, epoch: Epoch, seq: Seq, proposedEntry: ProposedEntry): Entry

  // The log.
  /** Called at every replica when entries have been appended to its log. */
  onEntries(replica: Replica, entries: EntryBatch, out: ReplicaOutbox): void
  /**
   * Returns the highest seq that this replica may report as durable. An extension uses this to keep later
   * entries from committing, for example while a client still caches a key that they write. Without
   * extensions, there is no bound.
   */
  durableBound(replica: Replica): Seq
  /** Returns a seq at which `onCommit` must be called even if later entries commit with it, or else null. */
  commitStop(replica: Replica): Seq | null
  /** Called when entries have committed, before they are applied to the clean store. */
  beforeApply(replica: Replica, entries: EntryBatch): void
  /** Called when entries have committed and have been applied to the clean store. */
  onCommit(replica: Replica, entries: EntryBatch): void
  /**
   * Returns a seq if an extension needs the committed entries after it to stay in memory. Otherwise returns
   * null.
   */
  neededAfter(replica: Replica): Seq | null
  /** Called after the log was truncated, reset, or recovered from the disk. */
  onLogReplaced(replica: Replica): void

  // Acks.
  /** Returns the ack for the predecessor, with the fields that extensions add. It may change `ack`. */
  extendAck(replica: Replica, ack: Ack & { readsPerSecond: number }): Ack
  /** Called with each ack of the successor. */
  onAck(replica: Replica, ack: Ack): void

  // Reads.
  /**
   * Returns true if the core is to handle this read as a strong read. Returns false if an extension has taken
   * it over, for example because it is an eventual read.
   */
  admitRead(replica: Replica, read: ClientRead, out: ReplicaOutbox): boolean
  /**
   * Decides whether the core reads the clean store now. Extensions take over all scans and programs here.
   *
   * @param holder - the client that asks to cache the values, if there is one. `admitAnswer` gets it too.
   * @returns the commit point, as the version that clients see.
   */
  admitCleanRead(
    replica: Replica,
    read: CleanStoreRead,
    out: ReplicaOutbox,
    holder: CacheDelegationHolder | undefined,
  ): Version | null
  /** Decides whether the values that a `get` has found may be sent. @returns the reply to send. */
  admitAnswer(
    replica: Replica,
    read: CleanStoreRead,
    answer: ValuesReadResult,
    holder: CacheDelegationHolder | undefined,
  ): ValuesReadResult | null
  /** Returns the number of reads that wait in extensions. */
  waitingReadCount(replica: Replica): number
  /** Fails the reads that wait in extensions, because the replica no longer answers reads. */
  abandonReads(replica: Replica, reason: string, out: ReplicaOutbox): void

  // Events.
  /** Handles an event that belongs to an extension. */
  onEvent(replica: Replica, event: ReplicaExtensionEvent, out: ReplicaOutbox): void
  /** Handles a message that belongs to an extension. Its epoch has not been checked yet. */
  onMessage(replica: Replica, from: ServerId, message: ExtensionChainMessage, out: ReplicaOutbox): void
  /**
   * Called when `server` may have dropped messages from this replica, because the two were in different
   * epochs.
   */
  onEpochMismatch(replica: Replica, server: ServerId): void
  /** Called at each tick, after the core has handled its own timeouts. */
  onTick(replica: Replica, out: ReplicaOutbox): void
  /**
   * Called when an event loop iteration ends. Entries that this hook appends are still sent in the same
   * iteration.
   *
   * @returns the last seq that may go to the successor now. Without extensions, that of the newest entry.
   */
  onFlush(replica: Replica, out: ReplicaOutbox): Seq

  // Reports to the manager.
  /** Returns the report, with the fields that extensions add to it or change. */
  extendReport(replica: Replica, report: ReplicaReport): ReplicaReport

  // Configurations.
  /**
   * Whether this replica was the head, and was replaced while it still had uncommitted entries. The new head
   * may lack those entries (see `leaving/`). Without extensions, false.
   */
  isOvertaken(replica: Replica, previous: PreviousConfigAndRole): boolean
  /** Called when the replica has its role in a new epoch, before it commits anything in it. */
  onRoleTaken(replica: Replica, out: ReplicaOutbox): void
  /** Called when the replica is ready for requests in the new epoch. */
  onConfig(replica: Replica, previous: PreviousConfigAndRole, out: ReplicaOutbox): void
  /** Called when the replica stops serving, before the core fails all waiting requests. */
  onStopServing(replica: Replica, out: ReplicaOutbox): void
}
