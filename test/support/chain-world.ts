import type { CacheDelegationHolder, ReplicaEvent, ReplicaRecord } from '../../chain/events.ts'
import type { ReplicaOptions } from '../../chain/extensions/create-replica.ts'
import type { ChainLimits } from '../../chain/limits.ts'
import type { ChainConfig } from '../../protocol/chain-config.ts'
import type { ChainMessage } from '../../protocol/chain-messages.ts'
import type { EarlyAnswer } from '../../protocol/client-messages.ts'
import type { ReplicaReport } from '../../protocol/cluster.ts'
import type { EntryBatch } from '../../protocol/codec/entry-batch.ts'
import type { Failure, ReadResult, WriteResult } from '../../protocol/commands.ts'
import type { Entry } from '../../protocol/entry.ts'
import {
  asChainId,
  asEpoch,
  asIncarnation,
  asMillis,
  asServerId,
  type Key,
  type RequestId,
  type RowId,
  type Seq,
  type ServerId,
} from '../../protocol/ids.ts'
import { ChainLogIndex } from '../../storage/chain-log/log-index.ts'
import { deepFreeze } from '../../workbench/sim/deep-freeze.ts'
import { Rng } from '../../workbench/sim/kernel/rng.ts'
import { checkNeighbourInvariants } from '../../workbench/sim/rules/neighbours.ts'
import { FAR_FUTURE_MS, type ProtocolCore, StandaloneReplica } from './bare-replica.ts'
import { IterationStore } from './iteration-store.ts'

export const CHAIN = asChainId('c0')

export interface WorldOptions {
  readonly seed: number
  readonly servers: number
  /** Number of servers in the first configuration, all of them serving. */
  readonly members: number
  readonly limits?: Partial<ChainLimits>
  /** An rng to use instead of the one from the seed. */
  readonly rng?: Rng
  /** Creates the replica's core. Default: the CRAQ core. */
  readonly core?: (options: ReplicaOptions) => ProtocolCore
  /**
   * True if replicas receive entries in parallel, as backups do. The checks between neighbours in the chain
   * are then skipped.
   */
  readonly siblings?: boolean
}

/** An effect that a replica asked its server to carry out. */
export type Effect =
  | { readonly type: 'persist'; readonly record: ReplicaRecord }
  | { readonly type: 'send'; readonly to: ServerId; readonly message: ChainMessage }
  | {
      readonly type: 'reply'
      readonly request: RequestId
      readonly result: WriteResult | ReadResult | Failure
    }
  | { readonly type: 'report'; readonly report: ReplicaReport }
  | { readonly type: 'recall'; readonly holder: CacheDelegationHolder; readonly key: Key }
  | { readonly type: 'early-answer'; readonly client: string; readonly answer: EarlyAnswer }
  | { readonly type: 'flush-store' }
  | { readonly type: 'read-log'; readonly after: Seq }
  | { readonly type: 'damage'; readonly reason: string }
  | { readonly type: 'row'; readonly row: RowId; readonly state: 'damaged' | 'repaired' | 'replaced' }

/** The messages in flight from one server to another, in order. */
export interface Link {
  readonly from: ChainServer
  readonly to: ChainServer
  readonly messages: ChainMessage[]
}

/** One server: a replica whose effects the world observes, and the coordinator's view of that server. */
export class ChainServer extends StandaloneReplica<IterationStore> {
  leased = false
  /** Whether the coordinator has expired this incarnation's session. The server may not know it yet. */
  expired = false
  clockOffset = 0
  /** How far its wall clock is ahead of true time, in ms. */
  wallOffset = 0
  /** Finished syncs that the core has not been notified of yet. */
  readonly synced: Extract<ReplicaEvent, { type: 'durable' }>[] = []
  readonly requests = new Set<RequestId>()
  hasSlowDisk = false
  /** The damage mark on the disk. */
  mark: string | null = null
  /** The real index of the log on the disk. It stays empty unless the world `retainsLogs`. */
  readonly logIndex: ChainLogIndex
  /** The read of the log that is under way. */
  logRead: { readonly after: Seq; readonly upTo: Seq } | null = null
  /** Every entry that was written to the log, by its epoch and seq. */
  readonly #written = new Map<string, EntryBatch>()
  readonly #world: ChainWorld

  constructor(world: ChainWorld, self: ServerId, { limits = {}, core }: WorldOptions) {
    const logOnDisk = new ChainLogIndex()
    super({ chain: CHAIN, self, store: new IterationStore(), limits, core, logOnDisk })
    this.logIndex = logOnDisk
    this.#world = world
    this.store.onApply = (entry) => world.onCommitted?.(entry)
  }

  protected get clock() {
    return {
      nowMs: this.#world.nowMs + this.clockOffset,
      wallMs: 1_000_000 + this.#world.nowMs + this.wallOffset,
    }
  }

  override handle(event: ReplicaEvent): void {
    if ('request' in event) this.requests.add(event.request)
    super.handle(deepFreeze(event))
  }

  protected override tellDamage(): void {
    super.tellDamage()
    if (this.mark !== null && this.replica?.damage === null)
      this.handle({ type: 'damaged', reason: this.mark })
  }

  override endIteration(): void {
    super.endIteration()
    this.store.endIteration()
    this.#world.afterIteration(this)
  }

  protected override append(record: ReplicaRecord): void {
    super.append(deepFreeze(record))
    this.#show({ type: 'persist', record })
    if (!this.#world.retainsLogs) return
    if (record.type === 'reset') this.logIndex.continueAt(record.to)
    if (record.type !== 'entries') return
    const { epoch, seq } = record.entries.lastPosition
    this.#written.set(`${epoch}/${seq}`, record.entries)
    this.logIndex.add(record.entries, this.log.lastPosition, 0)
  }

  readLog(range: { readonly after: Seq; readonly upTo: Seq }): void {
    this.logRead = range
    this.#show({ type: 'read-log', after: range.after })
  }

  /** Ends the read of the log, with up to two entries. If it `fails`, the disk has lost all entries. */
  endLogRead(fails = false): void {
    if (this.logRead === null) return
    const { after, upTo } = this.logRead
    this.logRead = null
    if (fails) this.logIndex.dropBefore(Infinity)
    const batches = [after + 1, after + 2]
      .filter((seq) => seq <= upTo && this.logIndex.spanAt(after + 1) !== null)
      .flatMap((seq) => this.#written.get(`${this.logIndex.epochAt(seq)}/${seq}`) ?? [])
    this.iterate([{ type: 'log-read', batches }])
  }

  override flushStore(): void {
    super.flushStore()
    this.#show({ type: 'flush-store' })
  }

  send(to: ServerId, message: ChainMessage): void {
    this.#world.link(this, { id: to }).push(deepFreeze(message))
    this.#show({ type: 'send', to, message })
  }

  reply(request: RequestId, result: WriteResult | ReadResult | Failure): void {
    this.#show({ type: 'reply', request, result: deepFreeze(result) })
    if (!this.requests.delete(request)) throw new Error(`${this.id} answers request ${request} twice`)
  }

  report(report: ReplicaReport): void {
    this.#show({ type: 'report', report: deepFreeze(report) })
  }

  isStoreBehind(): boolean {
    return this.hasSlowDisk
  }

  reportRepair(): void {
    this.mark = null
  }

  recall(holder: CacheDelegationHolder, key: Key): void {
    this.#show({ type: 'recall', holder, key })
  }

  answerEarly(client: string, answer: EarlyAnswer): void {
    this.#show({ type: 'early-answer', client, answer })
  }

  get scrubConditions() {
    return { order: this.#world.scrubOrder, isBusy: false, runningCount: 1 }
  }

  reportRow(row: RowId, state: 'damaged' | 'repaired' | 'replaced'): void {
    if (this.mark === null) this.#show({ type: 'row', row, state })
  }

  override reportDamage(reason: string): void {
    if (this.mark !== null) return
    this.mark = reason
    this.#show({ type: 'damage', reason })
  }

  note(): void {}

  #show(effect: Effect): void {
    this.#world.onEffect?.(this, effect)
  }
}

/**
 * A simulation of one chain: real replica code, with a network, disks and processes that can fail. A message
 * is lost only when the link between its two servers breaks. A crash loses a part of the unsynced data. The
 * same seed and calls give the same run.
 */
export class ChainWorld {
  readonly rng: Rng
  readonly servers: readonly ChainServer[]
  readonly configs: ChainConfig[] = []
  /** Called whenever a replica applies an entry to its store. */
  onCommitted: ((entry: Entry) => void) | null = null
  onEffect: ((server: ChainServer, effect: Effect) => void) | null = null
  /** Called at the end of each iteration of a server's event loop. */
  onIteration: ((server: ChainServer) => void) | null = null
  nowMs = 1000
  /** The id of the operator's order to scrub now. */
  scrubOrder: string | null = null
  /** Whether the entries that have left memory can be read from the disk. */
  retainsLogs = false
  readonly #queues = new Map<string, Link>()
  readonly #siblings: boolean
  #requests = 0

  constructor(options: WorldOptions) {
    this.rng = options.rng ?? new Rng(options.seed)
    this.#siblings = options.siblings ?? false
    this.servers = Array.from(
      { length: options.servers },
      (_, i) => new ChainServer(this, asServerId(`n${i + 1}`), options),
    )
    for (const from of this.servers) {
      for (const to of this.servers) {
        if (from !== to) this.#queues.set(`${from.id} ${to.id}`, { from, to, messages: [] })
      }
    }
    this.configs.push({
      chain: CHAIN,
      epoch: asEpoch(1),
      members: this.servers
        .slice(0, options.members)
        .map(({ id }) => ({ server: id, incarnation: asIncarnation(1), serving: true, leaving: false })),
      joining: null,
      slots: [[0, 16_383]],
    })
    for (const server of this.servers) this.start(server)
  }

  get config(): ChainConfig {
    const config = this.configs.at(-1)
    if (config === undefined) throw new Error('there is no configuration')
    return config
  }

  server(id: ServerId): ChainServer {
    const server = this.servers.find((candidate) => candidate.id === id)
    if (server === undefined) throw new Error(`there is no server ${id}`)
    return server
  }

  nextRequest(): RequestId {
    return ++this.#requests as RequestId
  }

  afterIteration(server: ChainServer): void {
    const { replica } = server
    if (replica !== null && !this.#siblings)
      checkNeighbourInvariants(replica, (name) => this.server(asServerId(name)).replica)
    this.onIteration?.(server)
  }

  // ---- the network ----

  get links(): readonly Link[] {
    return [...this.#queues.values()]
  }

  /** Returns the links that have messages in flight to a running server. */
  busyLinks(): Link[] {
    return this.links.filter(({ to, messages }) => to.up && messages.length > 0)
  }

  link(from: ChainServer, to: Pick<ChainServer, 'id'>): ChainMessage[] {
    return this.#queues.get(`${from.id} ${to.id}`)?.messages ?? []
  }

  /** Removes the next `count` messages from a link, and returns them as events. */
  take(link: Link, count: number): ReplicaEvent[] {
    return link.messages
      .splice(0, count)
      .map((message) => ({ type: 'message', from: link.from.id, message }) as const)
  }

  /** Breaks the link between two servers. The last messages in flight in each direction are lost. */
  breakLink(a: ChainServer, b: ChainServer): void {
    for (const queue of [this.link(a, b), this.link(b, a)]) queue.length = this.rng.below(queue.length + 1)
    a.iterate([{ type: 'peer-down', server: b.id }])
    b.iterate([{ type: 'peer-down', server: a.id }])
  }

  // ---- disks ----

  /** Syncs a part or all of the log. `tellSynced` notifies the core, perhaps much later. */
  sync(server: ChainServer, count = server.log.unsynced): void {
    server.log.onSynced(Math.min(server.log.durablePosition + count, server.log.lastPosition))
    const synced = server.log.durableEvent()
    if (synced !== null && server.up) server.synced.push(synced)
  }

  tellSynced(server: ChainServer): void {
    const synced = server.synced.shift()
    if (synced !== undefined) server.iterate([synced])
  }

  flushStore(server: ChainServer): void {
    if (!server.up) return
    server.store.flush()
    const events: ReplicaEvent[] = []
    for (; server.flushes > 0; server.flushes--) events.push({ type: 'store-flushed' })
    if (events.length > 0) server.iterate(events)
  }

  // ---- starts and crashes ----

  start(server: ChainServer): void {
    if (server.up) return
    server.clockOffset = this.rng.below(1_000_000)
    server.wallOffset = server.clockOffset % 300
    server.expired = false
    server.leased = true
    server.start()
    if (this.retainsLogs && server.replica !== null)
      server.logIndex.continueAt(server.replica.log.lastPosition)
  }

  crash(server: ChainServer): void {
    if (!server.up) return
    server.crash()
    server.log.forget(this.rng.below(server.log.unsynced + 1))
    server.store.crash(this.rng)
    server.synced.length = 0
    server.logRead = null
    server.requests.clear()
    for (const other of this.servers) {
      if (other !== server) this.breakLink(server, other)
    }
  }

  expireLease(server: ChainServer): void {
    if (!server.leased) return
    server.leased = false
    server.iterate([{ type: 'lease', untilMs: asMillis(0) }])
  }

  renewLease(server: ChainServer): void {
    if (server.leased || server.expired || !server.up) return
    server.leased = true
    server.iterate([{ type: 'lease', untilMs: FAR_FUTURE_MS }])
  }

  /**
   * Expires a server's session at the coordinator. Its lease must have ended before. The server is not told,
   * and notices only when it opens its next session.
   */
  expireSession(server: ChainServer): void {
    if (server.leased && server.up) throw new Error(`session of ${server.id} expires under a live lease`)
    server.expired = true
    server.leased = false
  }

  tellSessionLost(server: ChainServer): void {
    if (server.expired) server.iterate([{ type: 'session-lost' }])
  }

  openSession(server: ChainServer): void {
    if (!server.expired || !server.up) return
    server.incarnation = asIncarnation(server.incarnation + 1)
    server.expired = false
    server.leased = true
    server.iterate([
      { type: 'incarnation', incarnation: server.incarnation },
      { type: 'lease', untilMs: FAR_FUTURE_MS },
    ])
  }

  // ---- the coordinator ----

  publish(config: ChainConfig): void {
    this.configs.push(deepFreeze(config))
  }

  /**
   * Delivers a chain configuration to a server, as a ZooKeeper watch would. It is the newest one by default,
   * but may be slightly out of date.
   */
  tellConfig(server: ChainServer, config = this.config): void {
    server.iterate([{ type: 'config', config }])
  }
}
