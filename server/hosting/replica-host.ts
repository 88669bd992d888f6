/**
 * The contract between a data server and a replication protocol. The server owns sockets, disk, clock and
 * membership. The protocol decides what is stored, sent and answered. The server assumes no leader, no lease
 * and no order of writes: it knows only this file, and the traits in protocol/replication.ts.
 *
 * A group of replicas is called a chain here, whichever protocol keeps it.
 */
import type { Holder, LogRecord } from '../../chain/events.ts'
import type { ChainLimits } from '../../chain/limits.ts'
import type { ProgramRunner } from '../../chain/programs/programs.ts'
import type { ChainConfig } from '../../protocol/chain-config.ts'
import type { RequestIdentity } from '../../protocol/client-messages.ts'
import type { ServerRegistration } from '../../protocol/cluster.ts'
import type { ChangesCommand, ReadCommand, ReadOptions, WriteCommand } from '../../protocol/commands.ts'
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
} from '../../protocol/ids.ts'
import type { ReplicaMessage } from '../../protocol/peer-messages.ts'
import type { ProtocolTraits } from '../../protocol/replication.ts'
import type { ReplicaStatus } from '../../protocol/status.ts'
import type { ServerContext } from '../context.ts'
import type { DeferredStore } from '../storage/deferred-store.ts'

export interface ReplicationProtocol extends ProtocolTraits {
  readonly makeHost: MakeHost
}

/** Makes the host of one replica. It is called once for each chain that the server has a part in. */
export type MakeHost = (options: HostOptions) => ReplicaHost

export interface HostOptions {
  readonly chain: ChainId
  readonly self: ServerId
  readonly incarnation: Incarnation
  readonly store: DeferredStore
  readonly limits: Partial<ChainLimits>
  readonly programRunner: ProgramRunner
  readonly server: ServerContext
}

/**
 * Runs one replica in a data server. `BaseHost` in replication/ does the part that all protocols share.
 *
 * The server promises:
 * 1. If the disk held something of this chain at the start, `restore` gets its records before any event but
 *    `lease`.
 * 2. `setClock` is called after an event has arrived, and before it is handled. So a lease that is valid by
 *    that time covers the event, however long the process is paused afterwards.
 * 3. The messages of one peer arrive in order and at most once. A link that breaks may lose any of them.
 * 4. A request is of a declared operation, and its keys belong to this chain as far as the server knows. It
 *    may come to any member, because clients have old maps.
 * 5. A host that has called `iteration.touch` gets one `flush` at the end of the iteration. Then its messages
 *    leave, and only then are its records synced.
 *
 * The host promises:
 * 1. It answers each request exactly once, unless nobody waits for the answer any more. A member that does
 *    not take this kind of request answers with a failure that makes the client fetch the map.
 * 2. No answer and no message relies on a record before a `durable` event has covered that record.
 * 3. It acknowledges nothing after `storage-failed`.
 * 4. It never blocks. Long work is cut into pieces for the scheduler.
 * 5. It throws only for a bug. The process ends then.
 */
export interface ReplicaHost {
  readonly chain: ChainId
  /** The committed keys of this replica. Backups and the operator's tools read it. */
  readonly store: DeferredStore
  /**
   * The members as clients are to see them; null until they are known. The epoch must grow with each change.
   * The server writes it to the disk before any message of the iteration leaves.
   */
  readonly config: ChainConfig | null
  /** What the manager may count on if all members are lost; null: nothing (`ServerRegistration.holds`). */
  readonly held: ServerRegistration['holds'][ChainId] | null
  readonly status: ReplicaStatus
  /** The number of keys that clients see; null: it is not known at present. */
  readonly keyCount: number | null
  /** Whether a read has come lately. While none has, the server may block for a quick disk. */
  readonly hasReaders: boolean

  restore(records: readonly LogRecord[]): void
  /** Tells the time, which causes nothing by itself. */
  setClock(nowMs: Millis, wallMs: Millis): void
  step(event: HostEvent): void
  /** Takes a message from a server of this cluster, which need not be a member of this chain. */
  receive(from: ServerId, message: ReplicaMessage): void
  /** Sends in one batch what the events of this iteration have caused. */
  flush(): void
  /** The store would survive a power cut up to here, so the host may release the records that it covers. */
  onStoreFlushed(applied: Position, memberEpoch: Epoch): void

  // The rest is optional. It lets the server save work, or show more.

  /**
   * A count that grows during a `write` event if no later write can overtake that one. A pipeline then goes
   * on without waiting for the answer. Absent: writes are not ordered before they are answered.
   */
  readonly writesOrdered?: number
  /** Whether nothing has changed since the last tick, so that the next one may come late. */
  readonly isIdle?: boolean
  /** How many keys clients may read from their caches on behalf of this replica. */
  readonly delegationCount?: number
  /** How many configurations this replica has adopted since the process started. */
  readonly configurationCount?: number
  /** Whether the store may be out of date for slots that another chain is taking over. */
  readonly isHandingOver?: boolean
  /** Returns the size of the value that a write would find now; -1: the key is absent; null: unknown. */
  newestSize?(key: Key): number | null
}

/** What a server tells a replica. A protocol ignores the events that mean nothing to it. */
export type HostEvent =
  | {
      readonly type: 'read'
      readonly request: RequestId
      readonly command: ReadCommand
      readonly options: ReadOptions
      /** The client that asks for a delegation of the key. Only with the operation `delegations`. */
      readonly holder?: Holder
    }
  | {
      readonly type: 'write'
      readonly request: RequestId
      /** The user who asks, as `ownerOf` names it. */
      readonly owner: string
      /** A write that is repeated with the same identity must take effect once. */
      readonly identity: RequestIdentity | null
      readonly command: WriteCommand
    }
  /** A client watches for changes. Only with the operation `changes`. */
  | { readonly type: 'changes'; readonly request: RequestId; readonly command: ChangesCommand }
  /** A client has returned a delegation. */
  | { readonly type: 'returned'; readonly key: Key; readonly holder: Holder }
  /** It comes about every `tickMs`. */
  | { readonly type: 'tick' }
  /**
   * This replica's records up to the one that names this position would survive a power cut. The position is
   * the replica's own: it need not mean anything at other replicas.
   */
  | { readonly type: 'durable'; readonly position: Position; readonly rewrites: number }
  /** The manager has written this configuration. It may be older than one that the replica knows. */
  | { readonly type: 'config'; readonly config: ChainConfig; readonly reason?: string | null }
  /** The manager will not replace this server before this time. 0: it may do so at any time. */
  | { readonly type: 'lease'; readonly untilMs: Millis }
  /** The coordinator session has expired, and this incarnation with it. */
  | { readonly type: 'session-lost' }
  | { readonly type: 'incarnation'; readonly incarnation: Incarnation }
  /** The link to a server broke. `unreadable` is set if that server sent something that cannot be read. */
  | {
      readonly type: 'peer-down'
      readonly server: ServerId
      readonly unreadable?: { readonly seq: Seq; readonly reason: string }
    }
  | { readonly type: 'storage-failed'; readonly reason: string }
