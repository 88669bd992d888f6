import type { ProgramRunner } from '../../chain/extensions/programs/programs.ts'
import type { ChainLimits } from '../../chain/limits.ts'
import type { Principal } from '../../protocol/access.ts'
import type { ReplicaReport } from '../../protocol/cluster.ts'
import type { HealthReport } from '../../protocol/health.ts'
import type { ChainId, Incarnation, ServerId } from '../../protocol/ids.ts'
import type { ReplicationProtocolTraits } from '../../protocol/replication.ts'
import type { DataServerStatus } from '../../protocol/status.ts'
import type { UserTicket } from '../../protocol/ticket.ts'
import type { FsyncPolicy } from '../../storage/wal/wal.ts'
import type { DataServerEnvironment, WorkSignCarrier } from './environment.ts'

/** The context that all parts of a data server share. Each part extends it with the other parts it uses. */
export interface ServerContext {
  readonly id: ServerId
  readonly options: ServerSettings
  /** Clock, timers, disk and logger: real ones, or those of the simulator. */
  readonly environment: DataServerEnvironment
  readonly hasStorageFailed: () => boolean
  /**
   * Leaves every chain, because this server can no longer store anything durably. The process stays up to
   * report the error.
   */
  readonly failStorage: (error: Error) => void
}

/** The options of a data server, as its parts see them. */
export interface ServerSettings {
  readonly id: ServerId
  /**
   * The incarnation with which this process starts. An incarnation is a number that grows with each restart
   * and each new coordinator session.
   */
  readonly incarnation: Incarnation
  readonly clusterId: string
  readonly fsync: FsyncPolicy
  readonly protocol: ReplicationProtocolTraits
  readonly limits?: Partial<ChainLimits>
  /** Runs programs, such as batches of Redis commands. Default: none. */
  readonly programRunner?: ProgramRunner
  /** The interval of the ticks, which drive retries, heartbeats and expiry. Default: that of the protocol. */
  readonly tickMs?: number
  /**
   * The shared log may grow by this much after a chain's oldest record. Then that chain's old records are
   * released, or copied to the end of the log. Default: 64 MiB.
   */
  readonly logLagBytes?: number | undefined
  /** Most bytes of old log segments to keep. Default: only the disk and the stores set the limit. */
  readonly retainedLogBytesMax?: number | undefined
  /** Whether clean reads may take the fast path. The simulator also runs without it. Default: true. */
  readonly hasFastPath?: boolean
  /** Whether an idle server ticks less often. Default: true. */
  readonly rests?: boolean
  /** Returns the client addresses of the coordinators, for the status. Default: the status names none. */
  readonly coordinators?: () => readonly string[]
  /** Returns the ticket of a user who has logged in. Default: no tickets are issued. */
  readonly ticketOf?: (principal: Principal) => UserTicket | null
  /** Returns the CA of the cluster's certificates, for a client that has logged in. Default: none. */
  readonly ca?: () => string | null
  /** Whether the status warns that the cluster's secret was chosen by a person. Default: false. */
  readonly hasGuessableSecret?: boolean
  /** Returns the field `node` of the status. Absent unless the server is part of a node. */
  readonly nodeStatus?: () => { readonly plainRedisLogins: number }
  /** Returns the field `refusedWork` of the status. Default: it is absent. */
  readonly refusedWork?: () => NonNullable<DataServerStatus['refusedWork']>
  /** Returns the field `reachedLimits` of the status. Default: it is absent. */
  readonly reachedLimits?: () => NonNullable<DataServerStatus['reachedLimits']>
  /** Called with each report of a replica for the manager. */
  readonly onReport: (chain: ChainId, report: ReplicaReport) => void
  /**
   * Called when the health report has changed. If absent, the server sends no probes.
   *
   * @returns false if the report cannot be published yet. It is then offered again at the next tick.
   */
  readonly onHealth?: (report: HealthReport) => boolean
  /**
   * Called with each sign of life during long work. It must keep the session with the coordinators alive. If
   * absent, the server sends no such signs.
   */
  readonly onWorkSign?: (() => void) | undefined
  /** Sends the signs of life from a second thread. Default: only the usual links carry them. */
  readonly workSignCarrier?: WorkSignCarrier | undefined
  /** Whether the coordinators are connected, and have stored the newest health report. Default: true. */
  readonly isHealthReported?: () => boolean
  /** Whether the server refuses its clients while it is cut off, and after a long pause. Default: true. */
  readonly noticesCutOff?: boolean
  /**
   * Whether a client without a login is refused delegations for a while after it has returned them late. The
   * simulator turns this off, so that caches stay in use under faults and with long delays. Default: true.
   */
  readonly pausesHoldersWithoutLogin?: boolean
  /**
   * Called at most once per replica and iteration, if the replica has readers that need the server's lease.
   * `isCaching` is true if one of them has asked for a delegation.
   */
  readonly onReader?: (isCaching: boolean) => void
  /** Called when a message arrives from a server that the coordinators have not announced. */
  readonly onUnknownServer?: (server: ServerId) => void
  /** Called when the disk has failed, and this server has left every chain. */
  readonly onStorageFailed: (error: Error) => void
}
