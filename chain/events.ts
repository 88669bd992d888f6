import type { ChainConfig } from '../protocol/chain-config.ts'
import type { ChainMessage } from '../protocol/chain-messages.ts'
import type { ExactlyOnceWriteId } from '../protocol/client-messages.ts'
import type { ReplicaReport } from '../protocol/cluster.ts'
import type { EntryBatch } from '../protocol/codec/entry-batch.ts'
import type {
  ChangefeedPage,
  Failure,
  ReadCommand,
  ReadOptions,
  ReadResult,
  WriteCommand,
  WriteResult,
} from '../protocol/commands.ts'
import type { Entry } from '../protocol/entry.ts'
import type {
  Epoch,
  Incarnation,
  LogPosition,
  Millis,
  RequestId,
  RowId,
  Seq,
  ServerId,
  SessionId,
} from '../protocol/ids.ts'

/**
 * The holder of a delegation, which is the right to answer reads of a key from a client's cache. It names the
 * client, and the call whose reply granted the delegation.
 */
export interface CacheDelegationHolder {
  readonly client: string
  readonly call: number
}

/** A message or entry that could not be decoded, and the reason. */
export interface DecodeFailure {
  /** The seq of the entry, or 0 if the error was not in an entry. */
  readonly seq: Seq
  readonly reason: string
}

/** All events that a replica handles. */
export type ReplicaEvent =
  /**
   * Sets the replica's clocks. The server sends it after a batch of events has arrived, and before any of
   * them is handled. If the lease is valid at this time, it was valid at a moment after each read of the
   * batch began. That is enough to answer those reads, even if the process is paused afterwards.
   */
  | { readonly type: 'clock'; readonly nowMs: Millis; readonly wallMs: Millis }
  /**
   * The timer event for retries, heartbeats and expiry. It comes about every 100 ms, and less often in an
   * idle server.
   */
  | { readonly type: 'tick' }
  | { readonly type: 'message'; readonly from: ServerId; readonly message: ChainMessage }
  | ({ readonly type: 'write' } & ClientWrite)
  | ({ readonly type: 'read' } & ClientRead)
  /** The scheduler resumes a *cleared* read: one that has finished waiting (see `ReplicaOutbox.defer`). */
  | ({ readonly type: 'cleared-read' } & ClearedRead)
  /**
   * The write-ahead log is on the disk up to this position.
   *
   * `rewrites` counts the `truncate` and `reset` records up to there, since the process started. The replica
   * uses it to ignore outdated events. For example, entry 8 is truncated and then appended again. A sync from
   * before the truncation also reports 8, but does not cover the new copy.
   */
  | { readonly type: 'durable'; readonly position: LogPosition; readonly rewrites: number }
  | LogReadEvent
  /** The store has flushed everything that it held when `flushStore` was called. */
  | { readonly type: 'store-flushed' }
  | { readonly type: 'config'; readonly config: ChainConfig }
  /** The server's lease now ends at `untilMs`, which is 0 if it has no lease (docs/internals/leases.md). */
  | { readonly type: 'lease'; readonly untilMs: Millis }
  /** The server's session with the coordinators has expired. The replica must stop serving. */
  | { readonly type: 'session-lost' }
  /** A new coordinator session has begun a new incarnation. The replica must join the chain again. */
  | { readonly type: 'incarnation'; readonly incarnation: Incarnation }
  /**
   * The link to this server broke, so messages in flight may be lost. `server` may also be the id of a client
   * that has disconnected. `decodeFailure` is set if the cause was a message that could not be decoded.
   */
  | { readonly type: 'peer-down'; readonly server: ServerId; readonly decodeFailure?: DecodeFailure }
  /** The disk has failed or is full, so nothing more may be acknowledged. */
  | { readonly type: 'storage-failed'; readonly reason: string }
  /** The server has found this replica's store or log damaged. */
  | { readonly type: 'damaged'; readonly reason: string }
  /** The store has found a row whose key is intact, and whose value is damaged. */
  | { readonly type: 'damaged-row'; readonly row: RowId; readonly reason: string }
  /**
   * The iteration of the event loop ends. The replica now sends the messages that its events have caused, in
   * one batch.
   */
  | { readonly type: 'flush' }
  | ExtensionEventsByType[keyof ExtensionEventsByType]

/** The answer to `readLog`. It is empty if the disk no longer has the first entry of the range. */
export interface LogReadEvent {
  readonly type: 'log-read'
  readonly batches: readonly EntryBatch[]
}

/** The events that extensions add. Each extension declares its own with `declare module`. */
// biome-ignore lint/suspicious/noEmptyInterface: the extensions add the members
export interface ExtensionEventsByType {}

/** The events that go to the extensions: their own, and some that the core handles first. */
export type ReplicaExtensionEvent = Extract<
  ReplicaEvent,
  { type: keyof ExtensionEventsByType | 'lease' | 'peer-down' | 'store-flushed' | 'log-read' }
>

const CORE_MESSAGES = [
  'append',
  'ack',
  'version-query',
  'version-reply',
  'barrier',
  'barrier-reply',
  'link-request',
  'link-accept',
  'snapshot-range',
  'snapshot-page',
  'snapshot-ack',
  'config',
  'config-request',
] as const
const CORE_MESSAGE_SET: ReadonlySet<string> = new Set(CORE_MESSAGES)

export type CoreChainMessage = Extract<ChainMessage, { type: (typeof CORE_MESSAGES)[number] }>
export type ExtensionChainMessage = Exclude<ChainMessage, CoreChainMessage>

export const isCoreChainMessage = (message: ChainMessage): message is CoreChainMessage =>
  CORE_MESSAGE_SET.has(message.type)

export interface ClientWrite {
  readonly request: RequestId
  /**
   * The user who sent the write, as `sessionOwnerName` returns it. A client session can be used only by
   * its owner.
   */
  readonly owner: string
  /**
   * Identifies the write in its client session, so that a retry is not applied twice. It is null for a write
   * without a session.
   */
  readonly identity: ExactlyOnceWriteId | null
  readonly command: WriteCommand
  /** The name of the user for the history of the keys. For a forwarded write, it is not that of `owner`. */
  readonly author?: string | undefined
  /** The id that the server has drawn for an `open-session`, if its client accepts a random one. */
  readonly randomSessionId?: SessionId
}

export interface ClientRead {
  readonly request: RequestId
  readonly command: ReadCommand
  readonly options: ReadOptions
  /** Set if the client requests a delegation, so that it may cache the value of the read's only key. */
  readonly holder?: CacheDelegationHolder
  /**
   * Set if the read has found expired keys, has asked the head about them, and is now repeated
   * (`expiry/`). The value is the head's wall clock when it checked those keys. The read may return keys
   * that expire after this time.
   */
  readonly verdictAtWallMs?: Millis | undefined
}

export type ClientRequest = ClientRead | ClientWrite

/** A read that waits in the replica. */
export interface WaitingRead {
  readonly request: RequestId
  readonly command: ReadCommand
  readonly options: ReadOptions
  /** When the read began to wait. */
  readonly since: Millis
  readonly verdictAtWallMs?: ClientRead['verdictAtWallMs']
  /**
   * The seq of the newest dirty version of the read's keys when the read arrived. The read may be answered
   * once that version has committed. It is unset if the read arrived without a lease or in an earlier epoch.
   */
  newestDirtySeq?: Seq | undefined
}

/** A read that is about to be answered from the clean store. */
export type CleanStoreRead = ClientRead & {
  /**
   * Whether a version query or barrier that was sent after the read began has been answered. If so, dirty
   * keys need no further query.
   */
  readonly hasQueryReply?: boolean
  /**
   * The seq of the newest dirty version for which the read has waited, or 0 if its keys were clean. After
   * such a wait, the reply to a `get` of one key names the member at which that key is always clean.
   */
  readonly newestDirtySeq?: WaitingRead['newestDirtySeq']
  /**
   * Used only for keys that are moving to another chain. True if that chain has confirmed that it has not
   * written them yet, so that this replica's values are still current (`slots/slot-reads.ts`).
   */
  readonly isConfirmed?: boolean
}

/**
 * A strong read that has finished waiting, and may be answered from the clean store as long as the replica is
 * still in `epoch`.
 */
export type ClearedRead = Omit<CleanStoreRead, 'holder'> & { readonly epoch: Epoch }

/** A request that has waited in the replica, and may now continue. */
export type ResumedRequestEvent = Extract<ReplicaEvent, { type: 'read' | 'cleared-read' | 'released-write' }>

/** A record of the write-ahead log. Recovery replays the records in order. */
export type ReplicaRecord =
  | {
      readonly type: 'entries'
      /** The batch has at least one entry. */
      readonly entries: EntryBatch
      /**
       * Set only during recovery, if an entry cannot be decoded: the reason. `entries` then has an empty
       * placeholder for it.
       */
      readonly unreadable?: string
    }
  /** Discards all entries after this position. */
  | { readonly type: 'truncate'; readonly to: LogPosition }
  /** Discards all earlier records. The state now comes from a snapshot at this position. */
  | { readonly type: 'reset'; readonly to: LogPosition }
  /** All entries up to this position have committed. This is only a hint, so it causes no sync. */
  | { readonly type: 'commit'; readonly position: LogPosition }
  /** This replica is a serving member since this epoch. */
  | { readonly type: 'member'; readonly epoch: Epoch }
  /**
   * A record of a replication protocol other than the chain, such as Raft. Only that protocol can decode
   * `payload`. These records are numbered consecutively in `to.seq`. With `needsSync`, the record counts as
   * durable only when it is synced, whatever the cluster's durability is.
   */
  | {
      readonly type: 'encoded'
      readonly to: LogPosition
      readonly payload: Uint8Array
      readonly needsSync?: boolean
    }

/**
 * The effects that a replica requests, and that the runtime performs in order. The core has no socket, file
 * or timer. Extensions add their own effects with `declare module`.
 */
export interface ReplicaOutbox {
  /**
   * Appends a record to the write-ahead log. A `durable` event later reports the position of an `entries`,
   * `truncate`, `reset` or `encoded` record.
   */
  persist(record: ReplicaRecord): void
  /** Starts to read the first entries of a range from the log on the disk. One `log-read` event follows. */
  readLog?(range: { readonly after: Seq; readonly upTo: Seq }): void
  send(to: ServerId, message: ChainMessage): void
  /**
   * Whether one more `append` with entries, or one more snapshot page, may be sent to the server `to` now.
   * The link may be full, because other chains share it. After a false result, a `flush` event follows when
   * there is room. Default: true.
   */
  maySend?(to: ServerId): boolean
  /**
   * Tells whether a server may only seem silent, because messages to or from it wait behind a transfer that
   * is still in progress. If so, it returns the time up to which the messages have arrived. Otherwise, and by
   * default, it returns null.
   */
  deliveredUntilMs?(server: ServerId): number | null
  /**
   * Asks for a `flush` event at `atMs` at the latest. It may be called only during a `flush`, and the next
   * `flush` cancels the request. If this method is absent, the work waits for the next event.
   */
  flushAt?(atMs: Millis): void
  /** Answers a client: exactly once per request, unless the client no longer waits for it. */
  reply(request: RequestId, result: WriteResult | ReadResult | ChangefeedPage | Failure): void
  /**
   * Asks the server's scheduler to continue a request later. One event may release thousands of waiting
   * requests, and handling all at once would block the server.
   *
   * The request comes back as `event` when the scheduler next serves its client. Deferred requests keep their
   * order, and run before that client's newer requests. If this method is absent, the core handles the
   * request at once.
   */
  defer?(event: ResumedRequestEvent): void
  /** Whether the client still waits for the reply to a request. Default: true. */
  isWanted?(request: RequestId): boolean
  /** Sends a report to the manager (docs/internals/failover.md). It replaces the previous report. */
  report(report: ReplicaReport): void
  /**
   * Whether the store's disk has not kept up with its changes, so that they collect in memory. After a true
   * result, a `flush` event follows when the disk has written some of them. Default: false.
   */
  isStoreBehind?(): boolean
  /** Starts to write the store to the disk. Each call later causes one `store-flushed` event, in order. */
  flushStore(): void
  /**
   * Empties the store, and keeps its old content and `entries` aside for the operator. Returns false if the
   * disk has no room for that. In that case, the content of a `damaged` store is discarded, and a `diverged`
   * store is left as it is. The content of an `unopenable` store is always kept.
   */
  setStoreAside?(cause: 'damaged' | 'unopenable' | 'diverged', entries?: readonly Entry[]): boolean
  /** Marks this replica's data as damaged. A `damaged` event follows, unless the data was marked already. */
  reportDamage?(reason: string): void
  /**
   * Whether the operator has marked this replica as damaged, so that its rows may be discarded. Default:
   * false.
   */
  isMarkedByOperator?(): boolean
  /** Clears the damage mark, because a checked snapshot has durably replaced the data. */
  reportRepair?(): void
  /**
   * Tells the operator that the repair of a row has begun or ended, and makes the store's changes durable.
   * A row is `replaced` if it was stale, and now has the newest version.
   */
  reportRow?(row: RowId, state: 'damaged' | 'repaired' | 'replaced'): void
  /** Writes one line to the operator's log. */
  note(text: string): void
}
