import { CHAIN_LIMITS } from '../../chain/extensions/limits.ts'
import type { ChainLimits } from '../../chain/limits.ts'
import type { Replica } from '../../chain/state.ts'
import { CLIENT_TICK_MS, DEFAULT_CLIENT_LIMITS } from '../../client/core/limits.ts'
import { chainIdsForCount } from '../../coordinator/manager/choose/placement.ts'
import type { ChainConfig } from '../../protocol/chain-config.ts'
import type { ChainMessage } from '../../protocol/chain-messages.ts'
import { type ClusterOptions, isChainMeantToExist } from '../../protocol/cluster.ts'
import type { Entry } from '../../protocol/entry.ts'
import { asChainId, asKey, type ChainId, type Key } from '../../protocol/ids.ts'
import { InvariantViolation } from '../../protocol/invariants.ts'
import {
  isLeaderless,
  REPLICATION_PROTOCOLS,
  type ReplicationProtocolName,
  supportsFeature,
} from '../../protocol/replication.ts'
import { CLUSTER_ZNODE_PATHS } from '../../runtime/cluster-znodes.ts'
import { AbdObserver } from './abd-observer.ts'
import { SIM_VALUE_BYTES_MAX } from './client/boundary-values.ts'
import { describeReset, type ResetInHistory } from './client/history-after-reset.ts'
import { HistoryRecorder } from './client/history-recorder.ts'
import { WorkloadKeyGroupPool } from './client/key-groups.ts'
import type { PipelinedWriteWorkload } from './client/pipelined-write-workload.ts'
import type { PluggableSimClient } from './client/pluggable-client.ts'
import { SimClient } from './client/sim-client.ts'
import { CommittedWritesByKey, WeakReadViolation } from './client/weak-reads.ts'
import { KvClientWorkload } from './client/workload.ts'
import {
  FAULT_FREE_ENVIRONMENT,
  hasCachesOrMirrors,
  type SimClusterShape,
  SMALL_CLUSTER_SHAPE,
} from './cluster-shape.ts'
import type { SimProcessAndNetwork } from './control/session-environment.ts'
import { SimManager } from './control/sim-manager.ts'
import { SimCoordinator } from './coordinator/sim-coordinator.ts'
import { FaultAtlas, GuaranteeSuspended } from './faults/fault-atlas.ts'
import type { SimEnvironment } from './faults/plan.ts'
import { GenericGroupObserver } from './generic-group-observer.ts'
import { HermesObserver } from './hermes-observer.ts'
import type { DiskLatencyModel } from './kernel/disk.ts'
import type { SimProcess } from './kernel/process.ts'
import type { Rng } from './kernel/rng.ts'
import type { HashedEventTrace } from './kernel/trace.ts'
import { AdjustableMessageFaultRates } from './kernel/transport.ts'
import { SimWorld } from './kernel/world.ts'
import { ClusterInvariantObserver } from './observer/observer.ts'
import type { ObservedCluster } from './observer/view.ts'
import { SimOperator } from './operator.ts'
import { PrimaryBackupObserver } from './primary-backup-observer.ts'
import { QuorumObserver } from './quorum-observer.ts'
import {
  isReplicaGroupWhole,
  type ReplicaGroupObserver,
  type SimReplicaHostFactory,
} from './replica-group-observer.ts'
import type { SimulationFailure } from './result.ts'
import { checkScrubInvariants } from './rules/scrub.ts'
import { RuleViolation } from './rules/violation.ts'
import type { SimServerExtension } from './server/extension.ts'
import { DEFAULT_SIM_CLUSTER_ID, SimDataServer } from './server/sim-data-server.ts'
import { createSiteDelayFunction, isChainOrderedBySite, siteOfProcess } from './sites.ts'
import type { ZnodeWorkload } from './znode-client/znode-workload.ts'

/** The times after which a mirror counts as unread. The short one often passes between two reads. */
const MIRROR_UNREAD_MS = { short: 80, long: DEFAULT_CLIENT_LIMITS.mirrorUnreadMs } as const

const TICK_MS = 50
const DIAL_TIMEOUT_US = 1_000_000
const RETAINED_LOG_BYTES_MAX = 64 * 1024
const ZOOKEEPER_TICK_MS = 500
const MANAGER_ROUND_MS = 250
/**
 * How long the manager waits before it removes a chain that has no slots left. The time is short, so that
 * some requests arrive after the chain is gone.
 */
const LINGER_MS = 300
/** The longest probation. It is short, so that a run does not wait long for its chains to be whole again. */
const PROBATION_MAX_MS = 16_000
/** How long a member waits before it serves its chain alone. It is short, so that many outages outlast it. */
const ALONE_AFTER_MS = 8_000
/** The manager's timeouts for a stalled slot move. They are short, so that many faults outlast them. */
export const slotMoveTimeouts = (pace: number) => ({
  moveStalledMs: 3_000 * pace,
  copyDeadlineMs: 6_000 * pace,
  handoverDeadlineMs: 3_000 * pace,
  moveBackoffMs: 1_000 * pace,
})
/**
 * Delay before a store flushes to disk, in runs of all protocols that have a `groupObserver`. The quorum
 * protocol truncates its log after each flush. So with a short delay, a lagging member often needs entries
 * that are already deleted, which we want to test.
 */
const GROUP_FLUSH_DELAY_MS = 500
/**
 * A limit on the results of earlier writes that the head remembers for one client session. It is so low that
 * pipelined writes reach it, and the head answers OVERLOADED.
 */
const SESSION_RESULTS_MAX = 16

/** Limits with which scrubs follow each other closely, and take several steps even in a small store. */
const FREQUENT_SCRUB_LIMITS = {
  scrubDelayMs: 500,
  scrubIntervalMs: 1_000,
  scrubPauseMs: 100,
  scrubRowsMax: 8,
  scrubItemsMax: 8,
}

export interface SimClusterOptions {
  readonly rng: Rng
  /** Missing fields default to those of `SMALL_CLUSTER_SHAPE`. */
  readonly shape?: Partial<SimClusterShape>
  /** Default: `FAULT_FREE_ENVIRONMENT`. */
  readonly environment?: SimEnvironment
  readonly trace?: HashedEventTrace
  /**
   * If false, clocks may drift by more than leases allow, so lease guarantees do not apply. Default: true.
   */
  readonly leasesHold?: boolean
  /**
   * If false, keys may move between chains. Two weak reads of one key may then return seqs of different
   * chains, and such seqs cannot be compared. Default: true.
   */
  readonly slotsStay?: boolean
  /** Default: `ALONE_AFTER_MS`. */
  readonly aloneAfterMs?: number | 'never'
  /** If true, a chain takes writes as long as one member serves, as in the papers. Default: false. */
  readonly oneCopySuffices?: boolean
  /** Replaces the implementation of the replication protocol, so that tests can run mutants of it. */
  readonly makeHost?: SimReplicaHostFactory
  /**
   * Creates an extension, such as the Redis listener, for each data server. The servers then run the
   * extension's programs instead of `runKvOperationProgram`.
   */
  readonly extend?: (processAndNetwork: SimProcessAndNetwork) => SimServerExtension
  /**
   * If given, receives each violation that the observer finds, and the run continues. For runs that are meant
   * to demonstrate a violation.
   */
  readonly onFailure?: (failure: SimulationFailure) => void
  /**
   * If given, the run measures performance. The data servers then have the limits and timers of production,
   * without the chain's group commit. Each is a zone of its own, and no observer checks them.
   */
  readonly measured?: {
    /** Whether the manager replaces members that make their chain slow. */
    readonly demoteSlow: boolean
    /** Called when a replica applies an entry to its store. */
    onCommitted(server: SimDataServer, chain: ChainId, entry: Entry): void
  }
}

/**
 * The invariant checker of each replication protocol. Null means that `ChainInvariantObserver` does the
 * checks. A protocol that is not listed gets `GenericGroupObserver`.
 */
const GROUP_OBSERVERS: {
  readonly [Name in ReplicationProtocolName]?:
    | (new (
        ...args: ConstructorParameters<typeof ReplicaGroupObserver>
      ) => ReplicaGroupObserver)
    | null
} = {
  craq: null,
  chain: null,
  raft: QuorumObserver,
  'raft-lease': QuorumObserver,
  'raft-quorum-leases': QuorumObserver,
  abd: AbdObserver,
  'abd-no-write-back': AbdObserver,
  'primary-backup': PrimaryBackupObserver,
  hermes: HermesObserver,
  'primary-backup-local': PrimaryBackupObserver,
}

/** How long `waitWithSmallCopies` keeps the pages of a copy small, so that faults have time to hit it. */
export const SMALL_COPIES_S = 30

/**
 * A whole cluster in virtual time: coordinators with their managers, data servers, clients, an operator, the
 * network and the disks between them. The code is the real one, the machines are simulated. An observer
 * checks every invariant after each step.
 *
 * @example
 * const cluster = new SimCluster({ rng: new Rng(7) })
 * await cluster.begin()
 * cluster.server('n2').crash()
 * cluster.cut('n1', 'n3')
 * await cluster.runForSeconds(5)
 */
export class SimCluster extends SimWorld {
  readonly shape: SimClusterShape
  readonly observer: ClusterInvariantObserver
  /** Checks the invariants of the other replication protocols. Null for CRAQ and chain replication. */
  readonly groupObserver: ReplicaGroupObserver | null
  readonly coordinators: SimCoordinator[]
  readonly managers = new Map<string, SimManager>()
  readonly servers: SimDataServer[] = []
  readonly workloads: readonly KvClientWorkload[]
  readonly clients: readonly SimClient[]
  /** The pipelined writes that `simulate` gives to the last `shape.pipeliningClients` of `clients`. */
  readonly pipelines = new Map<SimClient, PipelinedWriteWorkload>()
  readonly znodeClients: ZnodeWorkload[] = []
  readonly pluggableClients: PluggableSimClient[] = []
  readonly operator: SimOperator
  readonly history: HistoryRecorder
  /** The points of `history` at which a chain was reset. */
  readonly resets: ResetInHistory[] = []
  /** The groups of keys that the workloads use. `groupObserver` is about groups of replicas instead. */
  readonly groups: WorkloadKeyGroupPool
  readonly atlas: FaultAtlas = new FaultAtlas(this)
  /** The rates at which messages between coordinators are lost, duplicated and delayed. */
  readonly messageFaults = new AdjustableMessageFaultRates()
  readonly view: ObservedCluster
  readonly diskModel: DiskLatencyModel
  /** The first failure that was detected. */
  failure: SimulationFailure | null = null
  /** False if some clients' checks cannot begin anew after a loss of writes, as `history` does at `resets`. */
  checksAfterLoss = true
  /** The id that a manager uses when it has to create the cluster. */
  clusterId = DEFAULT_SIM_CLUSTER_ID
  readonly #options: SimClusterOptions
  readonly #limits: ChainLimits
  /** Whether snapshots and slot moves still copy only a few rows at a time (see `waitWithSmallCopies`). */
  #hasSmallCopies = true
  /** The committed writes, against which weak reads are checked. */
  readonly #committedWrites = new CommittedWritesByKey((chain) =>
    (this.groupObserver ?? this.observer.chains).committed(chain),
  )
  /**
   * The range of times after a write is sent in which its entry is likely to be dirty. It ends when the entry
   * has gone down the chain and has been synced, and its ack has come back.
   */
  readonly #dirtyMs: readonly [number, number]

  constructor(options: SimClusterOptions) {
    const shape = { ...SMALL_CLUSTER_SHAPE, ...options.shape }
    const { latencyUs, slowMessageShare, breakAfterUs, fsyncUs, slowSyncShare } =
      options.environment ?? FAULT_FREE_ENVIRONMENT
    super({
      ...options,
      iterationUs: shape.iterationUs,
      network: {
        latencyUs,
        slowShare: slowMessageShare,
        breakAfterUs,
        dialTimeoutUs: DIAL_TIMEOUT_US,
        ...(shape.sites && { distanceUs: createSiteDelayFunction(shape.sites) }),
      },
    })
    this.shape = shape
    this.#limits = chainLimitsFor(shape)
    this.#options = options
    this.diskModel = { fsyncUs, slowShare: slowSyncShare }
    this.#dirtyMs = [0, (2 * shape.replicationFactor * latencyUs[0] + fsyncUs[0]) / 1000]
    this.coordinators = this.coordinatorNames.map((name) => this.#makeCoordinator(name))
    this.view = { coordinators: this.coordinators, servers: this.servers }
    const { durability, clients } = shape
    this.observer = new ClusterInvariantObserver(this.view, {
      durability,
      leasesHold: options.leasesHold ?? true,
    })
    this.observer.chains.onReset = (survivor) =>
      this.resets.push(describeReset(this.history, this.groups, this.observer, survivor))
    this.observer.chains.onLoneWritesLost = (survivor) => {
      if (this.checksAfterLoss) this.observer.chains.onReset(survivor)
      else this.atlas.suspension ??= `${survivor.chain} has lost writes that its lone member had shown`
    }
    this.groupObserver = this.#createGroupObserver()
    for (let i = 0; i < shape.servers; i++) this.addServer()
    this.history = new HistoryRecorder(this.scheduler)
    this.groups = new WorkloadKeyGroupPool(this.chains, shape)
    this.clients = Array.from({ length: clients }, (_, i) => this.#makeClient(i))
    this.workloads = this.clients.map((client, i) => this.#makeWorkload(client, i))
    this.operator = new SimOperator(this.addProcess('operator'), this.network, this.coordinatorNames)
  }

  // Chains and processes.

  /** All current chains: the initial and the added ones, without the removed ones. */
  get chains(): ChainId[] {
    const { tree } = this.observer
    const all = new Set([...chainIdsForCount(this.shape.chains), ...tree.chains])
    return [...all].filter((chain) => !tree.config(chain)?.removed)
  }

  /** The names of the initial coordinators. Servers and clients do not know those that are added later. */
  get coordinatorNames(): string[] {
    return Array.from({ length: this.shape.coordinators }, (_, i) => `coordinator-${i + 1}`)
  }

  /** The options with which a manager creates the cluster. */
  get options(): Omit<ClusterOptions, 'clusterId'> {
    const { chains, replicationFactor, durability, replication, sessionTimeoutMs } = this.shape
    // A cluster has at least one chain. If there are no data servers, that chain never gets members.
    return {
      chainCount: Math.max(1, chains),
      ...(this.shape.sites && { placement: this.shape.sites.placement }),
      replicationFactor,
      durability,
      replication,
      sessionTimeoutMs,
      aloneAfterMs: this.#options.aloneAfterMs ?? ALONE_AFTER_MS,
      ...(this.#options.oneCopySuffices && { oneCopySuffices: true }),
      ...(this.shape.recordsHistory && { history: ['{'] }),
      ...(this.#options.measured && { demoteSlow: this.#options.measured.demoteSlow }),
    }
  }

  /** @throws {RangeError} there is no server of this name. */
  server(name: string): SimDataServer {
    const server = this.servers.find((one) => one.name === name)
    if (server === undefined) throw new RangeError(`there is no server ${name}`)
    return server
  }

  /** Members of a chain in the newest configuration, head first. */
  members(chain = this.chains[0]): SimDataServer[] {
    return (this.config(chain ?? '')?.members ?? []).map((member) => this.server(member.server))
  }

  #createGroupObserver(): ReplicaGroupObserver | null {
    const Observer = GROUP_OBSERVERS[this.shape.replication]
    if (Observer === undefined) return new GenericGroupObserver(this.servers, this.chains)
    return Observer === null ? null : new Observer(this.servers, this.chains, this.#options)
  }

  /** Adds a coordinator with a new id, but does not start it. Once started, it waits to join the ensemble. */
  addCoordinator(): SimCoordinator {
    const coordinator = this.#makeCoordinator(`coordinator-${this.coordinators.length + 1}`, { joins: true })
    this.coordinators.push(coordinator)
    return coordinator
  }

  #makeCoordinator(name: string, { joins = false } = {}): SimCoordinator {
    const { snapshotEntries, pace } = this.shape
    return new SimCoordinator({
      process: this.addProcess(name),
      network: this.network,
      members: joins ? [name] : this.coordinatorNames,
      diskModel: this.diskModel,
      segmentBytes: this.shape.segmentBytes,
      messageFaults: this.messageFaults,
      onLeading: (term) => this.managers.get(name)?.onHostLeads(term),
      settings: { tickMs: TICK_MS * pace, zookeeperTickMs: ZOOKEEPER_TICK_MS * pace, snapshotEntries, joins },
    })
  }

  /**
   * Waits up to `SMALL_COPIES_S` for a condition. If it does not hold by then, the pages of snapshots and
   * slot moves get their real size, and so do the batches of the stores. Small pages hold only a few rows, so
   * a copy over a slow network or to a slow disk can take longer than any time limit.
   */
  async waitWithSmallCopies(holds: () => boolean): Promise<void> {
    if (await this.until(holds, SMALL_COPIES_S)) return
    this.#hasSmallCopies = false
    const running = this.servers.flatMap(({ replicas }) => [...(replicas?.values() ?? [])])
    for (const limits of [this.#limits, ...running.map((replica) => replica.limits)])
      Object.assign(limits, { snapshotPageBytes: CHAIN_LIMITS.snapshotPageBytes })
  }

  /** Adds a data server with an empty disk, but does not start it. */
  addServer(): SimDataServer {
    const { pace, sessionTimeoutMs, durability, replication, codec } = this.shape
    const { makeHost, onFailure, measured } = this.#options
    const process = this.addProcess(`n${this.servers.length + 1}`)
    const server = new SimDataServer({
      network: this.network,
      process,
      diskModel: this.diskModel,
      segmentBytes: this.shape.segmentBytes,
      coordinators: this.coordinatorNames,
      sessionTimeoutMs,
      steadyLeaseMs: this.shape.steadyLeaseMs,
      noticesCutOff: this.shape.noticesCutOff,
      durability,
      codec,
      ...(this.shape.sites && { site: siteOfProcess(this.shape.sites, process.name) }),
      extend: this.#options.extend,
      trustsClients: hasCachesOrMirrors(this.shape) && this.shape.trustedCaches,
      sharedUser: this.shape.sharedUser,
      tableBytes: this.shape.tableBytes,
      hasSmallCopies: () => this.#hasSmallCopies,
      ...(this.groupObserver === null ? {} : { batchDelayMs: GROUP_FLUSH_DELAY_MS }),
      ...(makeHost === undefined ? {} : { makeHost }),
      settings: {
        replication,
        tickMs: TICK_MS * pace,
        rests: this.shape.rests,
        hasFastPath: this.shape.hasFastPath,
        retainedLogBytesMax: this.shape.retainedLogBytesMax ?? RETAINED_LOG_BYTES_MAX,
        limits: this.#limits,
      },
      hooks: {
        onAppended: ({ name, process }, chain, record) =>
          this.#runCheck(process, () => this.observer.chains.wrote(name, chain, record)),
        onVersionAnswered: (_, replica, epoch) => this.observer.versionAnswered(replica, epoch),
        ...(onFailure === undefined
          ? {}
          : { onWrongVersion: ({ process }, violation) => this.onBug(process, violation) }),
        onEarlyAnswer: (server, sent) =>
          this.#runCheck(server.process, () => this.observer.answeredEarly(server, sent)),
        onAcknowledged: (server, chain, version) =>
          this.#runCheck(server.process, () => this.observer.acknowledged(server, chain, version)),
        beforeMessage: (replica, message) => this.#beforeMessage(replica, message),
        onMessage: (server) => this.#runCheck(server.process, () => this.observer.checkServer(server)),
        // Without a leader, the replicas have no common log whose entries could be compared.
        ...(this.groupObserver === null || isLeaderless(replication)
          ? {}
          : { onCommitted: this.groupObserver.onCommitted }),
      },
      // This comes last, because it replaces the whole `settings` and `hooks` above.
      ...(measured && {
        zone: process.name,
        hasIntruder: false,
        settings: { replication, limits: { ...CHAIN_LIMITS, batchIntervalMsMax: 0 } },
        hooks: { onCommitted: measured.onCommitted },
      }),
    })
    this.servers.push(server)
    return server
  }

  #clientHasCache(client: number): boolean {
    const { cachingClients, clients } = this.shape
    return clients - client <= cachingClients * clients
  }

  /**
   * Returns the prefix that a client mirrors, or undefined if it has no mirror. The last clients have the
   * mirrors. All keys of the workload begin with `{`, and some with `{1`.
   */
  #mirroredPrefix(client: number): Key | undefined {
    const { mirroringClients, clients, replication } = this.shape
    const rank = clients - 1 - client
    const isOffered = supportsFeature(REPLICATION_PROTOCOLS[replication], 'delegations')
    if (!isOffered || rank >= mirroringClients) return undefined
    const mirrorsOnlySomeKeys = rank === 2
    return this.shape.mirroredPrefix ?? asKey(mirrorsOnlySomeKeys ? '{1' : '{')
  }

  #clientPipelines(client: number): boolean {
    return this.shape.clients - client <= this.shape.pipeliningClients
  }

  #makeClient(index: number): SimClient {
    const { codec, plainClients, clients, lostRecalls } = this.shape
    return new SimClient({
      network: this.network,
      process: this.addProcess(`client-${index + 1}`),
      servers: this.servers.map(({ name }) => name),
      exactlyOnce: index >= plainClients * clients || this.#clientPipelines(index),
      limits: {
        mirrorUnreadMs: this.shape.mirrorUnreadMs ?? MIRROR_UNREAD_MS[index % 2 === 0 ? 'short' : 'long'],
        ...(this.#clientPipelines(index) && { sessionWindowMax: 2 * SESSION_RESULTS_MAX }),
      },
      mayLoseMessages: index % 3 === 2, // every third client expects losses, as over NATS
      caches: this.#clientHasCache(index),
      mirroredPrefix: this.#mirroredPrefix(index),
      lostRecalls,
      hasFastPath: this.shape.hasFastPath,
      listens: this.shape.listens,
      codec,
      tickMs: CLIENT_TICK_MS,
    })
  }

  #makeWorkload(client: SimClient, index: number): KvClientWorkload {
    const { thinkMs, echoShare, boundaryShare, replication } = this.shape
    const hasOneLog = this.#options.slotsStay !== false && !isLeaderless(replication)
    return new KvClientWorkload({
      client,
      rng: client.process.rng.fork('workload'),
      history: this.history,
      groups: this.groups,
      thinkMs,
      echoes: { share: echoShare, afterMs: this.#dirtyMs },
      boundaryShare,
      protocol: REPLICATION_PROTOCOLS[replication],
      committed: hasOneLog ? this.#committedWrites : null,
      programs: this.#options.extend === undefined,
      caches: this.#clientHasCache(index) || this.#mirroredPrefix(index) !== undefined,
    })
  }

  // Starting processes.

  /** Starts everything but the clients. */
  boot(): void {
    for (const { name } of this.coordinators) this.start(name)
    for (const { name } of this.servers) this.start(name)
    this.operator.start()
  }

  startClients(): void {
    for (const { process } of this.clients) this.start(process.name)
    for (const { name } of [...this.znodeClients, ...this.pluggableClients]) this.start(name)
  }

  /**
   * Starts the cluster, and then the clients once all chains are whole.
   *
   * @returns whether the chains became whole within a virtual minute.
   */
  async begin(): Promise<boolean> {
    this.boot()
    const isWhole = await this.until(() => this.isWhole)
    this.startClients()
    return isWhole
  }

  /** Begins the next incarnation of a process that is down. */
  start(name: string): void {
    const coordinator = this.coordinators.find((one) => one.name === name)
    if (coordinator !== undefined) return this.#startCoordinator(coordinator)
    const server = this.servers.find((one) => one.name === name)
    if (server !== undefined) return server.boot()
    this.znodeClients.find((one) => one.name === name)?.start()
    this.pluggableClients.find((one) => one.name === name)?.start()
    const index = this.clients.findIndex(({ process }) => process.name === name)
    this.workloads[index]?.start()
    for (const [client, pipelines] of this.pipelines) if (client.process.name === name) pipelines.start()
  }

  #startCoordinator(coordinator: SimCoordinator): void {
    const process = this.process(coordinator.name)
    process?.start(() => {
      if (coordinator.boot()) this.#startManager(process)
    })
  }

  /** The manager runs in the coordinator's process, as in production. */
  #startManager(process: SimProcess): void {
    const manager = new SimManager(
      { process, network: this.network },
      {
        coordinators: this.coordinatorNames,
        name: process.name,
        options: this.options,
        clusterId: this.clusterId,
        limits: {
          ...slotMoveTimeouts(this.shape.pace),
          lingerMs: LINGER_MS,
          probationMaxMs: PROBATION_MAX_MS,
        },
        roundEveryMs: MANAGER_ROUND_MS * this.shape.pace,
      },
    )
    this.managers.set(process.name, manager)
    process.onCrash(() => this.managers.delete(process.name))
  }

  // Observing the cluster.

  /**
   * A chain's configuration as committed by the coordinators. With the quorum protocol, it is the
   * configuration that the members report, with the leader first.
   */
  config(chain: string): ChainConfig | null {
    return this.groupObserver?.config(asChainId(chain)) ?? this.observer.tree.config(chain)
  }

  /** Whether each chain has the wanted number of members, all of them serve, and no change is in progress. */
  get isWhole(): boolean {
    const wanted = Math.min(this.shape.replicationFactor, this.servers.length)
    return this.chains.every((chain) => {
      const config = this.observer.tree.config(chain)
      if (this.groupObserver !== null) return this.groupObserver.isWhole(chain, config, wanted)
      return isReplicaGroupWhole(config, wanted, (name) => this.server(name).replicas?.get(chain) ?? null)
    })
  }

  /** Whether every chain has its sites in order. */
  get hasSitesInOrder(): boolean {
    const { sites } = this.shape
    return (
      sites === undefined || this.chains.every((chain) => isChainOrderedBySite(sites, this.config(chain)))
    )
  }

  /** Whether all orders to move slots and to remove chains were carried out. */
  get areSlotMovesDone(): boolean {
    const { tree } = this.observer
    const { options } = tree
    const orders = tree.tree.nodes.get(CLUSTER_ZNODE_PATHS.slotOrders)?.children.size ?? 0
    // After the coordinators' lost data was rebuilt, the cluster's options may name only chains that no
    // longer exist. No existing chain is then wanted, but the manager keeps them all. So `wanted === 0` also
    // counts as done.
    const wanted = this.chains.filter(
      (chain) => options === null || isChainMeantToExist(options, chain),
    ).length
    const isMoving = this.chains.some((chain) => tree.config(chain)?.moving !== undefined)
    return orders === 0 && !isMoving && (wanted === 0 || wanted === this.chains.length)
  }

  /**
   * Runs an invariant check while this process handles an event. A violation is thrown inside the process and
   * ends it, unless `onFailure` is set.
   */
  #runCheck(process: SimProcess, check: () => void): void {
    if (this.#options.onFailure === undefined) check()
    else this.#runAndRecordFailure(process, check)
  }

  /** Runs a check, and records what it throws as the run's failure. After a failure, no check runs. */
  #runAndRecordFailure(process: SimProcess, check: () => void): void {
    if (this.failure !== null) return
    try {
      check()
    } catch (error) {
      this.onBug(process, error)
    }
  }

  #beforeMessage(replica: Replica, message: ChainMessage): (() => void) | null {
    if (this.#options.onFailure === undefined) return this.observer.replicas.beforeMessage(replica, message)
    const process = this.process(replica.self)
    if (this.failure !== null || process === null) return null
    const checkAfterHandling = this.observer.replicas.beforeMessage(replica, message)
    return checkAfterHandling === null ? null : () => this.#runCheck(process, checkAfterHandling)
  }

  protected override afterAction(process: SimProcess): void {
    // A measured run observes only the coordinators, because `config` needs the observer's copy of the tree.
    if (this.#options.measured !== undefined && !this.managers.has(process.name)) return
    this.#runAndRecordFailure(process, () => {
      this.observer.checkAfterEvent(process.name)
      this.groupObserver?.checkAfterEvent(process.name)
      for (const server of this.servers)
        if (server.process === process) {
          checkScrubInvariants(server, this.servers)
          process.noteWallOffset(server.server?.health.wallClock.offsetMs ?? 0)
        }
      this.atlas.update()
    })
  }

  protected override onBug(process: SimProcess, error: unknown): void {
    // The failure's text begins with the name of the process, so remove that name from the error's message.
    const what = error instanceof Error ? error.message.replace(`: ${process.name}: `, ': ') : String(error)
    this.failWithError(error, `${process.name}: ${what}`)
  }

  /** Fails the run because of an exception. Its class decides the kind, and its stack trace is kept. */
  failWithError(error: unknown, what = error instanceof Error ? error.message : String(error)): void {
    this.fail(failureKindOf(error), what, error instanceof Error ? stackWithoutMessage(error) : '')
  }

  /** Records a failure. Only the first one is kept. */
  fail(kind: SimulationFailure['kind'], what: string, details = ''): void {
    const { nowUs } = this.scheduler
    const failure = { kind, what, details, atSeconds: nowUs / 1e6, verdict: null }
    if (this.failure === null && this.#options.onFailure === undefined)
      this.trace.endWith(nowUs, 'FAILED', `${kind}: ${what}`)
    this.failure ??= failure
    this.#options.onFailure?.(failure)
  }

  protected override get isOver(): boolean {
    return this.failure !== null || this.atlas.suspension !== null
  }

  /** @throws {GuaranteeSuspended} a damaged member is the only one left, so nothing more can be checked. */
  override async runForSeconds(count: number): Promise<void> {
    await super.runForSeconds(count)
    if (this.failure === null && this.atlas.suspension !== null)
      throw new GuaranteeSuspended(this.atlas.suspension)
  }
}

function failureKindOf(error: unknown): SimulationFailure['kind'] {
  if (error instanceof InvariantViolation) return 'invariant'
  if (error instanceof RuleViolation) return 'rule'
  return error instanceof WeakReadViolation ? 'history' : 'bug'
}

/** Returns the stack trace of an error, without the message at its top. */
function stackWithoutMessage({ stack = '' }: Error): string {
  const start = stack.search(/^ {4}at /m)
  return start === -1 ? '' : stack.slice(start)
}

function chainLimitsFor(shape: SimClusterShape): ChainLimits {
  const { retainedBytesMax, pace } = shape
  return {
    ...CHAIN_LIMITS,
    delegationMs: shape.delegationMs,
    ...shape.crowd,
    valueBytesMax: shape.valueBytesMax ?? SIM_VALUE_BYTES_MAX,
    largeWriteBytes: shape.largeWriteBytes ?? CHAIN_LIMITS.largeWriteBytes,
    retainedBytesMax,
    // Pages are small, because a snapshot of only a few pages would end before any fault could hit it.
    snapshotPageBytes: Math.min(CHAIN_LIMITS.snapshotPageBytes, retainedBytesMax / 20),
    ...(retainedBytesMax < CHAIN_LIMITS.snapshotPageBytes && { snapshotPagesInFlight: 1 }),
    busyReadsPerSecond: shape.busyReadsPerSecond,
    ...(shape.pipeliningClients > 0 && { sessionResultsMax: SESSION_RESULTS_MAX }),
    ...(shape.scrubsOften && FREQUENT_SCRUB_LIMITS),
    heartbeatMs: CHAIN_LIMITS.heartbeatMs * pace,
    retryMs: CHAIN_LIMITS.retryMs * pace,
    stallMs: CHAIN_LIMITS.stallMs * pace,
  }
}
