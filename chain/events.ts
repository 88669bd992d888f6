import type { Addressee, ChainConfig } from '../protocol/chain-config.ts'
import type { ChainMessage } from '../protocol/chain-messages.ts'
import type { RequestIdentity } from '../protocol/client-messages.ts'
import type { ReplicaReport } from '../protocol/cluster.ts'
import type {
  ChangesCommand,
  ChangesResult,
  Failure,
  ReadCommand,
  ReadOptions,
  ReadResult,
  WriteCommand,
  WriteResult,
} from '../protocol/commands.ts'
import type { Entry } from '../protocol/entry.ts'
import type {
  ChainId,
  Epoch,
  Incarnation,
  Key,
  Millis,
  Position,
  RequestId,
  Seq,
  ServerId,
} from '../protocol/ids.ts'

/** The client that has a delegation, and its call whose reply brought it. */
export interface Holder {
  readonly client: string
  readonly call: number
}

/** A message or entry that could not be read, and the reason. */
export interface Unreadable {
  /** Seq of the entry; 0: it was another message. */
  readonly seq: Seq
  readonly reason: string
}

/** Everything that can happen to one replica. */
export type ReplicaEvent =
  /**
   * The time, told after a batch of events has arrived and before any of them is handled. A lease that is
   * valid at that moment covers the reads that arrived before it, however long the process is paused
   * afterwards.
   */
  | { readonly type: 'clock'; readonly nowMs: Millis; readonly wallMs: Millis }
  /** The time for retries, heartbeats and expiry. It comes every few tens of milliseconds. */
  | { readonly type: 'tick' }
  | { readonly type: 'message'; readonly from: ServerId; readonly message: ChainMessage }
  | {
      readonly type: 'write'
      readonly request: RequestId
      /** The owner of the request, as `ownerOf` names it. A client session is of use to its owner alone. */
      readonly owner: string
      readonly identity: RequestIdentity | null
      readonly command: WriteCommand
    }
  | {
      readonly type: 'read'
      readonly request: RequestId
      readonly command: ReadCommand
      readonly options: ReadOptions
      /** The client that asks for a delegation of the only key. Absent: nobody does. */
      readonly holder?: Holder
      /** Set once the head has given its verdict on this read: keys that expire later may be shown. */
      readonly verdictAtWallMs?: Millis | undefined
    }
  /** A strong read that has waited may be answered from the clean store, as was found out in `epoch`. */
  | {
      readonly type: 'cleared-read'
      readonly request: RequestId
      readonly command: ReadCommand
      readonly options: ReadOptions
      readonly epoch: Epoch
      /** Whether the tail has named a commit point after the read began. Absent: it has not. */
      readonly isAsked?: boolean
      /**
       * Whether the chain that takes over the read's slots has not written them yet (`slots/slot-reads.ts`).
       */
      readonly isConfirmed: boolean
      readonly verdictAtWallMs?: Millis | undefined
    }
  /** A client has returned a delegation. */
  | { readonly type: 'returned'; readonly key: Key; readonly holder: Holder }
  /** A client watches for changes (see `changefeed/`). */
  | { readonly type: 'changes'; readonly request: RequestId; readonly command: ChangesCommand }
  /**
   * Everything persisted up to this log position would survive a power cut. `rewrites` counts the `truncate`
   * and `reset` records of this incarnation up to there. An entry may come back after a truncation, and a
   * sync that began earlier says nothing about its second copy.
   */
  | { readonly type: 'durable'; readonly position: Position; readonly rewrites: number }
  /** The store would survive a power cut with everything that it held when `flushStore` was called. */
  | { readonly type: 'store-flushed' }
  | { readonly type: 'config'; readonly config: ChainConfig }
  /** The server's lease now ends at this time (ARCHITECTURE §5). 0: it has none. */
  | { readonly type: 'lease'; readonly untilMs: Millis }
  /** The coordinator session has expired, and this incarnation with it. */
  | { readonly type: 'session-lost' }
  /** A new session begins a new incarnation: the replica waits to be admitted again. */
  | { readonly type: 'incarnation'; readonly incarnation: Incarnation }
  /**
   * The link to this server broke, so messages on the way may be lost. `unreadable`: it broke because of this
   * unreadable entry.
   */
  | { readonly type: 'peer-down'; readonly server: ServerId; readonly unreadable?: Unreadable }
  /** The disk has failed or is full, so nothing more may be acknowledged. */
  | { readonly type: 'storage-failed'; readonly reason: string }
  /** The iteration ends: what the batch has caused is sent in one piece. */
  | { readonly type: 'flush' }

export type ExtensionEvent = Extract<ReplicaEvent, { type: 'returned' | 'changes' | 'store-flushed' }>

const CORE_MESSAGES = [
  'append',
  'ack',
  'version-query',
  'version-reply',
  'barrier',
  'barrier-reply',
  'link-request',
  'link-accept',
  'snapshot-page',
  'snapshot-ack',
  'config',
  'config-request',
] as const
const CORE_MESSAGE_SET: ReadonlySet<string> = new Set(CORE_MESSAGES)

export type CoreMessage = Extract<ChainMessage, { type: (typeof CORE_MESSAGES)[number] }>
export type ExtensionMessage = Exclude<ChainMessage, CoreMessage>

export const isCoreMessage = (message: ChainMessage): message is CoreMessage =>
  CORE_MESSAGE_SET.has(message.type)

type Asked<Type> = Omit<Extract<ReplicaEvent, { type: Type }>, 'type'>
export type ClientRead = Asked<'read'>
export type ClientWrite = Asked<'write'>
export type ClientRequest = ClientRead | ClientWrite
export type ClearedRead = Asked<'cleared-read'>

/** A read that waits in the replica. */
export interface WaitingRead {
  readonly request: RequestId
  readonly command: ReadCommand
  readonly options: ReadOptions
  readonly since: Millis
  readonly verdictAtWallMs?: ClientRead['verdictAtWallMs']
}

/** A read that is about to be answered from the clean store. */
export type Answerable = ClientRead & {
  /** The tail has named a commit point after the read began, so it does not matter which keys are dirty. */
  readonly isAsked?: boolean
  /** The chain that takes over the read's slots has not written them yet (`slots/slot-reads.ts`). */
  readonly isConfirmed?: boolean
}

/** A request that has waited in the replica, and may go on now. */
export type DeferredEvent = Extract<ReplicaEvent, { type: 'read' | 'write' | 'cleared-read' }>

/** A record of the write-ahead log. The order counts. */
export type LogRecord =
  | {
      readonly type: 'entry'
      readonly entry: Entry
      /**
       * Set only when the log is read back: why the entry cannot be read. `entry` is an empty one in its
       * place.
       */
      readonly unreadable?: string
    }
  /** Everything above this position is void. */
  | { readonly type: 'truncate'; readonly to: Position }
  /** Everything before is void: the state comes from a snapshot at this position. */
  | { readonly type: 'reset'; readonly to: Position }
  /** A hint, never synced for its own sake: everything up to here is committed. */
  | { readonly type: 'commit'; readonly position: Position }
  /** This replica is a serving member since this epoch. */
  | { readonly type: 'member'; readonly epoch: Epoch }
  /** A record of another protocol, in its own bytes. Its `seq`s are consecutive. */
  | { readonly type: 'encoded'; readonly to: Position; readonly payload: Uint8Array }

/** The effects that the runtime must carry out, in order. The core holds no socket, file or timer. */
export interface Outbox {
  /**
   * Appends to the local log. `durable` answers `entry`, `truncate`, `reset` and `encoded` with the position
   * that they name.
   */
  persist(record: LogRecord): void
  send(to: ServerId, message: ChainMessage): void
  /** Sends a message to replicas of another chain. Absent: this world has one chain. */
  tellChain?(chain: ChainId, to: Addressee, message: ChainMessage): void
  /**
   * Whether one more message with entries, or one more page, may be sent there now. Other chains use the same
   * link. After a no, a `flush` follows as soon as it may. Absent: it always may.
   */
  maySend?(to: ServerId): boolean
  /**
   * Whether a step of background work may begin now. Other chains use the same event loop. After a no, a
   * `flush` follows in the next iteration. Absent: it always may.
   */
  mayWork?(): boolean
  /** Answers a client: exactly once per request, unless the client no longer waits for it. */
  reply(request: RequestId, result: WriteResult | ReadResult | ChangesResult | Failure): void
  /**
   * Gives a request back, because one event may end the wait of thousands. It comes again as this event when
   * its client is served next: in the order of these calls, and before that client's newer requests. Absent:
   * the core handles it at once.
   */
  defer?(event: DeferredEvent): void
  /** Asks a client to return a delegation. Absent: nobody gets any. */
  recall?(holder: Holder, key: Key): void
  /** Whether anybody still waits for the answer to a request. Absent: somebody always does. */
  isWanted?(request: RequestId): boolean
  /** Tells the manager (ARCHITECTURE §4). It replaces the last report. */
  report(report: ReplicaReport): void
  /**
   * Whether everything that counts as durable now would survive a power cut of all machines. Absent: it would
   * not.
   */
  isSynced?(): boolean
  /** Makes the store durable. One `store-flushed` answers each call, in order. */
  flushStore(): void
  /** Writes one line to the operator's log. */
  note(text: string): void
}
