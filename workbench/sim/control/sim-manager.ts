import type { ManagerClusterView } from '../../../coordinator/manager/view.ts'
import {
  type Manager,
  ManagerLoop,
  type ManagerOptions,
} from '../../../coordinator/manager-process/manager-loop.ts'
import type { ManagerStatus } from '../../../coordinator/manager-process/status.ts'
import { toHistoryId } from '../../../protocol/history.ts'
import { checkRedundancyFirst } from '../rules/probation.ts'
import { DEFAULT_SIM_CLUSTER_ID } from '../server/sim-data-server.ts'
import { createSimControlPlaneEnvironment } from './control-environment.ts'
import { SimIncarnation, type SimProcessAndNetwork } from './session-environment.ts'

type SimManagerOptions = Omit<ManagerOptions, 'coordinator'> & {
  /** Names of the coordinators' processes. */
  readonly coordinators: readonly string[]
  /** The id that the manager uses if it has to create the cluster. Default: `DEFAULT_SIM_CLUSTER_ID`. */
  readonly clusterId?: string
}

/**
 * Runs the real chain manager in a simulated process, until that process ends. The process may be a
 * coordinator, as in production, or a separate one.
 */
export class SimManager {
  /** The cluster as this manager saw it in its last plan, or null if it has made none. */
  lastView: ManagerClusterView | null = null
  readonly #incarnation: SimIncarnation
  readonly #manager: Manager

  constructor(
    processAndNetwork: SimProcessAndNetwork,
    { coordinators, clusterId = DEFAULT_SIM_CLUSTER_ID, ...options }: SimManagerOptions,
  ) {
    this.#incarnation = new SimIncarnation(processAndNetwork)
    const { process } = processAndNetwork
    // The ids of chain histories get their own generator, so that they do not shift other random draws.
    const historyRng = process.rng.fork(`histories ${process.incarnation}`)
    this.#manager = new ManagerLoop(
      { ...options, coordinator: coordinators },
      {
        ...createSimControlPlaneEnvironment(processAndNetwork, this.#incarnation),
        newClusterId: () => clusterId,
        newHistoryId: () => toHistoryId({ wallMs: process.wallMs(), fraction: historyRng.fraction() }),
        wallMs: () => process.wallMs(),
        treeAcl: null,
        onPlan: (view, state, plan) => {
          this.lastView = view
          checkRedundancyFirst(view, state, plan)
        },
      },
    )
  }

  status(): ManagerStatus {
    return this.#manager.status()
  }

  /** Tells the manager in which Raft term the coordinator in its process leads, or null if it does not. */
  onHostLeads(raftTerm: number | null): void {
    this.#incarnation.expectPromises()
    this.#manager.onHostLeads(raftTerm)
  }

  /** Stops the manager, while its process goes on. If it was the active one, a standby manager takes over. */
  stop(): void {
    this.#incarnation.expectPromises()
    this.#manager.stop().catch(this.#incarnation.onBug)
  }
}
