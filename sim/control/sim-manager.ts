import {
  type Manager,
  ManagerLoop,
  type ManagerOptions,
} from '../../coordinator/manager-process/manager-loop.ts'
import type { ManagerStatus } from '../../coordinator/manager-process/status.ts'
import { CLUSTER_ID } from '../server/sim-data-server.ts'
import { simControlPorts } from './control-ports.ts'
import { SimIncarnation, type SimSite } from './session-platform.ts'

type SimManagerOptions = Omit<ManagerOptions, 'coordinator'> & {
  /** Names of the coordinators' processes. */
  readonly coordinators: readonly string[]
  /** Id of the cluster that the manager founds where there is none. Default: `CLUSTER_ID`. */
  readonly clusterId?: string
}

/**
 * The real manager in the present incarnation of a simulated process: that of a coordinator, as in
 * production, or one of its own.
 */
export class SimManager {
  readonly #incarnation: SimIncarnation
  readonly #manager: Manager

  constructor(site: SimSite, { coordinators, clusterId = CLUSTER_ID, ...options }: SimManagerOptions) {
    this.#incarnation = new SimIncarnation(site)
    this.#manager = new ManagerLoop(
      { ...options, coordinator: coordinators },
      {
        ...simControlPorts(site, this.#incarnation),
        newClusterId: () => clusterId,
        treeAcl: null,
      },
    )
  }

  status(): ManagerStatus {
    return this.#manager.status()
  }

  /** Gives up the office, so that the next candidate takes over. */
  stop(): void {
    this.#incarnation.promised()
    this.#manager.stop().catch(this.#incarnation.onBug)
  }
}
