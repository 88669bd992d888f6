import type { ReplicaRecord } from '../../../chain/events.ts'
import type { Replica } from '../../../chain/state.ts'
import { TableMemory } from '../../../chain/store/byte-table/table-memory.ts'
import { CLUSTER_MEMBER_PRINCIPAL, type Principal, sessionOwnerName } from '../../../protocol/access.ts'
import { findMember } from '../../../protocol/chain-config.ts'
import type { ChainMessage } from '../../../protocol/chain-messages.ts'
import type { ClientToServerMessage, ServerToClientMessage } from '../../../protocol/client-messages.ts'
import type { Durability } from '../../../protocol/cluster.ts'
import { decodeMessageBatch, type MessageBatch } from '../../../protocol/codec/batch.ts'
import {
  decodeServerToClientBatch,
  encodeClientPayloads,
  encodeServerToClientBatch,
} from '../../../protocol/codec/client-codec.ts'
import { encodePeerPayloads, type PeerMessageWithChainId } from '../../../protocol/codec/peer-codec.ts'
import type { Entry } from '../../../protocol/entry.ts'
import { FrameError } from '../../../protocol/frame.ts'
import { asServerId, type ChainId, type LogPosition, type ServerId } from '../../../protocol/ids.ts'
import { invariant } from '../../../protocol/invariants.ts'
import { isChainMessage, NO_CHAIN_ID } from '../../../protocol/peer-messages.ts'
import type { ReplicationProtocolName } from '../../../protocol/replication.ts'
import { getChainReplica } from '../../../server/data/chain-host/host.ts'
import type { DataServer, DataServerOptions } from '../../../server/data/data-server.ts'
import type { MessageSender } from '../../../server/data/environment.ts'
import type { ReplicaHostFactory } from '../../../server/data/hosting/host-options.ts'
import type { ReplicaHost } from '../../../server/data/hosting/replica-host.ts'
import type { ClusterMembershipAgent } from '../../../server/data/membership/membership.ts'
import {
  readSavedConfigurations,
  type SavedClusterState,
} from '../../../server/data/membership/saved-cluster-state.ts'
import {
  MembershipWiring,
  openSavedClusterState,
  recoverDataServer,
  type ServerMachine,
} from '../../../server/data/wiring.ts'
import type { ChainWalRecord } from '../../../storage/chain-log/chain-records.ts'
import { FSYNC_BY_DURABILITY } from '../../../storage/chain-log/durability-setting.ts'
import { DamageFiles, type StoreFiles } from '../../../storage/damage-files.ts'
import { replicationProtocolByName } from '../../protocols/hosts.ts'
import { runKvOperationProgram } from '../client/programs.ts'
import { createSimControlPlaneEnvironment, traceLogger } from '../control/control-environment.ts'
import { SimIncarnation, type SimProcessAndNetwork } from '../control/session-environment.ts'
import { isReasonNotToStart, SimDataDirectory } from '../kernel/data-directory.ts'
import { type DiskLatencyModel, SimDisk } from '../kernel/disk.ts'
import { LogFileReader } from '../kernel/log-file-reader.ts'
import type { Network } from '../kernel/network.ts'
import type { SimProcess } from '../kernel/process.ts'
import type { Rng } from '../kernel/rng.ts'
import { SimTransport } from '../kernel/transport.ts'
import type { SentEarlyAnswer } from '../rules/early-answers.ts'
import { VersionReplyChecker } from '../rules/version-replies.ts'
import { DurableEntryIndex, readChainRecords } from './durable-entries.ts'
import type { SimServerExtension } from './extension.ts'
import { SimStore } from './sim-store.ts'
import { addLeasesToTrace, describeMessageBatch } from './trace-lines.ts'
import { createSimUserPrincipal, INTRUDER_USER_NAME, maybeForgeRequest } from './users.ts'

/** Name of the listener at which data servers accept each other and native clients. */
export const DATA_SERVER_LISTENER_NAME = 'store'

/** The cluster that simulated servers belong to, unless another one is named. */
export const DEFAULT_SIM_CLUSTER_ID = 'simulated'

/** The time that a stopping server gets to close its session, before its process exits. */
const STOP_MS = 200
/** The simulated network finds a listener by its name, so the ports in a registration mean nothing. */
const UNUSED_PORT = 1
/** Tables are tiny, so that a few keys make them grow, compact and evict, and a fill takes many steps. */
const TABLE_GEOMETRY = { segmentBytes: 256, chunkBytes: 1024 }
const EMPTY_STORE_META = { applied: { epoch: 0, seq: 0 }, receivingSnapshot: false } as const

interface SimDataServerOptions {
  readonly network: Network
  /** The name of the process is the server's id. */
  readonly process: SimProcess
  readonly diskModel: DiskLatencyModel
  /** Names of the coordinators' processes. */
  readonly coordinators: readonly string[]
  /** The cluster whose data the server holds. Default: `DEFAULT_SIM_CLUSTER_ID`. */
  readonly clusterId?: string
  /** The server's site. Default: none. */
  readonly site?: string
  /** The server's zone. Default: the same for all servers. */
  readonly zone?: string
  /** The session timeout, or null to use the cluster's setting. */
  readonly sessionTimeoutMs: number | null
  /** See `MembershipOptions.steadyLeaseMs`. */
  readonly steadyLeaseMs?: number | undefined
  /** Whether the server refuses its clients while it is cut off. Default: true. */
  readonly noticesCutOff?: boolean | undefined
  /**
   * When the server syncs its log. Default: `sync`, before each acknowledgement. With other values, a crash
   * that loses unsynced writes may lose committed entries.
   */
  readonly durability?: Durability
  readonly settings?: Pick<
    DataServerOptions,
    'limits' | 'tickMs' | 'rests' | 'hasFastPath' | 'retainedLogBytesMax'
  > & {
    readonly replication?: ReplicationProtocolName
  }
  /**
   * Replaces the implementation of the replication protocol, for example by a broken one. Called at each
   * start.
   */
  readonly makeHost?: (process: SimProcess) => ReplicaHostFactory
  /** The size of a segment of the log. Default: as in production. */
  readonly segmentBytes?: number | undefined
  /** A store's batch goes to the disk after this time. Default: as in production. */
  readonly batchDelayMs?: number
  /** Tells whether a store's batch ends after a few rows of a snapshot. Default: always. */
  readonly hasSmallCopies?: () => boolean
  /** The budget of the stores' tables. Default: they have none. */
  readonly tableBytes?: number | undefined
  /** Whether messages travel as encoded bytes, and not as objects. Default: false. */
  readonly codec?: boolean
  /** If true, clients count as having the cluster's secret. Default: false, so they are ordinary users. */
  readonly trustsClients?: boolean
  /** If true, all ordinary clients are one user. Default: false, so each is a user of its own. */
  readonly sharedUser?: boolean
  /** Whether another user sometimes tries to write with a client's session. Default: true. */
  readonly hasIntruder?: boolean
  readonly hooks?: ServerHooks
  /** Creates the server's extension, such as the Redis listener, at each start of its process. */
  readonly extend?: ((processAndNetwork: SimProcessAndNetwork) => SimServerExtension) | undefined
}

/**
 * Hooks for an observer of data servers. Each is called inside an iteration of the server, and must not
 * change its state.
 */
interface ServerHooks {
  /** A record was written to the log. It is not synced yet. */
  onAppended?(server: SimDataServer, chain: ChainId, record: ReplicaRecord): void
  /** An entry was applied to the clean store, perhaps not for the first time. */
  onCommitted?(server: SimDataServer, chain: ChainId, entry: Entry): void
  /**
   * A replica has handled a version query of the epoch `epoch`. The hook throws a violation if the replica
   * may not answer with its commit point now. That counts only if the reply does name the commit point.
   */
  onVersionAnswered?(server: SimDataServer, replica: Replica, epoch: number): void
  /**
   * Called when the server sends a version reply in which `onVersionAnswered` has found a violation. Without
   * this hook, the violation crashes the process.
   */
  onWrongVersion?(server: SimDataServer, violation: unknown): void
  /**
   * Called before the replica handles a message from another server. The function that it returns is called
   * afterwards.
   */
  beforeMessage?(replica: Replica, message: ChainMessage): (() => void) | null
  /** A member other than the head sends the answer to a write. */
  onEarlyAnswer?(server: SimDataServer, sent: SentEarlyAnswer): void
  /** The head tells a client that the write with this version has happened. */
  onAcknowledged?(server: SimDataServer, chain: ChainId, version: number): void
  /** Called between two messages that arrived together from another server. */
  onMessage?(server: SimDataServer): void
}

/** The real data server on a simulated machine. The content of its disk survives restarts of its process. */
export class SimDataServer {
  readonly process: SimProcess
  readonly id: ServerId
  readonly disk: SimDisk
  readonly stores = new Map<ChainId, SimStore>()
  readonly clusterId: string
  readonly #options: SimDataServerOptions
  readonly #hooks: ServerHooks
  readonly #directory: SimDataDirectory
  readonly #durableEntries: DurableEntryIndex
  readonly #forgeryRng: Rng
  /** The newest epoch of each chain that was found on the disk in this incarnation. */
  readonly #storedEpochs = new Map<ChainId, number>()
  #savedState: SavedClusterState | null = null
  #server: DataServer | null = null
  #membership: ClusterMembershipAgent | null = null
  #extension: SimServerExtension | undefined
  /** A cache for the getter `replicas`. */
  #replicas: Map<ChainId, Replica> = new Map()
  readonly #versionReplies = new VersionReplyChecker()
  /** The request of each `listen` message, by its client and call. */
  readonly #listens = new Map<string, Omit<SentEarlyAnswer, 'answer'>>()
  /** The chain of each write, by its client and call. */
  readonly #chainsOfWrites = new Map<string, ChainId>()

  constructor(options: SimDataServerOptions) {
    this.process = options.process
    this.id = asServerId(options.process.name)
    this.disk = new SimDisk(options.process, options.diskModel)
    this.clusterId = options.clusterId ?? DEFAULT_SIM_CLUSTER_ID
    this.#options = options
    this.#hooks = options.hooks ?? {}
    this.#directory = new SimDataDirectory(this.disk, 'server', options.segmentBytes)
    this.#durableEntries = new DurableEntryIndex(this.#directory)
    this.#forgeryRng = options.process.rng.fork('guesses')
  }

  // Operator actions and faults. Crashes, pauses and slowness are in `process`; a full disk is in the disk.

  /**
   * Starts an incarnation from the contents of the disk. If the disk is full, or the log is corrupt and the
   * protocol cannot rebuild a member, the process exits at once.
   */
  boot(): void {
    this.process.start(() => {
      this.process.onCrash(() => this.#onCrash())
      try {
        this.#begin()
      } catch (error) {
        if (!isReasonNotToStart(error)) throw error
        this.process.crash('refuses to start')
      }
      this.#durableEntries.reset()
    })
  }

  /** Ends the process in whatever state it is. */
  crash(why?: string): void {
    this.process.crash(why)
  }

  /**
   * Shuts down gracefully: the server stops serving and leaves the cluster, and its process exits a little
   * later.
   */
  stop(): void {
    const server = this.#server
    if (server === null) return
    server.loseSession()
    this.process.kernel.scheduler.expectPromises()
    this.#membership?.stop().catch(server.environment.onBug)
    this.process.timers.after(STOP_MS, () => this.process.crash('stop'))
  }

  /** Wipes the disk of a process that is down. The server restarts as a new, empty one. */
  wipe(): void {
    if (this.process.alive) throw new Error(`cannot wipe the disk of ${this.id} while it runs`)
    this.process.note('wipe')
    this.#directory.wipe()
    this.#durableEntries.reset()
    for (const store of this.stores.values()) store.wipe()
    this.stores.clear()
  }

  /** Damages the log of a process that is down. */
  damageLog(damage: (directory: SimDataDirectory) => void): void {
    damage(this.#directory)
    this.#durableEntries.reset()
  }

  /** Damages the retained log of old entries. That must do no harm. The process may be running. */
  damageRetainedLog(): void {
    this.#directory.damageRetainedLog()
  }

  /**
   * Copies the files as they are on the disk now. Returns functions that put back the `log`, the `stores`, or
   * all files of the `machine`. Call them only while the process is down.
   */
  copyFiles(): Readonly<Record<'log' | 'stores' | 'machine', () => void>> {
    const files = this.#directory.copy()
    const storeCopies = [...this.stores].map(([chain, store]) => ({ chain, store, putBack: store.copy() }))
    const log = () => this.damageLog(files.log)
    const stores = () => {
      for (const store of this.stores.values()) store.wipe()
      for (const { chain, store, putBack } of storeCopies) {
        putBack()
        this.stores.set(chain, store)
      }
    }
    const machine = () => {
      this.wipe()
      files.all()
      stores()
    }
    return { log, stores, machine }
  }

  /** Flips a bit in the log. The next start detects the corruption. */
  flipBitOnDisk(): void {
    this.process.note('rot')
    this.damageLog((directory) => directory.flipLogBit('provably-synced'))
  }

  // Observers use the following members.

  /** The state of the cluster that the server has saved on its disk. */
  get savedState(): SavedClusterState {
    return this.#savedState ?? openSavedClusterState(this.#directory.inspect())
  }

  /** The damage marks on the disk, and the damaged files that were set aside. */
  get damage(): Pick<DamageFiles, 'marks' | 'listAside'> {
    const { environment, path } = this.#directory.atRest
    const disk = () => ({ freeBytes: 0, reserveBytes: 0 })
    return new DamageFiles({ environment, path, stores: this.#storeFiles, disk })
  }

  /** The records that were written to the log's files, oldest first. */
  get logRecords(): readonly ChainWalRecord[] {
    const { environment, wal } = this.#directory.atRest
    return [...readChainRecords(new LogFileReader(environment.files, wal))]
  }

  get name(): string {
    return this.id
  }

  /** Replicas of the running incarnation; null while the process is down. */
  get replicas(): ReadonlyMap<ChainId, Replica> | null {
    const server = this.#server
    if (server === null) return null
    if (this.#replicas.size < this.stores.size) {
      for (const chain of this.stores.keys()) {
        const replica = getChainReplica(server.hosted(chain))
        if (replica !== null) this.#replicas.set(chain, replica)
      }
    }
    return this.#replicas
  }

  /**
   * The object that runs this server's replica of a chain. Null if the process is down or is not in the
   * chain.
   */
  hosted(chain: ChainId): ReplicaHost | null {
    return this.#server?.hosted(chain) ?? null
  }

  /** The running incarnation; null while the process is down. */
  get server(): DataServer | null {
    return this.#server
  }

  /** Whether the server is running and connected to the coordinators. */
  get hearsCoordinators(): boolean {
    return this.#server?.replicas.registrationState === 'connected'
  }

  /**
   * Returns the time on the clock that leases use. After a suspension of the machine it is infinite until a
   * replica has learned the new time, because no lease may be valid until then.
   */
  nowMs(): number {
    const { suspendedAtMs } = this.process
    if (suspendedAtMs === null) return this.process.nowMs()
    const hasNoticed = [...(this.replicas?.values() ?? [])].some(({ nowMs }) => nowMs > suspendedAtMs)
    return hasNoticed ? this.process.nowMs() : Number.POSITIVE_INFINITY
  }

  get wasSuspended(): boolean {
    return this.process.suspendedAtMs !== null
  }

  /** Tells what would survive a power cut now: this exact entry, a store that includes it, or neither. */
  durablyHolds(chain: ChainId, position: LogPosition): 'entry' | 'state' | null {
    const held = this.#durableEntries.holds(chain, position)
    if (held !== null) return held
    const { applied, receivingSnapshot } = this.stores.get(chain)?.flushed.meta ?? EMPTY_STORE_META
    return !receivingSnapshot && applied.seq >= position.seq ? 'state' : null
  }

  // Building the server at each start of its process.

  #begin(): void {
    const { network, process, coordinators, sessionTimeoutMs, settings, makeHost } = this.#options
    const processAndNetwork = { network, process }
    const simIncarnation = new SimIncarnation(processAndNetwork)
    const data = this.#directory.open()
    const savedState = openSavedClusterState(data)
    data.adoptCluster(this.clusterId)
    const incarnation = data.nextIncarnation()
    const wiring = new MembershipWiring()
    this.#extension = this.#options.extend?.(processAndNetwork)
    const protocol = replicationProtocolByName(settings?.replication ?? 'craq', (label) =>
      process.rng.fork(`${label} ${process.incarnation}`),
    )
    const server: DataServer = recoverDataServer(
      {
        data,
        savedState,
        id: this.id,
        incarnation,
        clusterId: this.clusterId,
        fsync: FSYNC_BY_DURABILITY[this.#options.durability ?? 'sync'],
        programRunner: this.#extension?.programRunner ?? runKvOperationProgram,
        ...settings,
        protocol: makeHost === undefined ? protocol : { ...protocol, makeHost: makeHost(process) },
        ...wiring.callbacks(simIncarnation.onBug),
        noticesCutOff: this.#options.noticesCutOff ?? true,
        pausesHoldersWithoutLogin: false,
        // Only an extension does long work, during which the server must show that it is alive.
        ...(this.#extension && {
          onWorkSign: () => process.runDuringWork(() => wiring.agent?.keepAlive()),
          workSignCarrier: {
            send: (to, message) =>
              process.runDuringWork(() =>
                server.outgoing.sender.toServer(to, [{ chain: NO_CHAIN_ID, message }]),
              ),
            setAddress: () => {},
            replacesUsualLinks: true,
          },
        }),
      },
      this.#createMachine(simIncarnation),
    )
    const transport = new SimTransport({
      network,
      process,
      listener: DATA_SERVER_LISTENER_NAME,
      listens: true,
      events: {
        onPayload: (from, payload) => this.#onPayload(server, from, payload),
        onDown: (peer, _, isRefused) => server.onDown(peer, isRefused),
      },
    })
    this.#server = server
    this.#savedState = savedState
    addLeasesToTrace(server, process)
    server.listen(this.#createSender(transport), null)
    this.#extension?.open(server)
    wiring.join(incarnation, {
      server,
      coordinators,
      data,
      savedState,
      sessionTimeoutMs,
      steadyLeaseMs: this.#options.steadyLeaseMs,
      registration: {
        host: this.id,
        port: UNUSED_PORT,
        httpPort: UNUSED_PORT,
        zone: this.#options.zone ?? 'zone',
        ...(this.#options.site !== undefined && { site: this.#options.site }),
        ...this.#extension?.registration,
      },
      environment: createSimControlPlaneEnvironment(processAndNetwork, simIncarnation),
    })
    this.#membership = wiring.agent
  }

  #onCrash(): void {
    this.#versionReplies.clear()
    this.#server = null
    this.#membership = null
    this.#savedState = null
    this.#storedEpochs.clear()
    this.#replicas = new Map()
    this.#durableEntries.reset()
  }

  /** A simulated store takes no disk space. When it is replaced, its old content is not set aside. */
  readonly #storeFiles: StoreFiles = {
    bytes: () => 0,
    replace: (chain) => this.stores.get(chain)?.startOver(),
  }

  #createMachine(simIncarnation: SimIncarnation): ServerMachine {
    const { process } = this
    return {
      clock: process.newClock(),
      ...(this.#extension && { stopwatchMs: this.#extension.stopwatchMs }),
      timers: process.timers,
      logger: traceLogger(process),
      atIterationEnd: (run) => process.atIterationEnd(run),
      onBug: simIncarnation.onBug,
      watchWriter: (writer) => ({
        ...writer,
        append: (chain, record) => {
          this.#hooks.onAppended?.(this, chain, record)
          return writer.append(chain, record)
        },
      }),
      tableMemory: this.#createTableMemory(),
      storedChains: () => this.stores.keys(),
      openStore: (chain, callbacks) => {
        let store = this.stores.get(chain)
        if (store === undefined) {
          store = new SimStore(this.disk, this.#options.batchDelayMs, this.#options.hasSmallCopies)
          this.stores.set(chain, store)
        }
        const onApply = (entry: Entry) => this.#hooks.onCommitted?.(this, chain, entry)
        return store.begin({ ...callbacks, onApply })
      },
      deleteStore: (chain) => {
        this.stores.delete(chain)
        this.#replicas.delete(chain)
      },
      storeFiles: this.#storeFiles,
      disk: () => this.#directory.space(),
      isStoreWriting: () => [...this.stores.values()].some(({ sealed }) => sealed.length > 0),
      cpuMs: () => process.cpuMs(),
      resources: () => ({ residentBytes: 0, uptimeMs: Math.round(process.nowMs()) }),
    }
  }

  #createTableMemory(): TableMemory | undefined {
    const { tableBytes } = this.#options
    if (tableBytes === undefined) return undefined
    const rng = this.process.rng.fork(`table ${this.process.incarnation}`)
    const drawWord = () => (rng.next() * 2 ** 32) | 0
    return new TableMemory({
      budgetBytes: tableBytes,
      seed: [drawWord(), drawWord()],
      geometry: TABLE_GEOMETRY,
    })
  }

  // Handling incoming messages.

  #onPayload(server: DataServer, from: string, payload: unknown): void {
    try {
      this.#onBatch(
        server,
        from,
        payload instanceof Uint8Array ? decodeMessageBatch(payload) : (payload as MessageBatch),
      )
    } catch (error) {
      if (!(error instanceof FrameError)) throw error
      this.process.note('connection closed', () => `${from}: ${error.message}`)
      this.#options.network.break(this.id, from)
    }
  }

  #onBatch(server: DataServer, from: string, batch: MessageBatch): void {
    this.process.note(batch.type, () => `${from}: ${describeMessageBatch(batch)}`)
    if (batch.type === 'client')
      for (const message of batch.messages) this.#onRequest(server, from, message, batch.cluster)
    else if (batch.type !== 'chain' || this.#hooks.onMessage === undefined)
      server.incoming.onBatch(from, batch)
    else
      batch.items.forEach((item, i) => {
        if (i > 0) this.#hooks.onMessage?.(this)
        this.#onItem(server, from, item, batch.cluster)
      })
  }

  /** Handles one message of a batch by itself, so that observers see its effect. */
  #onItem(server: DataServer, from: string, item: PeerMessageWithChainId, cluster?: string): void {
    const replica = getChainReplica(server.hosted(item.chain))
    const checkAfterHandling =
      replica === null || !isChainMessage(item.message)
        ? null
        : (this.#hooks.beforeMessage?.(replica, item.message) ?? null)
    server.incoming.onBatch(from, { type: 'chain', cluster, items: [item] })
    checkAfterHandling?.()
    const { onVersionAnswered } = this.#hooks
    const { chain, message } = item
    if (replica !== null && message.type === 'version-query' && onVersionAnswered !== undefined)
      this.#versionReplies.onQueryHandled(chain, from, message, () =>
        onVersionAnswered(this, replica, message.epoch),
      )
  }

  /**
   * Passes a client's request to the server. Occasionally another user first tries to write with this
   * client's session, to test that the server refuses that.
   */
  #onRequest(server: DataServer, client: string, message: ClientToServerMessage, cluster?: string): void {
    const forged = this.#options.hasIntruder === false ? null : maybeForgeRequest(this.#forgeryRng, message)
    const deliver = (from: string, request: ClientToServerMessage, principal: Principal) => {
      if (request.type === 'listen')
        this.#listens.set(`${from} ${request.call}`, { ...request, user: sessionOwnerName(principal) })
      if (request.type === 'write') this.#chainsOfWrites.set(`${from} ${request.call}`, request.chain)
      const namedCluster = from === client ? cluster : undefined
      // The fast path takes only encoded reads.
      if (request.type === 'read' && request.command.type === 'get' && server.options.hasFastPath !== false)
        for (const payload of encodeClientPayloads([request], namedCluster))
          server.incoming.onPayload(from, payload, principal)
      else
        server.incoming.onBatch(
          from,
          { type: 'client', cluster: namedCluster, messages: [request] },
          principal,
        )
    }
    const intrude = () => {
      if (forged !== null) deliver(INTRUDER_USER_NAME, forged, createSimUserPrincipal(INTRUDER_USER_NAME))
    }
    const isTrusted =
      this.#options.trustsClients === true || this.#extension?.isClusterProcess(client) === true
    // The intruder sends at the moment when it could do harm. Of two writes with one request number the first
    // wins, but of two `listen` requests the last wins.
    if (message.type !== 'listen') intrude()
    const user = this.#options.sharedUser ? 'application' : client
    deliver(client, message, isTrusted ? CLUSTER_MEMBER_PRINCIPAL : createSimUserPrincipal(user))
    if (message.type === 'listen') intrude()
  }

  #reportAnswersToWrites(to: string, messages: readonly ServerToClientMessage[]): void {
    for (const answer of messages) {
      if (answer.type === 'write-reply' && 'version' in answer.result) {
        const chain = this.#chainsOfWrites.get(`${to} ${answer.call}`)
        if (chain !== undefined) this.#hooks.onAcknowledged?.(this, chain, answer.result.version)
      }
      if (answer.type !== 'early-answer') continue
      const listen = this.#listens.get(`${to} ${answer.call}`)
      if (listen !== undefined) this.#hooks.onEarlyAnswer?.(this, { ...listen, answer })
    }
  }

  #createSender(transport: SimTransport): MessageSender {
    const codec = this.#options.codec ?? false
    const cluster = this.clusterId
    const { network } = this.#options
    const sendToPeer = (to: ServerId, items: readonly PeerMessageWithChainId[]) => {
      const payloads = codec ? encodePeerPayloads(items, cluster) : [{ type: 'chain', cluster, items }]
      for (const payload of payloads) transport.send(to, payload)
    }
    return {
      toServer: (to, items) => {
        this.#checkVersionReplies(to, items)
        sendToPeer(to, items)
      },
      toClient: (to, replies) => {
        const messages = replies.flatMap((reply) =>
          reply instanceof Uint8Array ? decodeServerToClientBatch(reply) : reply,
        )
        this.#reportAnswersToWrites(to, messages)
        transport.sendToClient(to, codec ? encodeServerToClientBatch(messages) : { type: 'server', messages })
        return true
      },
      waitingBytes: (to) => network.costModel?.waitingBytes(this.id, to) ?? 0,
      receivedBytes: (from) => network.costModel?.passedBytes(from, this.id) ?? 0,
      flush: () => this.#checkConfigsStored(),
      setAddress: () => {},
      close: () => Promise.resolve(),
    }
  }

  /** Checks that a member sends messages only under a configuration that is already on its disk. */
  #checkConfigsStored(): void {
    for (const [chain, { config }] of this.replicas ?? []) {
      if (config === null || findMember(config, this.id) === null) continue
      const isStored = () => config.epoch <= (this.#storedEpochs.get(chain) ?? -1)
      if (isStored()) continue
      for (const stored of readSavedConfigurations(this.#directory.durableFiles, this.#directory.atRest.path))
        this.#storedEpochs.set(stored.chain, stored.epoch)
      invariant('StoredBeforeObeyed', isStored(), () => `${this.id} obeys epoch ${config.epoch} of ${chain}`)
    }
  }

  /** Reports each outgoing version reply that names a commit point although it was not allowed to. */
  #checkVersionReplies(to: string, items: readonly PeerMessageWithChainId[]): void {
    for (const { chain, message } of items) {
      if (message.type !== 'version-reply') continue
      const violation = this.#versionReplies.onReplySent(chain, to, message)
      if (violation === undefined) continue
      if (this.#hooks.onWrongVersion === undefined) throw violation
      this.#hooks.onWrongVersion(this, violation)
    }
  }
}
