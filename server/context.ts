import type { ProgramRunner } from '../chain/extensions/programs/programs.ts'
import type { ChainLimits } from '../chain/limits.ts'
import type { Principal } from '../protocol/access.ts'
import type { ReplicaReport } from '../protocol/cluster.ts'
import type { HealthReport } from '../protocol/health.ts'
import type { ChainId, Incarnation, ServerId } from '../protocol/ids.ts'
import type { DataServerStatus } from '../protocol/status.ts'
import type { AdminTicket } from '../protocol/ticket.ts'
import type { ChainWalManager, WalDurabilitySetting } from '../storage/chain-log/chain-log.ts'
import type { FsyncPolicy } from '../storage/wal/wal.ts'
import type { CacheDelegationRelay } from './clients/delegations.ts'
import type { InProcessRequests } from './clients/local-calls.ts'
import type { NativeProtocolListener } from './clients/native-listener.ts'
import type { ClusterView } from './cluster-view.ts'
import type { DataServerEnvironment } from './environment.ts'
import type { HealthMonitor } from './health/health-monitor.ts'
import type { WorkSignCarrier, WorkSigns } from './health/work-signs.ts'
import type { ChainSendQuotas } from './hosting/chain-send-quotas.ts'
import type { ChainConfigReceiver } from './hosting/config-receiver.ts'
import type { DamageTracker } from './hosting/damage-tracker.ts'
import type { HostedReplicas } from './hosting/hosted-replicas.ts'
import type { ReplicationProtocol } from './hosting/replica-host.ts'
import type { ScrubDriver } from './hosting/scrub-driver.ts'
import type { ServerIterationDriver } from './iteration.ts'
import type { IncomingMessageDispatcher } from './network/incoming.ts'
import type { OutgoingMessageBatcher } from './network/outgoing.ts'
import type { PeerRouter } from './network/peers.ts'
import type { ClientWorkScheduler } from './scheduler.ts'
import type { SpaceMonitor } from './space/space-monitor.ts'

/**
 * The parts of one data server. Every part that needs other parts, and every replica's host, is given this
 * object. `DataServer` creates the parts in the order below, so a part's constructor may use only the parts
 * above it.
 */
export interface DataServerComponents {
  readonly id: ServerId
  readonly options: DataServerOptions
  /** Clock, timers, disk and logger: real ones, or those of the simulator. */
  readonly ports: DataServerEnvironment
  /** The configurations and addresses that this server knows. */
  readonly view: ClusterView
  /**
   * Sends the messages and writes the log at the end of each event loop iteration. It also runs the replicas'
   * timer.
   */
  readonly iteration: ServerIterationDriver
  /** Shares the event loop between all clients. */
  readonly scheduler: ClientWorkScheduler
  /** The replicas here, by chain. */
  readonly replicas: HostedReplicas
  /** Knows which replicas here are damaged. Whoever finds damage reports it there. */
  readonly damage: DamageTracker
  /** Sets the pace of scrubs, and holds the operator's order to scrub now. */
  readonly scrubs: ScrubDriver
  /** Stores each configuration before a replica obeys it. */
  readonly configs: ChainConfigReceiver
  /** Measures the disk, the event loop and the links to other servers, for the manager. */
  readonly health: HealthMonitor
  /** Sends signs of life during long work. */
  readonly work: WorkSigns
  /** Watches the room on the disk, so that the chains stop growing before it is full. */
  readonly space: SpaceMonitor
  /** Limits the bytes that all chains together have in flight to another server. */
  readonly shares: ChainSendQuotas
  /** Decodes what servers and native clients send. */
  readonly incoming: IncomingMessageDispatcher
  /** Collects the messages of one event loop iteration, and sends them as one batch to each receiver. */
  readonly outgoing: OutgoingMessageBatcher
  /** Routes the messages between servers. */
  readonly peers: PeerRouter
  /**
   * Handles the requests of clients that use Catenary's own (native) protocol. Their request ids are
   * positive.
   */
  readonly native: NativeProtocolListener
  /**
   * Handles requests from inside this process, such as those of the Redis listener. Their request ids are
   * negative.
   */
  readonly local: InProcessRequests
  /** Decides which clients may answer reads from their caches. */
  readonly delegations: CacheDelegationRelay
  /** The write-ahead log that all replicas share. */
  readonly log: ChainWalManager
  readonly durability: WalDurabilitySetting
  /** Null while the disk works. */
  readonly storageError: Error | null
  /**
   * Leaves every chain, because this server can no longer store anything durably. The process stays up to
   * report the error.
   */
  failStorage(error: Error): void
  status(): DataServerStatus
}

export interface DataServerOptions {
  readonly id: ServerId
  /**
   * The incarnation with which this process starts. An incarnation is a number that grows with each restart
   * and each new coordinator session.
   */
  readonly incarnation: Incarnation
  readonly clusterId: string
  readonly fsync: FsyncPolicy
  readonly protocol: ReplicationProtocol
  readonly limits?: Partial<ChainLimits>
  /** Runs programs, such as batches of Redis commands. Default: none. */
  readonly programRunner?: ProgramRunner
  /** Interval of retries, heartbeats and expiry. Default: that of the protocol. */
  readonly tickMs?: number
  /**
   * A chain's old records are released or copied once the shared log has grown by this much after them.
   * Default: 64 MiB.
   */
  readonly logLagBytes?: number | undefined
  /** Whether clean reads may take the fast path. The simulator also runs without it. Default: true. */
  readonly hasFastPath?: boolean
  /** Whether an idle server ticks less often. Default: true. */
  readonly rests?: boolean
  /** Returns the client addresses of the coordinators, for the status. Default: the status names none. */
  readonly coordinators?: () => readonly string[]
  /** Returns the ticket of a user who has logged in. Default: nobody gets one. */
  readonly ticketOf?: (principal: Principal) => AdminTicket | null
  /**
   * Returns the CA of the cluster's certificates, for a command that has logged in. Default: there is none.
   */
  readonly ca?: () => string | null
  /** Whether the cluster's secret was not generated, for the status. Default: false. */
  readonly hasGuessableSecret?: boolean
  /** Returns the field `node` of the status. Absent unless the server is part of a node. */
  readonly nodeStatus?: () => { readonly plainRedisLogins: number }
  /** Called with each report of a replica for the manager. */
  readonly onReport: (chain: ChainId, report: ReplicaReport) => void
  /**
   * Called with a health report that says something new. If absent, the server sends no probes.
   *
   * @returns false if the report cannot be published yet. It is then offered again at the next tick.
   */
  readonly onHealth?: (report: HealthReport) => boolean
  /**
   * Called with each sign of life during long work. It must keep the session with the coordinators alive. If
   * absent, the server sends no such signs.
   */
  readonly onWorkSign?: (() => void) | undefined
  readonly workSignCarrier?: WorkSignCarrier | undefined
  /** Whether the coordinators are connected, and have stored the newest health report. Default: true. */
  readonly isHealthReported?: () => boolean
  /** Whether the server refuses its clients while it is cut off. Default: true. */
  readonly noticesCutOff?: boolean
  /**
   * Called at most once per replica and iteration, if the replica has readers that need the server's lease.
   * `isCaching` is true if one of them has asked for a delegation.
   */
  readonly onReader?: (isCaching: boolean) => void
  /** Called when a message arrives from a server that the coordinators have not announced. */
  readonly onUnknownServer?: (server: ServerId) => void
  /** The disk has failed, and this server has left every chain. */
  readonly onStorageFailed: (error: Error) => void
}
