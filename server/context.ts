import type { ChainLimits } from '../chain/limits.ts'
import type { ProgramRunner } from '../chain/programs/programs.ts'
import type { ReplicaReport } from '../protocol/cluster.ts'
import type { ChainId, Incarnation, ServerId } from '../protocol/ids.ts'
import type { DataServerStatus } from '../protocol/status.ts'
import type { FsyncPolicy } from '../runtime/storage/wal/wal.ts'
import type { Delegations } from './clients/delegations.ts'
import type { LocalCalls } from './clients/local-calls.ts'
import type { NativeListener } from './clients/native-listener.ts'
import type { ClusterView } from './cluster-view.ts'
import type { HostedReplicas } from './hosting/hosted-replicas.ts'
import type { LinkShares } from './hosting/link-shares.ts'
import type { ReplicationProtocol } from './hosting/replica-host.ts'
import type { Iteration } from './iteration.ts'
import type { Incoming } from './network/incoming.ts'
import type { Outgoing } from './network/outgoing.ts'
import type { Peers } from './network/peers.ts'
import type { DataServerPorts } from './ports.ts'
import type { Scheduler } from './scheduler.ts'
import type { ChainLog, LogDurability } from './storage/chain-log.ts'

/**
 * The parts of one data server. Each part that needs others, and each replica's host, is given this one
 * object. `DataServer` makes the parts in the order below, so a constructor may use only those above its own.
 */
export interface ServerContext {
  readonly id: ServerId
  readonly options: DataServerOptions
  /** Clock, timers, disk and logger: real ones, or those of the simulator. */
  readonly ports: DataServerPorts
  /** The configurations and addresses that this server knows. */
  readonly view: ClusterView
  /** Ends each iteration of the event loop, and gives the ticks. */
  readonly iteration: Iteration
  /** Shares the event loop between all clients. */
  readonly scheduler: Scheduler
  /** The replicas here, by chain. */
  readonly replicas: HostedReplicas
  /** Limits what all chains together have on the way to another server. */
  readonly shares: LinkShares
  /** Decodes what servers and native clients send. */
  readonly incoming: Incoming
  /** Gathers the messages of an iteration by receiver. */
  readonly outgoing: Outgoing
  /** Routes the messages between servers. */
  readonly peers: Peers
  /** Takes the requests of native clients. They have numbers above zero. */
  readonly native: NativeListener
  /** Takes the requests of this process's other listeners. They have numbers below zero. */
  readonly local: LocalCalls
  /** Decides which clients may answer reads from their caches. */
  readonly delegations: Delegations
  /** The write-ahead log that all replicas share. */
  readonly log: ChainLog
  readonly durability: LogDurability
  /** Null while the disk works. */
  readonly storageError: Error | null
  /** Leaves every chain, because this server can promise nothing. The process stays up to say why. */
  failStorage(error: Error): void
  status(): DataServerStatus
}

export interface DataServerOptions {
  readonly id: ServerId
  /** The first incarnation of this process. */
  readonly incarnation: Incarnation
  readonly clusterId: string
  readonly fsync: FsyncPolicy
  readonly protocol: ReplicationProtocol
  readonly limits?: Partial<ChainLimits>
  /** Default: none. */
  readonly programRunner?: ProgramRunner
  /** Interval of retries, heartbeats and expiry. Default: that of the protocol. */
  readonly tickMs?: number
  /** Whether ticks are rarer while nothing is to do. Default: true. */
  readonly rests?: boolean
  /** Hears what a replica has to tell the manager. */
  readonly onReport: (chain: ChainId, report: ReplicaReport) => void
  /** Hears of a server that speaks to this one although the coordinators have not announced it. */
  readonly onUnknownServer?: (server: ServerId) => void
  /** The disk has failed, and this server has left every chain. */
  readonly onStorageFailed: (error: Error) => void
}
