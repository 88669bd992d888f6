/** Holds the state that belongs to one session of a data server with the coordinators. */
import type { CoordinatorClient } from '../../../client/coordinator/api.ts'
import type { ChainId, Incarnation } from '../../../protocol/ids.ts'
import type { TimerHandle } from '../../../protocol/timers.ts'
import type { ServerLease } from './lease.ts'
import type { StatusReportPublisher } from './reports.ts'

/**
 * The state of one incarnation, which is one run of the server as the coordinators see it. An incarnation
 * begins when a session is known to reach our own cluster, and ends with that session.
 */
export interface IncarnationState {
  readonly client: CoordinatorClient
  readonly number: Incarnation
  /** The session timeout that was requested. The coordinators may have granted another one. */
  readonly askedMs: number
  /**
   * The data version of the znode `/catenary/cluster` when this server last checked that it holds our
   * cluster's id.
   */
  clusterVersion: number
  isRegistered: boolean
  /** The registration as it was last written, or null if that is not known. */
  published: string | null
  /** The timer that rewrites a changed registration and unconfirmed reports. Null until connected. */
  refreshTimer: TimerHandle | null
  /** Null until the incarnation has registered. */
  lease: ServerLease | null
  /** The error code of the last refused write. It is kept so that each refusal is logged only once. */
  refusal: string | null
  /** Whether the watches on the cluster, its servers and its chains are set. */
  isWatching: boolean
  /** The chains whose configurations are watched, so that none gets a second watch. */
  readonly watchedChains: Set<ChainId>
  /** The servers whose registrations are being read now, so that no two reads of one overlap. */
  readonly serversBeingRead: Set<string>
  /** The chains whose newest readable configuration names this server, as a member or as the joiner. */
  readonly ownChains: Set<ChainId>
  readonly reports: StatusReportPublisher
}
