import type { ChainConfig } from './chain-config.ts'
import type { EntryBatch } from './codec/entry-batch.ts'
import type { VersionedValue } from './commands.ts'
import type { EntryOriginRequest } from './entry.ts'
import type {
  ChainId,
  Epoch,
  Incarnation,
  Key,
  LogPosition,
  Millis,
  RowId,
  Seq,
  SessionId,
  Version,
} from './ids.ts'
import type { RowRun } from './rows/row-run.ts'
import type { ScrubProgress, ScrubRange, ScrubSummary } from './scrub.ts'
import type { MemberSpaceLimit } from './space.ts'

/**
 * All messages between the replicas of a chain. Each message carries its sender's epoch. If that is lower
 * than the receiver's, the message changes nothing and is answered with the newer configuration. If it is
 * higher, the receiver fetches that configuration first. Any message may be lost when a link breaks, but the
 * transport neither reorders nor duplicates.
 *
 * The `slots-` messages travel between two chains while slots (hash ranges of keys) move. The *old chain*
 * gives the keys up, and the *new chain* takes them.
 */
export type ChainMessage =
  /**
   * Asks the predecessor to send entries: "my log ends here; continue from there". A server that is joining
   * the chain sends it to the tail. It is sent when the predecessor changes, when either server restarts or
   * gets a new coordinator session, and when an `append` shows that entries are missing. It is repeated until
   * `link-accept` arrives.
   */
  | {
      readonly type: 'link-request'
      readonly epoch: Epoch
      /**
       * The sender's incarnation, a number that grows with each restart. A request from an earlier
       * incarnation is ignored.
       */
      readonly incarnation: Incarnation
      /**
       * Numbers the sender's attempts to link to its predecessor, so that it can drop a late `link-accept`
       * that answers an earlier attempt.
       */
      readonly attempt: number
      /** The sender's newest entry. */
      readonly last: LogPosition
      /** The sender's commit point. */
      readonly commit: LogPosition
      /**
       * Says whether the sender needs a snapshot. It needs one if the number is negative:
       * - 0 (`NO_SNAPSHOT`) means that its data is complete.
       * - -1 (`NEEDS_SNAPSHOT`) means that its data is damaged, or that its last snapshot was interrupted.
       * - -2 (`NEEDS_SNAPSHOT_AFTER_RECOUNT`) means that the last snapshot from the receiver had the wrong
       *   number of rows.
       */
      readonly transfer: number
      /** Set if the sender has rows that a snapshot should compare, and not send again. */
      readonly keptRows?: KeptRows
    }
  /**
   * The predecessor's reply to `link-request`. `from` is a position up to which both logs agree. The
   * successor drops its entries after `from`, and the next `append` starts at `from.seq + 1`.
   *
   * If entries alone cannot bring the successor up to date, it also receives a snapshot. It then discards
   * its log and continues after `from`, unless the snapshot resumes an interrupted one.
   */
  | {
      readonly type: 'link-accept'
      readonly epoch: Epoch
      readonly incarnation: Incarnation
      readonly attempt: number
      readonly from: LogPosition
      /** 0 if the successor needs no snapshot. Otherwise a number that no earlier link has had. */
      readonly transfer: number
      /**
       * Set if the snapshot compares ranges, which begin after `rightUpTo`. If it is absent, the successor
       * empties its store.
       */
      readonly keptRows?: KeptRows
      /**
       * The seq of the sender's newest entry. A server that is still joining the chain has caught up once
       * this entry is durable there. A server that has just become a member starts to answer requests once it
       * has this entry.
       */
      readonly last: Seq
      /** Set if the sender lacks the entry that the successor has named as committed. */
      readonly lacksCommit?: true
      /**
       * The sender's progress of the scrub, if the members have ever differed. The successor stores it, and
       * so refuses the listed keys. Without it, the successor keeps its progress until the head sends one.
       */
      readonly scrub?: ScrubProgress
    }
  /**
   * Predecessor to successor: the entries after `previous`. `upstreamDurable` is the highest seq that is
   * durable at every replica from the head to the sender (docs/internals/chain.md). Without entries, the
   * message is a heartbeat, or reports a new `upstreamDurable` or `commit`.
   */
  | {
      readonly type: 'append'
      readonly epoch: Epoch
      readonly attempt: number
      readonly previous: LogPosition
      readonly entries: EntryBatch
      readonly upstreamDurable: Seq
      /**
       * The highest committed seq that the sender knows. The receiver uses it only while it is a new replica
       * that does not answer requests yet, because it cannot commit entries itself during that time.
       */
      readonly commit: Seq
      /** The sender's monotonic clock, in ms. `ack` echoes it, and the sender measures the round trip. */
      readonly sentAt: Millis
      /** The measured round trip between the head and the receiver, in whole ms. Only timeouts use it. */
      readonly aboveMs: number
    }
  /**
   * Successor to predecessor: all entries up to `commit` have committed. Acks are cumulative, so a later ack
   * makes up for a lost one (docs/internals/PROTOCOL.md, trap 5). The entries up to `received` need not be
   * sent again. A joiner's `commit` ends at its last durable entry.
   */
  | {
      readonly type: 'ack'
      readonly epoch: Epoch
      readonly attempt: number
      readonly commit: Seq
      readonly received: Seq
      /** The `sentAt` of the newest `append`, to measure the round trip. Negative if none has arrived. */
      readonly echo: Millis
      /** The measured round trip between the sender and the tail, in whole ms. Only timeouts use it. */
      readonly belowMs: number
      /** The rate of reads at the sender and at all members after it. Only group commit uses it. */
      readonly readsPerSecond: number
      /** The disk space limits of the sender and of the members after it. Absent if there are none. */
      readonly space?: readonly MemberSpaceLimit[]
    }
  /**
   * The receiver of a snapshot to its sender: "these are my rows after the previous range, up to `until`".
   * Ranges are numbered from 0 on each link. The last one has no end.
   */
  | {
      readonly type: 'snapshot-range'
      readonly epoch: Epoch
      readonly attempt: number
      readonly range: number
      readonly until: Key | null
      /** Eight bytes for each row, in the order of the keys (`chain/recovery/compare-ranges.ts`). */
      readonly fingerprints: Uint8Array
    }
  /**
   * One page of a snapshot, which gives a replica's successor the rows that it lacks. Each page is read from
   * the sender's store when it is sent, while writes continue. The receiver stores it when it has applied
   * exactly the entries up to `upTo`.
   */
  | {
      readonly type: 'snapshot-page'
      readonly epoch: Epoch
      readonly attempt: number
      readonly page: number
      readonly rows: RowRun
      /** Whether this is the last page of keys. Only client sessions follow it. */
      readonly endsKeys: boolean
      readonly sessions: readonly SnapshotClientSession[]
      /**
       * Set if the page answers the receiver's oldest unanswered `snapshot-range`. `kept` has one bit for
       * each row of that range, which is set if the sender has an equal row. If `endsRange` is false, the
       * page covers the range only up to its last equal or sent row.
       */
      readonly compared?: { readonly kept: Uint8Array; readonly endsRange: boolean }
      /** Whether this is the snapshot's last page. */
      readonly done: boolean
      readonly upTo: Seq
      /** The total numbers of rows and of client sessions at `upTo`, from the sender's stored counters. */
      readonly rowCount: number
      readonly sessionCount: number
    }
  /** The receiver of a snapshot confirms the pages up to `page`, so that the sender can send more. */
  | { readonly type: 'snapshot-ack'; readonly epoch: Epoch; readonly attempt: number; readonly page: number }
  /** Dirty replica to tail: "what has committed?" (CRAQ §2.3). A repeated query keeps its number. */
  | { readonly type: 'version-query'; readonly epoch: Epoch; readonly query: number }
  /**
   * The tail's reply to `version-query`. `commit` is null if the tail cannot be sure of the answer, because
   * it has no lease or does not serve yet. The replica then sends a `barrier` through the whole chain
   * instead.
   */
  | {
      readonly type: 'version-reply'
      readonly epoch: Epoch
      readonly query: number
      readonly commit: Seq | null
    }
  /**
   * Lets a replica answer strong reads without a lease. The replica sends the barrier to the head, and the
   * barrier travels down the chain like a write. That proves that the configuration is still current. The
   * tail sends its commit point to `origin`, the server that has asked (docs/internals/leases.md).
   */
  | { readonly type: 'barrier'; readonly epoch: Epoch; readonly query: number; readonly origin: string }
  | { readonly type: 'barrier-reply'; readonly epoch: Epoch; readonly query: number; readonly commit: Seq }
  /**
   * Any replica to the head: "these keys have expired by my clock; have they expired by yours?" It is
   * repeated with the same number until it is answered.
   */
  | {
      readonly type: 'expiry-query'
      readonly epoch: Epoch
      readonly query: number
      readonly keys: readonly Key[]
    }
  /**
   * The head's reply to `expiry-query`. `wallMs` is the time on the head's wall clock. Each queried key that
   * had expired by then is deleted by an entry with a seq of at most `upTo`. The replica drops a reply to any
   * query but its pending one.
   */
  | {
      readonly type: 'expiry-verdict'
      readonly epoch: Epoch
      readonly query: number
      readonly wallMs: Millis
      readonly upTo: Seq
    }
  /**
   * Asks each serving member to read a range of its rows when its commit point is `at`. It travels from the
   * head down the chain, ahead of the entries after `at`. A member stores `progress`, so that it can continue
   * the scrub if it becomes the head.
   */
  | {
      readonly type: 'scrub-request'
      readonly epoch: Epoch
      readonly request: number
      readonly at: LogPosition
      readonly range: ScrubRange
      readonly progress: ScrubProgress
    }
  /**
   * A member's reply to the head. `summary` is null if the member is damaged, does not serve, or has
   * committed past `at`. The head drops a reply to any request but its newest one.
   */
  | {
      readonly type: 'scrub-reply'
      readonly epoch: Epoch
      readonly request: number
      readonly summary: ScrubSummary | null
      /** Whether the sender's server is busy with clients' requests. The head then pauses the scrub. */
      readonly isBusy: boolean
      /**
       * Set by a server whose store is marked as damaged, even if it is not a member. Its earlier votes no
       * longer count, except its votes for undamaged rows that no other server has. If an operator has marked
       * the store, those votes are withdrawn, too. Such a message answers no request. Its `request` is 0.
       */
      readonly withdraws?: { readonly isOperatorDecision: boolean }
    }
  /** Head to member: "the others have outvoted you". The member marks itself as damaged. */
  | { readonly type: 'scrub-verdict'; readonly epoch: Epoch; readonly reason: string }
  /** Head to member: the result of the last scrub, which the member stores. */
  | { readonly type: 'scrub-ended'; readonly epoch: Epoch; readonly progress: ScrubProgress }
  /**
   * Asks another serving member for a row whose value is damaged at the sender. A member that does not serve,
   * or whose whole store is damaged, does not reply.
   */
  | { readonly type: 'row-request'; readonly epoch: Epoch; readonly row: RowId }
  /**
   * The row as it is at the sender's commit point `at`. `copy` is null if the sender has no undamaged row. A
   * late reply still counts, as long as the receiver's log has the entries after `at`. From protocol version
   * 11 on, a joiner also sends it unasked, for a row that a scrub has found stale at the receiver.
   */
  | {
      readonly type: 'row-reply'
      readonly epoch: Epoch
      readonly row: RowId
      readonly at: Seq
      readonly copy: ({ readonly key: Key } & VersionedValue) | SnapshotClientSession | null
    }
  /** Sends the newest known configuration to a replica that has an older epoch. */
  | { readonly type: 'config'; readonly epoch: Epoch; readonly config: ChainConfig }
  /** Requests the configuration from a replica that has a newer epoch. */
  | { readonly type: 'config-request'; readonly epoch: Epoch }
  /**
   * The new chain's head asks the old chain's head for the next page of keys. The epoch is that of the new
   * chain. The reply repeats `request`.
   */
  | {
      readonly type: 'slots-request'
      readonly epoch: Epoch
      /** The new chain. */
      readonly chain: ChainId
      readonly request: number
      /** Identifies the move of keys between the two chains (`SlotMove.number`). */
      readonly move: number
      /**
       * The position in the log of the keys' old chain up to which the sender has copied that chain's
       * changes. Null in the first request.
       */
      readonly upTo: LogPosition | null
      /** The last key that was copied, or null at the start. */
      readonly after: Key | null
      /** Whether every key has been copied once, so that the sender needs only the changes since `upTo`. */
      readonly hasAll: boolean
      /** Whether the number of copied rows has matched a page's `rowCount`. Only then may the move end. */
      readonly isChecked: boolean
    }
  /**
   * The reply to `slots-request`, from the old chain. It has keys with their versions as of position `upTo`
   * in the sender's log. The epoch is that of the old chain. After the receiver has applied the page, its
   * copy of the keys up to `after` equals the sender's committed state.
   */
  | {
      readonly type: 'slots-page'
      readonly epoch: Epoch
      /**
       * The epoch of the `slots-request` that this page answers. The receiver drops the page if its own chain
       * has a newer epoch by now.
       */
      readonly askedIn: Epoch
      readonly request: number
      readonly items: readonly SlotMoveKeyValue[]
      /**
       * This page shows the keys as they were at this position of the sender's log. Null if the sender has
       * discarded the changes since the position that was requested.
       */
      readonly upTo: LogPosition | null
      readonly after: Key | null
      readonly hasAll: boolean
      /**
       * Whether this is the last page of the move. That is so once the old chain has committed the entry
       * with which it gives up the keys.
       */
      readonly isLast: boolean
      /**
       * An upper bound for the versions of all moved keys. The new chain needs it because a key's
       * version must never decrease.
       */
      readonly version: Version
      /** The number of rows in the moving slots at `upTo`, or null if this page does not tell it. */
      readonly rowCount: number | null
    }
  /**
   * Asks whether a move of keys between two chains is still unfinished. A replica of the keys' old chain
   * sends it to every member of their new chain, before it answers reads of those keys. It must ask because
   * the new chain may already have overwritten them. The epoch is that of the sender's chain.
   */
  | { readonly type: 'slots-query'; readonly epoch: Epoch; readonly move: number; readonly query: number }
  /**
   * The reply to `slots-query`: the move is unfinished, so the keys' new chain has not written them yet, and
   * their old chain may still answer reads. It repeats the query's epoch and number.
   */
  | { readonly type: 'slots-unwritten'; readonly epoch: Epoch; readonly query: number }

/** Says which of a successor's rows a snapshot need not compare. */
export interface KeptRows {
  /**
   * The successor's rows up to this key match the chain at the successor's commit point. Null if that is not
   * known of any row.
   */
  readonly rightUpTo: Key | null
}

/** A key and its value, as they are copied when the key moves to another chain. */
export interface SlotMoveKeyValue {
  readonly key: Key
  /** Null: the key was deleted. */
  readonly value: Uint8Array | null
  readonly version: Version
  readonly expiresAtWallMs: Millis
}

/** A client session as a snapshot carries it, so that the receiver can recognise repeated writes. */
export interface SnapshotClientSession {
  readonly session: SessionId
  readonly owner: string
  readonly lastSeq: Seq
  readonly origins: readonly { readonly seq: Seq; readonly origin: EntryOriginRequest }[]
}
