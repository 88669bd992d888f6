/**
 * A data server hosts replicas of one or more chains in one process (docs/architecture/server.md). This file
 * creates the server's parts, and passes updates from the coordinators to them. Clock, disk and network come
 * through ports: `openDataServer` provides real ones, and the simulator virtual ones.
 */

import { CHAIN_LIMITS } from '../chain/limits.ts'
import type { ChainConfig } from '../protocol/chain-config.ts'
import type { ServerRegistration } from '../protocol/cluster.ts'
import { asMillis, asServerId, type ChainId, type Incarnation, type ServerId } from '../protocol/ids.ts'
import type { ChainStatusNote } from '../protocol/orders.ts'
import type { DataServerStatus } from '../protocol/status.ts'
import type { Address } from '../protocol/transport.ts'
import type { ServerWal } from '../storage/chain-log/chain-log.ts'
import { ChainWalManager, WalDurabilitySetting } from '../storage/chain-log/chain-log.ts'
import { isOutOfSpaceError } from '../storage/directory/reserve.ts'
import { CacheDelegationRelay } from './clients/delegations.ts'
import { collectLatenciesAndFailures } from './clients/listener-times.ts'
import { InProcessRequests } from './clients/local-calls.ts'
import { NativeProtocolListener } from './clients/native-listener.ts'
import { ClusterView } from './cluster-view.ts'
import type { DataServerComponents, DataServerOptions } from './context.ts'
import type { DataServerEnvironment, MessageSender } from './environment.ts'
import { HealthMonitor } from './health/health-monitor.ts'
import { WorkSigns } from './health/work-signs.ts'
import { ChainSendQuotas } from './hosting/chain-send-quotas.ts'
import { ChainConfigReceiver } from './hosting/config-receiver.ts'
import { DamageTracker } from './hosting/damage-tracker.ts'
import { HostedReplicas } from './hosting/hosted-replicas.ts'
import type { ReplicaHost } from './hosting/replica-host.ts'
import { ScrubDriver } from './hosting/scrub-driver.ts'
import { ServerIterationDriver } from './iteration.ts'
import type { RegistrationState } from './membership/membership-ports.ts'
import { IncomingMessageDispatcher } from './network/incoming.ts'
import { OutgoingMessageBatcher } from './network/outgoing.ts'
import { PeerRouter } from './network/peers.ts'
import { ClientWorkScheduler } from './scheduler.ts'
import { SpaceMonitor } from './space/space-monitor.ts'

const DONE = Promise.resolve()

export class DataServer implements DataServerComponents {
  readonly id: ServerId
  readonly options: DataServerOptions
  readonly ports: DataServerEnvironment
  readonly view: ClusterView
  readonly iteration: ServerIterationDriver
  readonly scheduler: ClientWorkScheduler
  readonly replicas: HostedReplicas
  readonly damage: DamageTracker
  readonly scrubs: ScrubDriver
  readonly configs: ChainConfigReceiver
  readonly health: HealthMonitor
  readonly work: WorkSigns
  readonly space: SpaceMonitor
  readonly shares: ChainSendQuotas
  readonly incoming: IncomingMessageDispatcher
  readonly outgoing: OutgoingMessageBatcher
  readonly peers: PeerRouter
  readonly native: NativeProtocolListener
  readonly local: InProcessRequests
  readonly delegations: CacheDelegationRelay
  readonly log: ChainWalManager
  readonly durability: WalDurabilitySetting
  /** The manager's notes on the chains, and the zxid of their last change. Null until they have been read. */
  managerNotes: { readonly zxid: number; readonly notes: readonly ChainStatusNote[] } | null = null
  /** Port of this server's http listener, which status pages show. 0: it has none. */
  httpPort = 0
  readonly #wal: ServerWal
  #address: Address | null = null
  #storageError: Error | null = null
  #otherCluster: string | null = null
  #isClosed = false

  /**
   * Recovers the replicas from the disk. They serve no client until this run of the server has registered
   * with the coordinators and has been admitted.
   *
   * @throws if the log cannot be read, or a store cannot be opened.
   */
  constructor(options: DataServerOptions, ports: DataServerEnvironment) {
    this.id = options.id
    this.options = options
    this.ports = ports
    this.view = new ClusterView(options.protocol, options.clusterId, ports.memory)
    this.iteration = new ServerIterationDriver(this)
    this.scheduler = new ClientWorkScheduler({
      nowMs: ports.stopwatchMs ?? (() => ports.clock.nowMs()),
      needsEnd: () => this.iteration.schedule(),
      beforeWork: () => this.tellTime(),
    })
    this.replicas = new HostedReplicas(this)
    this.damage = new DamageTracker(this)
    this.scrubs = new ScrubDriver(this)
    this.configs = new ChainConfigReceiver(this)
    this.health = new HealthMonitor(this)
    this.work = new WorkSigns(this)
    this.space = new SpaceMonitor(this)
    this.shares = new ChainSendQuotas(options.limits?.linkBytesMax ?? CHAIN_LIMITS.linkBytesMax)
    this.incoming = new IncomingMessageDispatcher(this)
    this.outgoing = new OutgoingMessageBatcher((bytes) => this.scheduler.spendBytes(bytes))
    this.peers = new PeerRouter(this)
    this.native = new NativeProtocolListener(this)
    this.local = new InProcessRequests(this)
    this.delegations = new CacheDelegationRelay(this)
    const { wal, writer, records } = ports.openWal({
      onDurable: () => this.replicas.confirmDurable(),
      beginSync: () => this.health.beginSync(),
      onDamage: (chain, reason) => this.damage.report(chain, reason),
      onFailure: (error) => this.failStorage(error),
    })
    this.#wal = wal
    this.log = new ChainWalManager(wal, writer, {
      askFlush: (chain) => this.replicas.get(chain)?.store.setMeta({}),
      lagBytes: options.logLagBytes,
    })
    this.durability = new WalDurabilitySetting(wal, options.fsync)
    this.replicas.restore(records)
  }

  /**
   * Connects the server to the network, and starts the ticks. @param address - the server's own address, or
   * null if the transport needs none.
   */
  listen(carrier: MessageSender, address: Address | null): void {
    this.outgoing.carrier = carrier
    this.#address = address
    this.space.look()
    this.iteration.startTicks()
  }

  /** Stops serving at once, then flushes and closes the stores and the log. */
  async stop(): Promise<void> {
    if (this.#isClosed) return
    this.loseSession()
    this.incoming.close()
    this.configs.close()
    this.iteration.endLast()
    this.#isClosed = true
    await this.outgoing.carrier.close()
    // After a failure, a store may be unable to write its changes. The log still has them.
    const onError = (error: unknown) => {
      if (this.#storageError === null) throw error
    }
    const mayClose = this.#storageError === null || isOutOfSpaceError(this.#storageError)
    if (mayClose) for (const { store } of this.replicas.values()) await store.close().catch(onError)
    await this.#wal.close()
  }

  /** Updates the clock of every replica. Call it before handling new input. */
  tellTime(): void {
    const nowMs = this.replicas.tellTime()
    this.local.times.arrived(nowMs)
    this.native.times.arrived(nowMs)
  }

  /**
   * Handles a broken link to a server or client. Messages in flight may be lost.
   *
   * @param isRefused - whether nobody listens at the peer's address.
   */
  onDown(peer: string, isRefused = false): void {
    this.health.onDown(asServerId(peer), isRefused)
    this.incoming.onDown(peer)
    this.native.onClientDown(peer)
    this.replicas.stepAll({ type: 'peer-down', server: asServerId(peer) })
  }

  failStorage(error: Error): void {
    if (this.#storageError !== null || this.#isClosed) return
    this.#storageError = error
    this.configs.close()
    this.ports.logger.error({ err: error }, 'the disk failed: leaving every chain')
    this.replicas.stepAll({ type: 'storage-failed', reason: error.message })
    this.options.onStorageFailed(error)
  }

  // The methods below pass on what the server learns from the coordinators. The interface
  // `DataServerForMembership` documents them.

  learnConfig(config: ChainConfig, reason: string | null = null): Promise<void> {
    if (this.#storageError !== null) return DONE
    return this.configs.take(config, () => {
      this.view.learnConfig(config)
      this.iteration.schedule() // requests may have waited for this configuration
      this.replicas.adopt(config, reason)
    })
  }

  learnRegistered(servers: readonly string[]): void {
    this.view.learnRegistered(servers)
    this.health.learnRegistered(servers)
  }

  learnServer(registration: ServerRegistration): void {
    const { server, host, port } = registration
    this.health.learnIncarnation(server, registration.incarnation)
    if (!this.view.learnServer(registration) || server === this.id) return
    this.native.mapHolders.onAddressesChanged()
    this.iteration.schedule()
    this.outgoing.carrier.setAddress(server, { host, port })
    this.options.workSignCarrier?.setAddress(server, { host, port })
  }

  renewLease(untilMs: number, sentAtMs = Number.POSITIVE_INFINITY): void {
    this.replicas.renewLease(asMillis(untilMs), sentAtMs)
  }

  dropLease(): void {
    this.replicas.dropLease()
  }

  setStanding(standing: RegistrationState): void {
    this.replicas.standing = standing
  }

  meetCluster(other: string | null): void {
    this.#otherCluster = other
  }

  loseSession(): void {
    this.replicas.loseSession()
  }

  beginIncarnation(incarnation: Incarnation): void {
    this.replicas.beginIncarnation(incarnation)
  }

  get clock(): DataServerEnvironment['clock'] {
    return this.ports.clock
  }

  get seen(): ServerRegistration['seen'] {
    return Object.fromEntries(this.view.newestConfigs.map(({ chain, epoch }) => [chain, epoch]))
  }

  get holds(): ServerRegistration['holds'] {
    return this.replicas.holds
  }

  get isFull(): boolean {
    return this.replicas.isDiskFull
  }

  get delegationMs(): number {
    return this.delegations.longestMs
  }

  get storageError(): Error | null {
    return this.#storageError
  }

  // Methods for listeners and operators.

  get address(): Address | null {
    return this.#address
  }

  /** Returns the host of this server's replica of a chain, or null if there is no such replica. */
  hosted(chain: ChainId): ReplicaHost | null {
    return this.replicas.get(chain) ?? null
  }

  status(): DataServerStatus {
    return {
      managerNotes: this.managerNotes,
      server: this.id,
      incarnation: this.replicas.incarnation,
      clusterId: this.options.clusterId,
      otherCluster: this.#otherCluster,
      cutOff: this.health.cutOff,
      wallMs: this.ports.clock.wallMs,
      address: this.#address,
      httpPort: this.httpPort,
      ...(this.options.coordinators && { coordinators: this.options.coordinators() }),
      ...(this.options.hasGuessableSecret && { hasGuessableSecret: true }),
      ...(this.options.nodeStatus && { node: this.options.nodeStatus() }),
      ...this.replicas.leaseStatus,
      usersWithoutCache: this.delegations.pausedUsers,
      pendingRequests: this.native.pendingCount + this.local.count,
      ...collectLatenciesAndFailures({ redis: this.local.times, native: this.native.times }),
      durability: this.durability.present,
      unsyncedRecords: this.#wal.lastPosition - this.#wal.durablePosition,
      disk: this.space.measureDisk(),
      isFull: this.isFull,
      space: this.space.status,
      damage: this.damage.status,
      storage: this.#storageError === null ? 'ok' : this.#storageError.message,
      health: this.health.report,
      ...this.ports.resources(),
      cluster: this.ports.memory?.options ?? null,
      configurations: this.view.newestConfigs,
      replicas: this.replicas.statuses,
    }
  }
}
