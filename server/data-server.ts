/**
 * A data server hosts replicas of one or more chains in one process (ARCHITECTURE §8). It feeds everything
 * that arrives in one iteration of the event loop to the cores. When the turn ends, each peer gets one
 * payload and the log one write. It runs in any world that gives it the ports; `openDataServer` gives it the
 * real one.
 */

import { CHAIN_LIMITS } from '../chain/limits.ts'
import { noPrograms } from '../chain/programs/programs.ts'
import type { Replica } from '../chain/state.ts'
import type { ChainNote } from '../coordinator/manager/view.ts'
import { type Addressee, addressed, type ChainConfig } from '../protocol/chain-config.ts'
import type { ChainMessage } from '../protocol/chain-messages.ts'
import { READERS, type ServerRegistration } from '../protocol/cluster.ts'
import { asMillis, asServerId, type ChainId, type Incarnation, type ServerId } from '../protocol/ids.ts'
import type { DataServerStatus } from '../protocol/status.ts'
import type { Address } from '../protocol/transport.ts'
import { asError } from '../runtime/as-error.ts'
import type { ListenerTimes } from './clients/listener-times.ts'
import { LocalCalls } from './clients/local-calls.ts'
import { NativeListener } from './clients/native-listener.ts'
import { SlowHolders } from './clients/slow-holders.ts'
import { ClusterView } from './cluster-view.ts'
import { type DataServerOptions, tickMsOf } from './data-server-options.ts'
import { HostedReplicas } from './hosting/hosted-replicas.ts'
import { LinkShares } from './hosting/link-shares.ts'
import { chainHosts, type HostedReplica, type HostServer, type MakeHost } from './hosting/replica-host.ts'
import { Iteration } from './iteration.ts'
import { KnownConfigurations } from './known-configurations.ts'
import { ListenerTalk } from './listener-talk.ts'
import { Incoming, noteUnread } from './network/incoming.ts'
import { Outgoing } from './network/outgoing.ts'
import type { Carrier, DataServerPorts, ServerWal, StoredRecord } from './ports.ts'
import { Reconfigurations } from './reconfigurations.ts'
import { Scheduler } from './scheduler.ts'
import { ChainLog } from './storage/chain-log.ts'
import { DeferredStore } from './storage/deferred-store.ts'
import { LogDurability } from './storage/durability.ts'
import { Ticker } from './ticker.ts'

const DONE = Promise.resolve()

export class DataServer {
  readonly id: ServerId
  readonly view: ClusterView
  /** The manager's notes on the chains, and the zxid that brought them. Null: none has come yet. */
  managerNotes: { readonly zxid: number; readonly notes: readonly ChainNote[] } | null = null
  readonly clock: DataServerPorts['clock']
  /** Port of this server's http listener, which status pages show. 0: it has none. */
  httpPort = 0
  /** Hears what other servers and clients say. */
  readonly incoming: Incoming
  /** Lets the listeners of all servers tell each other something. */
  readonly listeners: ListenerTalk
  /** Takes requests of this process's other listeners. */
  readonly local: LocalCalls
  /** How long requests take, by listener. */
  readonly listenerTimes = new Map<'native' | 'redis', ListenerTimes>()
  readonly durability: LogDurability
  /** Shares the event loop between all clients. */
  readonly scheduler: Scheduler
  readonly #options: DataServerOptions
  readonly #ports: DataServerPorts
  readonly #makeHost: MakeHost
  readonly #replicas: HostedReplicas
  readonly #wal: ServerWal
  readonly #log: ChainLog
  readonly #iteration: Iteration
  readonly #parts: HostServer
  readonly #shares: LinkShares
  readonly #outgoing = new Outgoing((bytes) => this.scheduler.spendBytes(bytes))
  readonly #listener: NativeListener
  #address: Address | null = null
  #ticker: Ticker | null = null
  #storageError: Error | null = null
  #incarnation: Incarnation
  readonly #configurations: KnownConfigurations
  readonly #reconfigurations: Reconfigurations
  /** When the last delegation of an earlier incarnation has surely ended. */
  #delegatedUntilMs = 0
  #closed = false
  #otherCluster: string | null = null
  /** Messages from one chain to another whose replicas are both here. */
  #ownMessages: { readonly chain: ChainId; readonly message: ChainMessage }[] = []

  /**
   * Recovers what the disk holds. Nothing is served before the coordinator has admitted this incarnation.
   *
   * @throws where the log cannot be read, or a store not be opened.
   */
  constructor(options: DataServerOptions, ports: DataServerPorts) {
    this.id = options.id
    this.clock = ports.clock
    this.#replicas = new HostedReplicas(ports.clock)
    this.#options = options
    this.#ports = ports
    this.scheduler = this.#openScheduler()
    this.#shares = new LinkShares(options.limits?.linkBytesMax ?? CHAIN_LIMITS.linkBytesMax)
    this.#reconfigurations = new Reconfigurations(options.id, ports.logger)
    this.#incarnation = options.incarnation
    const { replication = 'craq' } = options
    this.#makeHost = options.makeHost ?? chainHosts(replication)
    this.view = new ClusterView(READERS[replication], replication === 'craq' || replication === 'chain')
    this.view.clusterId = options.clusterId
    this.#configurations = new KnownConfigurations(this.view, ports.memory)
    this.local = new LocalCalls(this.#replicas, this.view, this.scheduler)
    this.listenerTimes.set('redis', this.local.times)
    const { delegationMs } = { ...CHAIN_LIMITS, ...options.limits }
    this.#listener = new NativeListener({
      view: this.view,
      replicas: this.#replicas,
      outgoing: this.#outgoing,
      status: () => this.status(),
      queueOf: (client) => this.incoming.queueOf(client),
      beginDelegating: () => this.#beginDelegating(),
      slowHolders: new SlowHolders(delegationMs, () => ports.clock.nowMs()),
    })
    // The clients of the incarnation before may still answer reads by themselves.
    if (ports.memory?.delegated === true) this.#delegatedUntilMs = ports.clock.nowMs() + delegationMs
    this.listenerTimes.set('native', this.#listener.times)
    const { wal, writer, records } = ports.openWal({
      onDurable: () => this.#replicas.confirmDurable(this.#log),
      mayBlock: () => !this.#replicas.haveReaders,
      onFailure: (error) => this.failStorage(error),
    })
    this.#wal = wal
    this.durability = new LogDurability(wal, options.fsync)
    this.#log = new ChainLog(wal, writer)
    this.#iteration = this.#openTurn()
    this.listeners = new ListenerTalk({
      self: this.id,
      view: this.view,
      outgoing: this.#outgoing,
      iteration: this.#iteration,
    })
    this.incoming = new Incoming({
      clusterId: options.clusterId,
      view: this.view,
      replicas: this.#replicas,
      clients: this.#listener,
      listeners: this.listeners,
      iteration: this.#iteration,
      logger: ports.logger,
      scheduler: this.scheduler,
      outgoing: this.#outgoing,
      onStranger: (server) => options.onStranger?.(server),
    })
    this.#parts = {
      iteration: this.#iteration,
      log: this.#log,
      shares: this.#shares,
      clients: this.#listener,
      local: this.local,
      scheduler: this.scheduler,
      tellChain: (chain, to, message) => this.#tellChain(chain, to, message),
      isSynced: () => this.durability.policy === 'sync',
      peers: this.#outgoing,
      logger: ports.logger,
      onReport: options.onReport,
      onStorageFailed: (error) => this.failStorage(error),
      onBug: ports.onBug,
    }
    this.#restore(records)
  }

  #restore(records: Iterable<StoredRecord>): void {
    const ports = this.#ports
    const byChain = this.#log.collect(records)
    const chains = new Set([...byChain.keys(), ...ports.storedChains()])
    for (const chain of chains) {
      if (this.#configurations.isRemoved(chain)) {
        this.#remove(chain)
        continue
      }
      const hosted = this.#openHost(chain)
      hosted.restore(byChain.get(chain) ?? [])
      noteUnread(hosted, ports.logger)
    }
  }

  /** Begins to take part. @param address - where peers and clients dial; null where names are enough. */
  listen(carrier: Carrier, address: Address | null): void {
    this.#outgoing.carrier = carrier
    this.#address = address
    this.#ticker = new Ticker(this.#ports.timers, tickMsOf(this.#options), () => this.#onTick())
  }

  get address(): Address | null {
    return this.#address
  }

  get storageError(): Error | null {
    return this.#storageError
  }

  replica(chain: ChainId): Replica | null {
    return this.#replicas.replica(chain)
  }

  /** Returns how many keys clients see in a chain; null: it has no copy here. */
  keyCount(chain: ChainId): number | null {
    return this.#replicas.keyCount(chain)
  }

  /** Returns this server's copy of a chain, whichever protocol keeps it like the others. */
  hosted(chain: ChainId): HostedReplica | null {
    return this.#replicas.get(chain) ?? null
  }

  #openHost(chain: ChainId): HostedReplica {
    const opened = this.#ports.openStore(chain, {
      onFlushed: (applied, memberEpoch) => this.#replicas.get(chain)?.onStoreFlushed(applied, memberEpoch),
      onFailure: (error) => this.failStorage(error),
    })
    const hosted = this.#makeHost({
      chain,
      self: this.id,
      incarnation: this.#incarnation,
      store: new DeferredStore(opened),
      limits: this.#options.limits ?? {},
      programRunner: this.#options.programRunner ?? noPrograms,
      server: this.#parts,
    })
    this.#replicas.add(hosted)
    return hosted
  }

  #openScheduler(): Scheduler {
    const { stopwatchMs, clock } = this.#ports
    return new Scheduler({
      nowMs: stopwatchMs ?? (() => clock.nowMs()),
      needsEnd: () => this.#iteration.schedule(),
      beforeWork: () => this.tellTime(),
    })
  }

  #openTurn(): Iteration {
    return new Iteration({
      ports: this.#ports,
      replicas: this.#replicas,
      log: this.#log,
      durability: this.durability,
      shares: this.#shares,
      outgoing: this.#outgoing,
      listener: this.#listener,
      listenerTimes: this.listenerTimes,
      reconfigurations: this.#reconfigurations,
      scheduler: this.scheduler,
      remember: (config) => {
        this.view.learnConfig(config) // a peer may have brought it while the coordinators are away
        this.#obey(config)
      },
      tidyUp: (touched) => {
        for (const { chain, config } of touched) if (config?.removed) this.#remove(chain)
        this.#deliverOwn()
        if (this.#ticker?.isResting && touched.some(({ isIdle }) => !isIdle)) this.#ticker.wake()
      },
    })
  }

  #tellChain(chain: ChainId, to: Addressee, message: ChainMessage): void {
    for (const { server } of addressed(to, this.view.config(chain)))
      if (server === this.id) this.#ownMessages.push({ chain, message })
      else this.#outgoing.toServer(server, chain, message)
  }

  /** Their receivers work on them in the next iteration. */
  #deliverOwn(): void {
    for (const { chain, message } of this.#ownMessages.splice(0))
      this.#replicas.stepChain(chain, { type: 'message', from: this.id, message })
  }

  #obey(config: ChainConfig): void {
    try {
      if (this.#storageError === null) this.#configurations.obey(config)
    } catch (error) {
      this.failStorage(asError(error))
    }
  }

  /** Deletes the copy of a removed chain. If a crash interrupts that, the next start does it again. */
  #remove(chain: ChainId): void {
    if (!this.#configurations.isRemoved(chain)) return
    const closed = this.#replicas.get(chain)?.store.close()
    this.#replicas.delete(chain)
    this.#log.forget(chain)
    if (closed === undefined) return this.#ports.deleteStore(chain)
    closed.then(() => this.#ports.deleteStore(chain)).catch((error) => this.failStorage(asError(error)))
  }

  /** Whether clients may still answer reads on behalf of this server. */
  get isDelegating(): boolean {
    if (this.clock.nowMs() < this.#delegatedUntilMs) return true
    return [...this.#replicas.keys()].some((chain) => (this.replica(chain)?.delegations.count ?? 0) > 0)
  }

  /**
   * Writes down that clients answer reads by themselves, because the next incarnation has to wait for them.
   */
  #beginDelegating(): boolean {
    try {
      this.#ports.memory?.learnDelegated()
      return true
    } catch (error) {
      this.failStorage(asError(error))
      return false
    }
  }

  /** Tells every replica what time it is, before something that has arrived is handled. */
  tellTime(): void {
    const nowMs = this.#replicas.tellTime()
    this.local.times.arrived(nowMs)
    this.#listener.times.arrived(nowMs)
  }

  /** The link to a server or client broke. Messages on the way may be lost. */
  onDown(peer: string): void {
    const server = asServerId(peer)
    this.incoming.onDown(peer)
    this.#listener.onClientDown(peer)
    this.#replicas.stepAll({ type: 'peer-down', server })
  }

  #onTick(): 'idle' | 'busy' {
    this.#log.writeHints()
    for (const { store } of this.#replicas.values()) store.catchUp()
    if (this.#listener.mapHolders.tick()) this.#iteration.schedule()
    this.#replicas.confirmDurable(this.#log) // also what was held back for a store that did not keep up
    this.#replicas.stepAll({ type: 'tick' })
    this.#reconfigurations.tick(this.clock.nowMs())
    return this.#options.rests !== false && this.#replicas.areIdle ? 'idle' : 'busy'
  }

  /**
   * Takes a configuration from the coordinators, and opens the replica if this server has a part in the
   * chain. All of it is done on return. If the store cannot be opened, the storage has failed. An invariant
   * that does not hold is thrown, and must end the process.
   *
   * @param reason - why the manager wrote it, for the log.
   */
  learnConfig(config: ChainConfig, reason: string | null = null): Promise<void> {
    if (this.#storageError !== null) return DONE
    this.#reconfigurations.heardWhy(config, reason)
    this.view.learnConfig(config)
    this.#iteration.schedule() // requests may have waited for this configuration
    const part = config.members.some((m) => m.server === this.id) || config.joining?.server === this.id
    if (this.#configurations.isRemoved(config.chain)) return DONE
    if (part && this.isFull && !this.#replicas.has(config.chain)) {
      this.#refuseForRoom(config)
      return DONE
    }
    const hosted = this.#replicas.get(config.chain) ?? (part ? this.#tryOpenHost(config.chain) : null)
    if (hosted !== null) this.#replicas.step(hosted, { type: 'config', config })
    else if (config.removed) this.#obey(config)
    return DONE
  }

  /** Whether the disk has no room for another chain. */
  get isFull(): boolean {
    const disk = this.#ports.disk?.()
    return disk !== undefined && disk.freeBytes < disk.reserveBytes
  }

  /** Lets the manager give the place to another server. The chains that this one serves go on. */
  #refuseForRoom({ chain, epoch }: ChainConfig): void {
    this.#ports.logger.error(
      { chain, ...this.#ports.disk?.() },
      `no room on the disk: ${chain} is refused. Make room`,
    )
    const report = { server: this.id, incarnation: this.#incarnation, epoch, suspects: null }
    this.#options.onReport(chain, { ...report, state: 'failed' })
  }

  #tryOpenHost(chain: ChainId): HostedReplica | null {
    try {
      return this.#openHost(chain)
    } catch (error) {
      this.failStorage(asError(error))
      return null
    }
  }

  learnServer(registration: ServerRegistration): void {
    if (!this.view.learnServer(registration) || registration.server === this.id) return
    this.#listener.mapHolders.onAddressesChanged()
    this.#outgoing.carrier.setAddress(registration.server, {
      host: registration.host,
      port: registration.port,
    })
  }

  /** Extends the lease of the present session. @param untilMs - its new end, on this process's `clock`. */
  renewLease(untilMs: number): void {
    this.#replicas.renewLease(asMillis(untilMs))
  }

  /** Gives up the lease. Strong reads go through the chain from now on. */
  dropLease(how?: 'stays admitted'): void {
    this.#replicas.dropLease(how)
  }

  /** Notes which other cluster the coordinators serve. Null: they serve ours. */
  meetCluster(other: string | null): void {
    this.#otherCluster = other
  }

  loseSession(): void {
    this.#replicas.loseSession()
  }

  beginIncarnation(incarnation: Incarnation): void {
    this.#incarnation = incarnation
    this.#replicas.beginIncarnation(incarnation)
  }

  /** Leaves every chain, because this server can promise nothing. The process stays up to say why. */
  failStorage(error: Error): void {
    if (this.#storageError !== null || this.#closed) return
    this.#storageError = error
    this.#ports.logger.error({ err: error }, 'the disk failed: leaving every chain')
    this.#replicas.stepAll({ type: 'storage-failed', reason: error.message })
    this.#options.onStorageFailed(error)
  }

  get seen(): ServerRegistration['seen'] {
    return this.#configurations.epochs
  }

  /** The content of the data directory for each chain that this server has served. */
  get holds(): ServerRegistration['holds'] {
    return this.#replicas.holds
  }

  /** How many configurations of a chain this incarnation has adopted. */
  configurationsOf(chain: ChainId): number {
    return this.#reconfigurations.countOf(chain)
  }

  status(): DataServerStatus {
    return {
      managerNotes: this.managerNotes,
      server: this.id,
      incarnation: this.#incarnation,
      clusterId: this.#options.clusterId,
      otherCluster: this.#otherCluster,
      address: this.#address,
      httpPort: this.httpPort,
      ...this.#replicas.leaseStatus,
      pendingRequests: this.#listener.pendingCount + this.local.count,
      durability: this.durability.present,
      unsyncedRecords: this.#wal.lastPosition - this.#wal.durablePosition,
      disk: this.#ports.disk?.() ?? null,
      isFull: this.isFull,
      storage: this.#storageError === null ? 'ok' : this.#storageError.message,
      ...this.#ports.resources(),
      cluster: this.#ports.memory?.options ?? null,
      configurations: this.#configurations.newest,
      replicas: this.#replicas.statuses,
    }
  }

  /** Stops serving at once, then puts everything on the disk. */
  async stop(): Promise<void> {
    if (this.#closed) return
    this.loseSession()
    this.incoming.close()
    this.#iteration.endLast()
    this.#closed = true
    this.#ticker?.cancel()
    await this.#outgoing.carrier.close()
    if (this.#storageError === null) for (const { store } of this.#replicas.values()) await store.close()
    await this.#wal.close()
  }
}
