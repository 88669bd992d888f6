import { CLUSTER_ZNODE_PATHS } from '../../runtime/cluster-znodes.ts'
import type { SimCluster } from './cluster.ts'
import { SimManager } from './control/sim-manager.ts'
import { SimCoordinator } from './coordinator/sim-coordinator.ts'
import type { SimProcess } from './kernel/process.ts'
import { assertInvariant } from './rules/violation.ts'
import { SimDataServer } from './server/sim-data-server.ts'

const COORDINATOR = 'other-coordinator-1'
const SERVER = 'other-n1'
const CLUSTER_ID = 'another'

/**
 * A second cluster on the same network: one coordinator with its manager, and one data server. A fault makes
 * the addresses of our coordinators lead to this cluster, to test that our data servers refuse to join it.
 * At the first such fault this cluster is new, so it resembles our own after a loss of the coordinators'
 * disks. At later faults it still has the data of the earlier ones.
 */
export class ForeignSimCluster {
  readonly #ours: SimCluster
  readonly #coordinatorProcess: SimProcess
  readonly #coordinator: SimCoordinator
  readonly #server: SimDataServer

  constructor(ours: SimCluster) {
    const { network, diskModel } = ours
    this.#ours = ours
    this.#coordinatorProcess = ours.addProcess(COORDINATOR)
    this.#coordinator = new SimCoordinator({
      network,
      process: this.#coordinatorProcess,
      members: [COORDINATOR],
      diskModel,
    })
    this.#server = new SimDataServer({
      network,
      process: ours.addProcess(SERVER),
      diskModel,
      coordinators: [COORDINATOR],
      clusterId: CLUSTER_ID,
      sessionTimeoutMs: ours.shape.sessionTimeoutMs,
    })
    ours.observer.replaceCheck(COORDINATOR, () => this.#checkOneCluster())
  }

  /** Checks the invariant OneCluster: none of our servers has registered at this cluster's coordinator. */
  #checkOneCluster(): void {
    const servers = this.#coordinator.member?.tree.nodes.get(CLUSTER_ZNODE_PATHS.servers)?.children ?? []
    for (const name of servers)
      assertInvariant(
        'OneCluster',
        name === SERVER,
        name,
        () => `registers with the coordinators of cluster "${CLUSTER_ID}"`,
      )
  }

  /** Starts this cluster if it is down, and redirects our data servers from our coordinators to its own. */
  takeAddresses(): void {
    const { network, servers, coordinatorNames } = this.#ours
    network.resolveAddress = (from, to) =>
      coordinatorNames.includes(to) && servers.some(({ name }) => name === from) ? COORDINATOR : to
    if (this.#coordinatorProcess.alive) return
    this.#coordinatorProcess.start(() => {
      if (this.#coordinator.boot()) this.#startManager()
    })
    this.#server.boot()
  }

  #startManager(): void {
    void new SimManager(
      { network: this.#ours.network, process: this.#coordinatorProcess },
      {
        coordinators: [COORDINATOR],
        name: COORDINATOR,
        options: this.#ours.options,
        clusterId: CLUSTER_ID,
        limits: { gatherMs: 0 }, // create the chains without waiting for more servers
      },
    )
  }

  /** Ends the redirection, and stops this cluster. */
  giveAddressesBack(): void {
    this.#ours.network.resolveAddress = (_, to) => to
    this.#server.process.crash()
    this.#coordinatorProcess.crash()
  }
}
