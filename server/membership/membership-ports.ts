import type { CoordinatorClient } from '../../client/coordinator/api.ts'
import type { ChainConfig } from '../../protocol/chain-config.ts'
import type { ServerRegistration } from '../../protocol/cluster.ts'
import type { Incarnation, ServerId } from '../../protocol/ids.ts'
import type { ControlPorts } from '../../runtime/control-ports.ts'
import type { ClusterMemory } from './cluster-memory.ts'

/** The part of a data server that its membership uses. */
export interface MembershipServer {
  readonly id: ServerId
  /** The clock that leases are measured with. */
  readonly clock: { nowMs(): number }
  /** The data that the server could bring into each chain. */
  readonly holds: ServerRegistration['holds']
  /** Newest known epoch of each chain. Absent: it has heard of no configuration. */
  readonly seen?: ServerRegistration['seen']
  /** Set when its disk has failed and it no longer serves. */
  readonly storageError: Error | null
  /** Whether its disk has no room for another chain. Absent: it has room. */
  readonly isFull?: boolean
  /** Whether clients may still answer reads on its behalf. Absent: they may not. */
  readonly isDelegating?: boolean
  /** Lets the server trust its configurations until this time on its `clock`. */
  renewLease(untilMs: number): void
  /**
   * Ends the lease. The server stays a member of its chains, which epochs protect (ARCHITECTURE §6). It is
   * no longer ready, unless it stays admitted.
   */
  dropLease(how?: 'stays admitted'): void
  /** Tells which other cluster the coordinators serve; null: they serve the server's own. */
  meetCluster(other: string | null): void
  /** Must stop the service before it returns. */
  loseSession(): void
  beginIncarnation(incarnation: Incarnation): void
  learnServer(registration: ServerRegistration): void
  /** Takes a configuration. Rejects if the chain's store cannot be opened. */
  learnConfig(config: ChainConfig, reason: string | null): Promise<void>
  failStorage(error: Error): void
}

export interface MembershipOptions {
  readonly server: MembershipServer
  /** The cluster whose data this server holds. It joins no other one. */
  readonly clusterId: string
  /** Keeps the cluster's options. Default: nothing is kept. */
  readonly memory?: Pick<ClusterMemory, 'options' | 'learnOptions'>
  readonly coordinators: readonly string[]
  /** Null: as the options of the cluster say, also when they change. */
  readonly sessionTimeoutMs: number | null
  /** How late the leader may hear of a touch: the tick of Apache ZooKeeper. Ours hears it at once. */
  readonly touchLagMs: number
  /** It is read at each renewal. */
  readonly registration: Omit<
    ServerRegistration,
    'clusterId' | 'incarnation' | 'holds' | 'seen' | 'sessionTimeoutMs' | 'followedTimeoutMs' | 'draining'
  >
  /** Returns a number greater than every earlier one. It is durable on return. */
  readonly nextIncarnation: () => Incarnation
  /** Gives each incarnation's session to others that watch the tree. */
  readonly onSession?: (client: CoordinatorClient) => void
  readonly ports: ControlPorts
}
