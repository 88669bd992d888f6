import type { CoordinatorClient } from '../../../client/coordinator/api.ts'
import type { ChainConfig } from '../../../protocol/chain-config.ts'
import type { ServerRegistration } from '../../../protocol/cluster.ts'
import type { Incarnation, ServerId } from '../../../protocol/ids.ts'
import type { ControlPlaneEnvironment } from '../../../runtime/control-environment.ts'
import type { SavedClusterState } from './saved-cluster-state.ts'

/** Whether a server is registered with the coordinators, and if so, whether it is connected to them. */
export type RegistrationState = 'unregistered' | 'disconnected' | 'connected'

/**
 * The interface through which `ClusterMembershipAgent`, the code that talks to the coordinators, uses the
 * data server.
 */
export interface DataServerForMembership {
  readonly id: ServerId
  /** The clock that leases are measured with. */
  readonly clock: { nowMs(): number }
  /** The chains for which the server has data on its disk. */
  readonly holds: ServerRegistration['holds']
  /** The newest epoch of each chain that the server has seen, if any. */
  readonly seen?: ServerRegistration['seen']
  /** The error of the server's disk, or null. After such an error the server no longer serves. */
  readonly storageError: Error | null
  /** Whether the disk has no room for another chain. Default: false. */
  readonly isFull?: boolean
  /** Knows the room on the disk. Absent: there is always room. */
  readonly space?: { readonly registered: ServerRegistration['space'] }
  /** The permissions of clients to answer reads from their caches. Absent: the server gives none. */
  readonly delegations?: { readonly mayExist: boolean; end(): Promise<void> }
  /** Knows whether long work has just delayed the server. Absent: it never does. */
  readonly work?: { readonly hasDelayed: boolean }
  /** The longest delegation that the server wants to grant now. It grows while a head paces its mirrors. */
  readonly delegationMs: number
  /**
   * Extends the server's lease to this time on its `clock`. Until then, the server may assume that it has not
   * been removed from its chains. The renewal gives no lease if the machine was suspended after `sentAtMs`.
   */
  renewLease(untilMs: number, sentAtMs: number): void
  /**
   * Ends the lease, and recalls all delegations. The server stays a member of its chains. That is safe,
   * because other members reject its messages if its epoch is outdated (docs/internals/leases.md).
   */
  dropLease(): void
  setRegistrationState(registrationState: RegistrationState): void
  /**
   * Tells the server which cluster the coordinators at its configured address belong to. `other` is the id of
   * a foreign cluster, or null if it is the server's own.
   */
  setOtherCluster(other: string | null): void
  /** Handles the loss of the coordinator session. The server must stop serving before this returns. */
  loseSession(): void
  beginIncarnation(incarnation: Incarnation): void
  /** Tells the server which servers are registered now. */
  learnRegistered?(servers: readonly string[]): void
  learnServer(registration: ServerRegistration): void
  /** Passes a chain's configuration to the server. Resolves when the server adopts it, or a newer one. */
  learnConfig(config: ChainConfig, reason: string | null): Promise<void>
  failStorage(error: Error): void
}

export interface MembershipOptions {
  readonly server: DataServerForMembership
  /** The cluster whose data this server holds. It joins no other one. */
  readonly clusterId: string
  /** Stores the cluster's options. Default: they are not stored. */
  readonly savedState?: Pick<SavedClusterState, 'options' | 'learnOptions'>
  readonly coordinators: readonly string[]
  /**
   * The timeout of the coordinator session. If null, each new session has the timeout in the cluster's
   * options.
   */
  readonly sessionTimeoutMs: number | null
  /**
   * If set, the server always keeps a lease of this length, also without readers. The teaching page does
   * that, because it runs in slow motion and shows single reads.
   */
  readonly steadyLeaseMs?: number | undefined
  /** The server's own fields of its registration. They are read again from time to time. */
  readonly registration: Omit<
    ServerRegistration,
    'clusterId' | 'incarnation' | 'holds' | 'seen' | 'sessionTimeoutMs' | 'followedTimeoutMs' | 'draining'
  >
  /**
   * Returns a number greater than every earlier one. It is durable when the caller gets it.
   * @throws if it cannot be stored, which counts as a failure of the disk.
   */
  readonly nextIncarnation: () => Incarnation | Promise<Incarnation>
  /** Called with each new session, so that other components can set their watches. */
  readonly onSession?: (client: CoordinatorClient) => void
  /**
   * Called when another copy of this server's directory is registered. That server may be running, or dead.
   * The next try to register waits for the result.
   */
  readonly onOtherCopy?: (client: CoordinatorClient) => Promise<void>
  readonly environment: ControlPlaneEnvironment
}
