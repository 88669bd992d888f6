/** Runs the cores of replicas in a data server. */

import { replicaStatus } from '../../chain/configuration.ts'
import type { DeferredEvent, Holder, LogRecord, Outbox, ReplicaEvent } from '../../chain/events.ts'
import { expiresSoon, waitsForNothing } from '../../chain/housekeeping.ts'
import type { ChainLimits } from '../../chain/limits.ts'
import type { ProgramRunner } from '../../chain/programs/programs.ts'
import { restoreReplica } from '../../chain/recovery/restore.ts'
import { bytesOnWay } from '../../chain/recovery/snapshot-outgoing.ts'
import { isDamaged } from '../../chain/recovery/unreadable.ts'
import { createReplica, type Replica } from '../../chain/state.ts'
import { step } from '../../chain/step.ts'
import type { Addressee, ChainConfig } from '../../protocol/chain-config.ts'
import type { ChainMessage } from '../../protocol/chain-messages.ts'
import type { ReplicaReport, Replication, ServerRegistration } from '../../protocol/cluster.ts'
import type { ChangesResult, Failure, ReadResult, WriteResult } from '../../protocol/commands.ts'
import { entryBytes } from '../../protocol/entry.ts'
import {
  asEpoch,
  type ChainId,
  type Epoch,
  type Incarnation,
  type Key,
  type Millis,
  NO_SEQ,
  type Position,
  type RequestId,
  type Seq,
  type ServerId,
} from '../../protocol/ids.ts'
import type { ReplicaStatus } from '../../protocol/status.ts'
import type { Logger } from '../../runtime/logger.ts'
import type { Scheduler } from '../scheduler.ts'
import type { ChainLog } from '../storage/chain-log.ts'
import type { DeferredStore } from '../storage/deferred-store.ts'
import type { LinkShares } from './link-shares.ts'

/** A new entry is written to the log, sent to the successor, and applied to the store. */
const ENTRY_COPIES = 3

/** Answers requests that came in by one of the server's listeners. */
export interface Answers {
  reply(request: RequestId, result: WriteResult | ReadResult | ChangesResult | Failure): void
  /** Returns whether anybody still waits for this answer. */
  isWanted(request: RequestId): boolean
  /** Goes on with a request when the scheduler gives its connection time, unless nobody wants it by then. */
  later(request: RequestId, piece: () => void): void
  /** Asks a client to return a delegation. Absent: this listener delegates nothing. */
  recall?(holder: Holder, chain: ChainId, key: Key): void
}

/** The parts of a data server that its replicas use directly. */
export interface HostServer {
  readonly iteration: { touch(hosted: HostedReplica): void; readonly hasTime: boolean }
  readonly scheduler: Scheduler
  readonly log: Pick<ChainLog, 'append' | 'onStoreFlushed'>
  /** Takes messages for other servers until the turn ends. */
  readonly peers: { toServer(to: ServerId, chain: ChainId, message: ChainMessage): void }
  /** Sends a message to a replica of another chain: the one at this server, or the chain's head. */
  tellChain(chain: ChainId, to: Addressee, message: ChainMessage): void
  /** Whether the log is synced before anything in it counts as durable. */
  isSynced(): boolean
  /** Limits what all chains together have on the way to another server. */
  readonly shares: LinkShares
  /** Answers native clients. Their requests have numbers above zero. */
  readonly clients: Answers
  /** Answers the other listeners of this process. Their requests have numbers below zero. */
  readonly local: Answers
  readonly logger: Logger
  readonly onReport: (chain: ChainId, report: ReplicaReport) => void
  readonly onStorageFailed: (error: Error) => void
  /** Ends the process: an error that nobody expects was thrown outside of any call. */
  readonly onBug: (error: unknown) => void
}

/**
 * One replica at work in a data server, whichever protocol replicates it. The server gives it what arrived in
 * a turn, and then ends the turn.
 */
export interface HostedReplica {
  readonly chain: ChainId
  readonly store: DeferredStore
  /** The configuration as peers and clients are told it; null until there is one. */
  readonly config: ChainConfig | null
  /**
   * What the disk holds for the manager to know; null if it must not count (see `ServerRegistration.holds`).
   */
  readonly held: ServerRegistration['holds'][ChainId] | null
  readonly status: ReplicaStatus
  /** A count that grows whenever a write gets its position in the log. */
  readonly writesLogged: number
  /** Whether nothing has changed since the last tick, and the next one may come late. Absent: it may not. */
  readonly isIdle?: boolean
  /** Whether a read, or a question on behalf of one, has come lately. */
  readonly hasReaders?: boolean
  /** Takes the records of the log, before any other call. */
  restore(records: readonly LogRecord[]): void
  /** Tells the core what time it is, which causes nothing by itself. */
  setClock(nowMs: Millis, wallMs: Millis): void
  step(event: ReplicaEvent): void
  /**
   * Ends the turn. Messages that the flush itself causes, such as a reply to oneself, leave with the turn.
   */
  flush(): void
  /** The store would survive a power cut up to here, and so would this `memberEpoch`. */
  onStoreFlushed(applied: Position, memberEpoch: Epoch): void
}

export interface HostOptions {
  readonly chain: ChainId
  readonly self: ServerId
  readonly incarnation: Incarnation
  readonly store: DeferredStore
  readonly limits: Partial<ChainLimits>
  readonly programRunner: ProgramRunner
  readonly server: HostServer
}

export type MakeHost = (options: HostOptions) => HostedReplica

/**
 * The outbox of one replica's core: what the core wants goes straight to the part of the server that does it.
 */
export abstract class OutboxHost implements HostedReplica, Outbox {
  readonly chain: ChainId
  readonly store: DeferredStore
  protected readonly server: HostServer
  #touched = false
  /** Whether its background work has had to wait for the next iteration. */
  #isPostponed = false
  #ticksSinceRead = 0

  constructor(options: HostOptions) {
    this.chain = options.chain
    this.store = options.store
    this.server = options.server
  }

  abstract readonly config: ChainConfig | null
  abstract readonly held: HostedReplica['held']
  abstract readonly status: ReplicaStatus
  abstract readonly writesLogged: number
  abstract restore(records: readonly LogRecord[]): void
  /** Makes one step of the core. */
  protected abstract run(event: ReplicaEvent): void

  setClock(nowMs: Millis, wallMs: Millis): void {
    this.run({ type: 'clock', nowMs, wallMs })
  }

  get hasReaders(): boolean {
    return this.#ticksSinceRead < 2
  }

  step(event: ReplicaEvent): void {
    if (event.type === 'tick') this.#ticksSinceRead++
    else if (event.type === 'read' || (event.type === 'message' && event.message.type === 'version-query'))
      this.#ticksSinceRead = 0
    this.run(event)
    this.#touch()
  }

  #touch(): void {
    if (this.#touched) return
    this.#touched = true
    this.server.iteration.touch(this)
  }

  onStoreFlushed(applied: Position, memberEpoch: Epoch): void {
    this.server.log.onStoreFlushed(this.chain, applied.seq, memberEpoch)
  }

  flush(): void {
    this.run({ type: 'flush' })
    this.#touched = false
    if (this.#isPostponed) this.#touch()
    this.#isPostponed = false
  }

  mayWork(): boolean {
    this.#isPostponed = !this.server.iteration.hasTime
    return !this.#isPostponed
  }

  persist(record: LogRecord): void {
    if (record.type === 'entry') this.server.scheduler.spendBytes(ENTRY_COPIES * entryBytes(record.entry))
    this.server.log.append(this.chain, record)
  }

  send(to: ServerId, message: ChainMessage): void {
    this.server.peers.toServer(to, this.chain, message)
  }

  tellChain(chain: ChainId, to: Addressee, message: ChainMessage): void {
    this.server.tellChain(chain, to, message)
  }

  isSynced(): boolean {
    return this.server.isSynced()
  }

  isWanted(request: RequestId): boolean {
    return this.#askersOf(request).isWanted(request)
  }

  reply(request: RequestId, result: WriteResult | ReadResult | ChangesResult | Failure): void {
    this.#askersOf(request).reply(request, result)
  }

  defer(event: DeferredEvent): void {
    this.later(event.request, () => this.step(event))
  }

  later(request: RequestId, piece: () => void): void {
    this.#askersOf(request).later(request, piece)
  }

  recall(holder: Holder, key: Key): void {
    this.server.clients.recall?.(holder, this.chain, key)
  }

  #askersOf(request: RequestId): Answers {
    return request < 0 ? this.server.local : this.server.clients
  }

  report(report: ReplicaReport): void {
    this.server.onReport(this.chain, report)
  }

  flushStore(): void {
    this.store
      .flush()
      .then(() => this.config?.removed || this.step({ type: 'store-flushed' }), this.server.onStorageFailed)
      .catch(this.server.onBug)
  }

  note(text: string): void {
    this.server.logger.info({ chain: this.chain }, text)
  }
}

/** Runs the core of one chain's replica. */
export class ReplicaHost extends OutboxHost {
  readonly replica: Replica
  /** The state just before the last tick. */
  #ticked: { readonly last: Seq; readonly config: ChainConfig | null } | null = null
  #wasIdle = false

  constructor(options: HostOptions & { readonly tailReadsOnly?: boolean }) {
    super(options)
    this.replica = createReplica(options)
  }

  get config(): ChainConfig | null {
    return this.replica.config
  }

  get held(): HostedReplica['held'] {
    return heldBy(this.replica)
  }

  get status(): ReplicaStatus {
    return replicaStatus(this.replica)
  }

  get writesLogged(): number {
    return this.replica.counters.writes
  }

  restore(records: readonly LogRecord[]): void {
    restoreReplica(this.replica, records, this)
  }

  get isIdle(): boolean {
    return this.#wasIdle && this.#isUnchanged
  }

  get #isUnchanged(): boolean {
    const { log, config } = this.replica
    return this.#ticked?.last === log.last && this.#ticked.config === config && waitsForNothing(this.replica)
  }

  protected run(event: ReplicaEvent): void {
    if (event.type === 'tick') {
      this.#wasIdle = this.#isUnchanged && !expiresSoon(this.replica)
      this.#ticked = { last: this.replica.log.last, config: this.replica.config }
    }
    step(this.replica, event, this)
  }

  override flush(): void {
    super.flush()
    this.#noteOnWay()
  }

  maySend(to: ServerId): boolean {
    this.#noteOnWay()
    return this.server.shares.maySend(this.chain, to)
  }

  #noteOnWay(): void {
    const { downstream } = this.replica
    this.server.shares.note(
      this.chain,
      downstream?.server ?? null,
      downstream === null ? 0 : bytesOnWay(downstream),
    )
  }
}

/**
 * Returns what a registration may say about a replica's disk. Null if the replica never served or is no whole
 * copy.
 */
export function heldBy(replica: Replica): HostedReplica['held'] {
  const { store, log, incoming } = replica
  if (store.meta.memberEpoch === 0 || incoming !== null) return null
  // A chain that was served but never written to must also come back after a power cut.
  const epoch = Math.max(store.meta.memberEpoch, log.lastPosition.epoch)
  const held = { epoch: asEpoch(epoch), last: log.last, commit: log.commit.seq }
  return isDamaged(replica) ? { ...held, unreadable: replica.unread?.seq ?? NO_SEQ } : held
}

/** @throws {Error} the protocol is not the chain's, so that `makeHost` must bring it. */
export function chainHosts(replication: Replication): MakeHost {
  if (replication === 'craq') return (options) => new ReplicaHost(options)
  if (replication === 'chain') return (options) => new ReplicaHost({ ...options, tailReadsOnly: true })
  throw new Error(`a cluster with --replication ${replication}: this server was started without it`)
}
