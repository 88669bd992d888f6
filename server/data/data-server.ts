/**
 * A data server hosts replicas of one or more chains in one process (docs/internals/server.md). This file
 * creates the server's parts, and passes updates from the coordinators to them. Clock, disk and network come
 * from its environment: `openDataServer` provides the real one, and the simulator a virtual one.
 */

import { CHAIN_LIMITS } from '../../chain/extensions/limits.ts'
import type { ChainConfig } from '../../protocol/chain-config.ts'
import type { ServerRegistration } from '../../protocol/cluster.ts'
import { asMillis, asServerId, type ChainId, type Incarnation, type ServerId } from '../../protocol/ids.ts'
import type { ChainStatusNote } from '../../protocol/orders.ts'
import type { DataServerStatus } from '../../protocol/status.ts'
import type { Address } from '../../protocol/transport.ts'
import { ChainLog, type ServerWal } from '../../storage/chain-log/chain-log.ts'
import { WalDurabilitySetting } from '../../storage/chain-log/durability-setting.ts'
import { isOutOfSpaceError } from '../../storage/directory/reserve.ts'
import { ClientActivity } from './activity/activity.ts'
import { CacheDelegationRelay } from './clients/delegations.ts'
import { collectLatenciesAndFailures, sumWriteLatencies } from './clients/listener-times.ts'
import { LocalCalls } from './clients/local-calls.ts'
import { NativeProtocolListener } from './clients/native-listener.ts'
import { ScanQueue } from './clients/scan-queue.ts'
import { ClusterView } from './cluster-view.ts'
import type { ServerContext, ServerSettings } from './context.ts'
import { CurrentIteration } from './current-iteration.ts'
import type { DataServerEnvironment, MessageSender } from './environment.ts'
import { WallClockSensor } from './health/clock-sensor.ts'
import { HealthMonitor } from './health/health-monitor.ts'
import { Interruptions } from './health/interruptions.ts'
import { WorkSigns } from './health/work-signs.ts'
import { ChainSendQuotas } from './hosting/chain-send-quotas.ts'
import { ChainConfigReceiver } from './hosting/config-receiver.ts'
import { DamageTracker } from './hosting/damage-tracker.ts'
import type { ReplicationProtocol } from './hosting/host-options.ts'
import { HostedReplicas } from './hosting/hosted-replicas.ts'
import type { ReplicaHost } from './hosting/replica-host.ts'
import { ReplicaLifecycle } from './hosting/replica-lifecycle.ts'
import { ScrubDriver } from './hosting/scrub-driver.ts'
import { TableKeeper } from './hosting/table-keeper.ts'
import { ServerIterationDriver } from './iteration-driver.ts'
import type { RegistrationState } from './membership/membership-options.ts'
import { IncomingMessageDispatcher } from './network/incoming.ts'
import { OutgoingMessageBatcher } from './network/outgoing.ts'
import { PeerRouter } from './network/peers.ts'
import { ClientWorkScheduler } from './scheduler.ts'
import { SpaceMonitor } from './space/space-monitor.ts'

const DONE = Promise.resolve()

export interface DataServerOptions extends ServerSettings {
  readonly protocol: ReplicationProtocol
}

/** Holds the parts of a server. A part uses earlier parts directly, and later ones only by callbacks. */
export class DataServer {
  readonly id: ServerId
  readonly options: DataServerOptions
  readonly environment: DataServerEnvironment
  /** The configurations and addresses that this server knows. */
  readonly view: ClusterView
  /** Collects the work for the end of this event loop iteration. */
  readonly iteration: CurrentIteration
  /** Shares the event loop between all clients. */
  readonly scheduler: ClientWorkScheduler
  /** Collects the messages of one event loop iteration, and sends them as one batch to each receiver. */
  readonly outgoing: OutgoingMessageBatcher
  /** Limits the bytes that all chains together have in flight to another server. */
  readonly sendQuotas: ChainSendQuotas
  /** The replicas here, by chain. */
  readonly replicas: HostedReplicas
  /** Knows which replicas here are damaged. Any code that finds damage reports it to this part. */
  readonly damage: DamageTracker
  /** Watches the room on the disk, so that the chains stop growing before it is full. */
  readonly space: SpaceMonitor
  /** Stores each configuration before a replica adopts it. */
  readonly configs: ChainConfigReceiver
  /** Ends the work for Redis and HTTP clients after a long pause, and when this server becomes cut off. */
  readonly interruptions: Interruptions
  /** Sends signs of life during long work. */
  readonly work: WorkSigns
  /** Measures the disk, the event loop and the links to other servers, for the manager. */
  readonly health: HealthMonitor
  /** Routes the messages between servers. */
  readonly peers: PeerRouter
  /** Records what the clients of all listeners do. */
  readonly activity: ClientActivity
  /** Decides which clients may answer reads from their caches. */
  readonly delegations: CacheDelegationRelay
  /**
   * Handles requests from inside this process, such as those of the Redis listener. Their request ids are
   * negative.
   */
  readonly local: LocalCalls
  /** Handles the requests of clients that use the native protocol. Their request ids are positive. */
  readonly native: NativeProtocolListener
  /** Decodes what servers and native clients send. */
  readonly incoming: IncomingMessageDispatcher
  /** Sets the pace of scrubs, and holds the operator's order to scrub now. */
  readonly scrubs: ScrubDriver
  /** The write-ahead log that all replicas share. */
  readonly log: ChainLog
  /** Decides when the log is synced. */
  readonly durability: WalDurabilitySetting
  /** Opens and removes the replicas. */
  readonly lifecycle: ReplicaLifecycle
  /** Sends the messages and writes the log at the end of each iteration. It also runs the replicas' timer. */
  readonly driver: ServerIterationDriver
  /** The manager's notes on the chains, and the zxid of their last change. Null until they have been read. */
  managerNotes: { readonly zxid: number; readonly notes: readonly ChainStatusNote[] } | null = null
  /** The port of this server's http listener, which status pages show, or 0 if it has none. */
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
  constructor(options: DataServerOptions, environment: DataServerEnvironment) {
    this.id = options.id
    this.options = options
    this.environment = environment
    const context: ServerContext = {
      id: options.id,
      options,
      environment,
      hasStorageFailed: () => this.#storageError !== null,
      failStorage: (error) => this.failStorage(error),
    }
    this.view = new ClusterView(options.protocol, options.clusterId, environment.savedState)

    const loopParts = this.#createEventLoopParts()
    this.iteration = loopParts.iteration
    this.scheduler = loopParts.scheduler
    this.outgoing = loopParts.outgoing
    this.sendQuotas = loopParts.sendQuotas

    const wallClock = new WallClockSensor(() => this.health.clockSamples)
    const replicaParts = this.#createReplicaParts(context, wallClock)
    this.replicas = replicaParts.replicas
    this.damage = replicaParts.damage
    this.space = replicaParts.space
    this.configs = replicaParts.configs

    this.interruptions = new Interruptions({ ...context, view: this.view })
    const peerParts = this.#createPeerParts(context, wallClock)
    this.work = peerParts.work
    this.health = peerParts.health
    this.peers = peerParts.peers

    const clientParts = this.#createClientParts(context)
    this.delegations = clientParts.delegations
    this.activity = clientParts.activity
    this.local = clientParts.local
    this.native = clientParts.native

    this.incoming = this.#createDispatcher(context)
    this.scrubs = this.#createScrubDriver(context)

    const { wal, log, durability, records } = this.#openLog(context)
    this.#wal = wal
    this.log = log
    this.durability = durability

    const { lifecycle, driver } = this.#createLifecycleAndDriver(context)
    this.lifecycle = lifecycle
    this.driver = driver
    lifecycle.restore(records)
  }

  // The methods below are the steps of the constructor, in its order. A step may use the parts of a later
  // step only inside callbacks.

  #createEventLoopParts() {
    const { options, environment } = this
    const iteration = new CurrentIteration(environment, () => this.driver.end())
    const scheduler = new ClientWorkScheduler({
      nowMs: environment.stopwatchMs ?? (() => environment.clock.nowMs()),
      needsEnd: () => iteration.schedule(),
      acceptedCount: environment.acceptedCount,
      beforeWork: (waitedSinceMs) => {
        this.tellTime()
        if (waitedSinceMs !== null) this.activity.inputBeganMs = waitedSinceMs
      },
    })
    const outgoing = new OutgoingMessageBatcher((bytes) => scheduler.spendBytes(bytes))
    const sendQuotas = new ChainSendQuotas(options.limits?.linkBytesMax ?? CHAIN_LIMITS.linkBytesMax)
    return { iteration, scheduler, outgoing, sendQuotas }
  }

  #createReplicaParts(context: ServerContext, wallClock: WallClockSensor) {
    const { view, iteration } = this
    const replicas = new HostedReplicas(context, wallClock)
    const damage = new DamageTracker({
      ...context,
      view,
      iteration,
      replicas,
      tellDamaged: (chain, reason) => this.lifecycle.tellDamaged(chain, reason),
    })
    const space = new SpaceMonitor({
      ...context,
      replicas,
      onPauseEnded: () => this.lifecycle.confirmDurable(),
    })
    const configs = new ChainConfigReceiver({ ...context, replicas, space })
    return { replicas, damage, space, configs }
  }

  #createPeerParts(context: ServerContext, wallClock: WallClockSensor) {
    const { id, view, iteration, outgoing, replicas, configs, interruptions } = this
    const work = new WorkSigns({
      ...context,
      iteration,
      outgoing,
      replicas,
      interruptions,
      probedServers: () => this.health.probedServers,
    })
    const health = new HealthMonitor({
      ...context,
      view,
      iteration,
      outgoing,
      wallClock,
      replicas,
      configs,
      work,
      interruptions,
      durability: () => this.durability.present,
      failWaiting: (reason) => {
        this.native.failWaiting(reason)
        this.local.failWaiting(reason)
      },
      onBusy: (server) => {
        for (const listener of this.peers.busyListeners.values()) listener(server)
      },
    })
    const peers = new PeerRouter({ id, view, iteration, outgoing, replicas, configs, health })
    return { work, health, peers }
  }

  #createClientParts(context: ServerContext) {
    const { environment, view, iteration, scheduler, outgoing, replicas, health } = this
    const delegations = new CacheDelegationRelay({
      ...context,
      outgoing,
      replicas,
      health,
      queuedClients: (sinceMs) => this.incoming.queuedClients(sinceMs),
      writeTotals: () => sumWriteLatencies([this.local.times, this.native.times]),
    })
    const activity = new ClientActivity(environment)
    const local = new LocalCalls({ view, scheduler, replicas, health, activity })
    this.interruptions.listen((reason) => local.failWaiting(reason))
    const native = new NativeProtocolListener({
      ...context,
      view,
      iteration,
      outgoing,
      replicas,
      health,
      activity,
      delegations,
      scans: new ScanQueue(scheduler, () => environment.clock.nowMs()),
      queueOf: (client) => this.incoming.queueOf(client),
      status: () => this.status(),
    })
    return { delegations, activity, local, native }
  }

  #createDispatcher(context: ServerContext): IncomingMessageDispatcher {
    const { view, iteration, scheduler, outgoing, replicas, work, health, peers, native } = this
    return new IncomingMessageDispatcher({
      ...context,
      view,
      iteration,
      scheduler,
      outgoing,
      replicas,
      work,
      health,
      peers,
      native,
    })
  }

  #createScrubDriver(context: ServerContext): ScrubDriver {
    const { scheduler, replicas, damage, local, native } = this
    return new ScrubDriver({ ...context, scheduler, replicas, damage, local, native })
  }

  #openLog(context: ServerContext) {
    const { options, environment, replicas, damage, health } = this
    const { wal, writer, records } = environment.openWal({
      onDurable: () => this.lifecycle.confirmDurable(),
      beginSync: () => health.beginSync(),
      onDamage: (chain, reason) => damage.report(chain, reason),
      onFailure: context.failStorage,
    })
    const log = new ChainLog(wal, writer, {
      // An empty change of the metadata makes the store flush, even if it has no other changes.
      askFlush: (chain) => replicas.get(chain)?.store.setMeta({}),
      lagBytes: options.logLagBytes,
    })
    const durability = new WalDurabilitySetting(wal, options.fsync)
    return { wal, log, durability, records }
  }

  #createLifecycleAndDriver(context: ServerContext) {
    const { options, view, iteration, scheduler, outgoing, sendQuotas, replicas, damage, space } = this
    const { configs, work, health, peers, activity, delegations, local, native, scrubs, log, durability } =
      this
    const { interruptions } = this
    // The hosts of the replicas and the driver both use nearly every part.
    const parts = {
      ...context,
      view,
      iteration,
      scheduler,
      outgoing,
      sendQuotas,
      replicas,
      damage,
      space,
      work,
      health,
      peers,
      delegations,
      local,
      native,
      scrubs,
      log,
      durability,
    }
    const tables = new TableKeeper({ ...context, replicas, scheduler })
    const lifecycle = new ReplicaLifecycle({
      ...context,
      tables,
      view,
      replicas,
      damage,
      space,
      configs,
      work,
      log,
      makeHost: options.protocol.makeHost,
      forHosts: parts,
    })
    const driver = new ServerIterationDriver({ ...parts, activity, lifecycle, interruptions, tables })
    return { lifecycle, driver }
  }

  /**
   * Connects the server to the network, and starts the ticks.
   * @param address - the server's own address, or null if the transport needs none.
   */
  listen(sender: MessageSender, address: Address | null): void {
    this.outgoing.sender = sender
    this.#address = address
    this.space.measure()
    this.driver.startTicks()
  }

  /** Stops serving at once, then flushes and closes the stores and the log. */
  async stop(): Promise<void> {
    if (this.#isClosed) return
    this.loseSession()
    this.incoming.close()
    this.delegations.close()
    this.configs.close()
    this.driver.endLast()
    this.#isClosed = true
    await this.outgoing.sender.close()
    // After a failure, a store may be unable to write its changes. The log still has them.
    const onError = (error: unknown) => {
      if (this.#storageError === null) throw error
    }
    // A disk that is only full can still be used. After any other failure, the stores are left as they are.
    const mayClose = this.#storageError === null || isOutOfSpaceError(this.#storageError)
    if (mayClose) for (const { store } of this.replicas.values()) await store.close().catch(onError)
    await this.#wal.close()
  }

  /** Updates the clock of every replica, and notes when input arrived. Call it before handling new input. */
  tellTime(): void {
    const nowMs = this.replicas.tellTime()
    this.interruptions.handle(nowMs)
    this.local.times.arrived(nowMs)
    this.native.times.arrived(nowMs)
    this.activity.inputBeganMs = nowMs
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

  /** See `ServerContext.failStorage`. */
  failStorage(error: Error): void {
    if (this.#storageError !== null || this.#isClosed) return
    this.#storageError = error
    this.configs.close()
    // If the disk is full, deleting the retained log gives room back.
    if (isOutOfSpaceError(error)) this.environment.retainedLog?.limitTo(0)
    this.environment.logger.error({ err: error }, 'the disk failed: leaving every chain')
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
      this.lifecycle.adopt(config, reason)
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
    this.native.mapSubscribers.onAddressesChanged()
    this.iteration.schedule()
    this.outgoing.sender.setAddress(server, { host, port })
    this.options.workSignCarrier?.setAddress(server, { host, port })
  }

  renewLease(untilMs: number, sentAtMs = Number.POSITIVE_INFINITY): void {
    this.replicas.renewLease(asMillis(untilMs), sentAtMs)
  }

  dropLease(): void {
    this.replicas.dropLease()
  }

  setRegistrationState(registrationState: RegistrationState): void {
    this.replicas.registrationState = registrationState
  }

  setOtherCluster(other: string | null): void {
    this.#otherCluster = other
  }

  loseSession(): void {
    this.replicas.loseSession()
  }

  beginIncarnation(incarnation: Incarnation): void {
    this.replicas.beginIncarnation(incarnation)
  }

  get clock(): DataServerEnvironment['clock'] {
    return this.environment.clock
  }

  get seen(): ServerRegistration['seen'] {
    return Object.fromEntries(this.view.newestConfigs.map(({ chain, epoch }) => [chain, epoch]))
  }

  get holds(): ServerRegistration['holds'] {
    return this.replicas.holds
  }

  get isFull(): boolean {
    return this.space.isDiskFull
  }

  get delegationMs(): number {
    return this.delegations.wantedMs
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
      wallMs: this.environment.clock.wallMs,
      address: this.#address,
      httpPort: this.httpPort,
      ...(this.options.coordinators && { coordinators: this.options.coordinators() }),
      ...(this.options.hasGuessableSecret && { hasGuessableSecret: true }),
      ...(this.options.nodeStatus && { node: this.options.nodeStatus() }),
      ...(this.options.refusedWork && { refusedWork: this.options.refusedWork() }),
      ...(this.options.reachedLimits && { reachedLimits: this.options.reachedLimits() }),
      ...this.replicas.leaseStatus,
      usersWithoutCache: this.delegations.pausedUsers,
      lateHolder: this.delegations.lateHolder,
      slowHolders: this.delegations.slowHolders,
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
      ...this.environment.resources(),
      cluster: this.environment.savedState?.options ?? null,
      configurations: this.view.newestConfigs,
      replicas: this.replicas.statuses,
    }
  }
}
