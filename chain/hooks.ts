/**
 * The points at which the core calls its extensions. The core is CRAQ by itself: to read it, assume that
 * every `admit` hook says yes, and that every other hook does nothing or the plain thing that is stated here.
 * `extensions.ts` has the one implementation.
 */

import type { ChainConfig } from '../protocol/chain-config.ts'
import type { ReadResult } from '../protocol/commands.ts'
import type { Entry } from '../protocol/entry.ts'
import type { Epoch, Seq, ServerId } from '../protocol/ids.ts'
import type { EvaluationContext, Outcome } from './commands/evaluate.ts'
import type {
  Answerable,
  ClientRead,
  ClientWrite,
  ExtensionEvent,
  ExtensionMessage,
  Holder,
  Outbox,
} from './events.ts'

/** An entry that has no position in the log yet. */
export type Change = Omit<Entry, 'epoch' | 'seq'>

export type Values = Extract<ReadResult, { type: 'values' }>

/** The configuration that a replica has just left behind, and whether it was the head in it. */
export interface Previous {
  readonly config: ChainConfig | null
  readonly wasHead: boolean
}

/**
 * An `admit` hook that returns false or null has taken the request: it has answered it, or will do so later.
 *
 * `Replica` is a type parameter only because `state.ts` imports this file.
 */
export interface Hooks<Replica, Context extends EvaluationContext = EvaluationContext> {
  // Writes.
  /** Decides whether the head evaluates a write now. */
  admitWrite(replica: Replica, write: ClientWrite, out: Outbox): boolean
  /** Returns the state that the write sees: the newest version of each key, as `newestOf` finds it. */
  contextOf(replica: Replica, write: ClientWrite): Context
  /** Decides whether an evaluated write takes effect. @returns a change with the writes of the outcome. */
  admitOutcome(
    replica: Replica,
    write: ClientWrite,
    outcome: Outcome,
    context: Context,
    out: Outbox,
  ): Change | null
  /** Returns the head's next entry: the change with its epoch and seq. */
  entryOf(replica: Replica, epoch: Epoch, seq: Seq, change: Change): Entry

  // The log.
  /** An entry was appended, at any replica. */
  onEntry(replica: Replica, entry: Entry, out: Outbox): void
  /** Returns the newest seq that this replica may call durable. No later entry can commit. */
  durableBound(replica: Replica): Seq
  /** An entry has committed, and the clean store has it. */
  onCommit(replica: Replica, entry: Entry, isHead: boolean): void
  /** Returns the seq after which committed entries should stay in memory; null: none are needed. */
  neededAfter(replica: Replica): Seq | null
  /** The log was truncated, reset, or read back from the disk. */
  onLogReplaced(replica: Replica): void

  // Reads.
  /** Decides whether a read goes on as a strong read. */
  admitRead(replica: Replica, read: ClientRead, out: Outbox): boolean
  /** Decides whether the clean store may be read now. @returns the commit point, as clients count it. */
  admitCleanRead(replica: Replica, read: Answerable, out: Outbox): Seq | null
  /** Decides whether the values that a `get` has found are sent. @returns the answer to send. */
  admitAnswer(replica: Replica, read: Answerable, answer: Values, holder: Holder | undefined): Values | null
  /** Answers a read that is no `get` from the clean store, which stands at `at`. */
  answerOtherRead(replica: Replica, read: Answerable, at: Seq, out: Outbox): void
  /** Counts the requests that wait in extensions. They share the bound on waiting reads. */
  waitingCount(replica: Replica): number
  /** The replica no longer answers reads, so those that wait in extensions must fail, too. */
  abandonReads(replica: Replica, reason: string, out: Outbox): void

  // Events.
  /** Takes an event that concerns an extension. */
  onEvent(replica: Replica, event: ExtensionEvent, out: Outbox): void
  /** Takes a message that is not the core's. Its epoch has not been checked. */
  onMessage(replica: Replica, from: ServerId, message: ExtensionMessage, out: Outbox): void
  /** That server may have dropped messages of this replica, because it was in an older epoch. */
  onFenced(replica: Replica, server: ServerId): void
  beforeTick(replica: Replica, out: Outbox): void
  afterTick(replica: Replica, out: Outbox): void
  /** The iteration ends. Entries that are appended here still leave in it. */
  beforeFlush(replica: Replica, out: Outbox): void
  afterFlush(replica: Replica, out: Outbox): void

  // Configurations.
  /**
   * Whether the new configuration makes this replica a successor, although its log may be ahead. Plain: no.
   */
  isOvertaken(replica: Replica, previous: Previous): boolean
  /** The replica has its new role, and is about to link to its neighbours. */
  onConfig(replica: Replica, previous: Previous, out: Outbox): void
  /** The replica is ready for requests in the new epoch. */
  afterConfig(replica: Replica, previous: Previous, out: Outbox): void
  /** These two surround the failing of all waiting requests when the replica is out of the chain. */
  beforeLeave(replica: Replica, out: Outbox): void
  afterLeave(replica: Replica, out: Outbox): void
}
