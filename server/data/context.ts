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

/** All parts of a data server share this context. It holds no part: each part names those that it uses. */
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
  /** Interval of retries, heartbeats and expiry. Default: that of the protocol. */
  readonly tickMs?: number
  /**
   * A chain's old records are released or copied once the shared log has grown by this much after them.
   * Default: 64 MiB.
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
  /** Returns the ticket of a user who has logged in. Default: nobody gets one. */
  readonly ticketOf?: (principal: Principal) => UserTicket | null
  /**
   * Returns the CA of the cluster's certificates, for a command that has logged in. Default: there is none.
   */
  readonly ca?: () => string | null
  /** Whether the cluster's secret was not generated, for the status. Default: false. */
  readonly hasGuessableSecret?: boolean
  /** Returns the field `node` of the status. Absent unless the server is part of a node. */
  readonly nodeStatus?: () => { readonly plainRedisLogins: number }
  /** Returns the field `refusedWork` of the status. Default: it is absent. */
  readonly refusedWork?: () => NonNullable<DataServerStatus['refusedWork']>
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
   * Whether late clients without a login are refused delegations. The simulator turns it off, so that caches
   * stay in use under its faults and in slow motion. Default: true.
   */
  readonly pausesHoldersWithoutLogin?: boolean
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
