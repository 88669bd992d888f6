/** The interface that a store must implement to take part in an experiment on real processes. */
import type { ReplicaStatus } from '../../../protocol/status.ts'
import type { CatenaryContender } from '../description/contenders.ts'
import type { MeasurementPoint } from '../description/measurement-point.ts'
import type { NetworkConditions } from '../description/network.ts'
import type { LoadOperationType, LoadTargetSpec } from '../load/target.ts'
import type { SystemDescription } from '../results.ts'

export interface SystemUnderTest {
  /** The operations that the system does not support. */
  readonly lacks?: readonly LoadOperationType[]
  /** Says why the system cannot be measured at a point. Returns null if it can. */
  refusal(
    point: Pick<
      MeasurementPoint,
      'replicas' | 'chains' | 'durability' | 'network' | 'syncDelaysMs' | 'faults'
    >,
  ): string | null
  /** Returns null if the system is installed and recent enough, and otherwise advice on how to install it. */
  findInstallProblem(): Promise<string | null>
  /**
   * @throws if the system is not ready in time. The error has the end of its log. Nothing is left running.
   */
  start(options: SystemUnderTestOptions): Promise<RunningSystemUnderTest>
}

export interface SystemUnderTestOptions {
  /** An empty directory for this system. The caller removes it. */
  readonly directory: string
  readonly durability: MeasurementPoint['durability']
  readonly replicas: number
  /** Default: 1. */
  readonly chains?: number
  /** The names of the clients, if links get a delay or a limit. The system then has a `relay`. */
  readonly relayedClients?: readonly string[]
  /** Whether some disk will be made slow. The system then has `setSyncDelay`. */
  readonly hasSlowDisk?: boolean
  /** Aborts the start. */
  readonly signal?: AbortSignal
}

export interface RunningSystemUnderTest {
  /** The description of the system that is recorded in the results. */
  readonly description: Omit<SystemDescription, 'id' | 'title'>
  /** The processes of the replicas. An experiment limits, measures, slows down and kills them by `pid`. */
  readonly servers: readonly { readonly name: string; readonly pid: number }[]
  /** Returns the ids of the coordinators' processes, if the system has coordinators beside its replicas. */
  coordinatorPids?(): readonly number[]
  /** Set if the replicas run on other machines. The processes in `servers` can then only be killed. */
  readonly isRemote?: boolean
  /**
   * Returns the names of the servers that are members now, by position: the head, leader or primary first.
   *
   * @throws if the system has no leader at the moment, or if the leaders of its groups are not spread.
   */
  members(): Promise<readonly string[]>
  /** Returns the status of each replica that answers, if the system is Catenary. */
  replicaStatuses?(): Promise<readonly ReplicaStatus[]>
  /** Waits until the system has finished the work that the loading of its records has left. */
  untilSettled?(): Promise<void>
  /** Makes each sync of a server's log take this much longer. */
  setSyncDelay?(server: { readonly pid: number; readonly delayMs: number }): void
  /** Describes how one client reaches the system. */
  target(client: LoadClientRouting): LoadTargetSpec
  /** The relay that carries the system's connections, if it has one. */
  readonly relay?: {
    readonly pid: number
    setNetwork(network: NetworkConditions, members: readonly string[]): Promise<void>
  }
  /** Lets the system replace slow members from now on, if demotion was off at its start. */
  demoteSlowMembers?(): Promise<void>
  /** Ends all processes that were started, in any state. Never throws. */
  stop(): Promise<void>
}

/** Says where one client of an experiment sends its requests. */
export interface LoadClientRouting {
  /** The client's name in the experiment's network, such as `client1`. */
  readonly name: string
  /** The result of `members`. */
  readonly members: readonly string[]
  /** The servers among which the client spreads the requests that any replica can take. */
  readonly near: readonly string[]
  /** Whether the client ignores `near` and looks for the fastest member, if it can measure latencies. */
  readonly seeksFastest?: boolean
  /** How the client reads, if the system has several ways. Default: strong reads at any replica. */
  readonly reading?: Pick<CatenaryContender, 'readsAt' | 'consistency'>
}
