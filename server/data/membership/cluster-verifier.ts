/**
 * Finds the coordinators of a server's own cluster. Their address may now belong to another cluster, or they
 * may have lost their disks and started a new cluster. So the server checks the cluster id in their tree
 * before it reads or writes anything else there.
 */

import type { CoordinatorClient, Znode } from '../../../client/coordinator/api.ts'
import { isCoordinatorError } from '../../../client/coordinator/errors.ts'
import { sleep } from '../../../client/sleep.ts'
import type { ClusterOptions } from '../../../protocol/cluster.ts'
import {
  CLUSTER_ZNODE_PATHS,
  clusterIdInZnodeData,
  clusterOptionsFromJson,
} from '../../../runtime/cluster-znodes.ts'
import type { MembershipOptions } from './membership-options.ts'

export const COORDINATOR_ACCESS_DENIED_MESSAGE =
  'the coordinators refuse this server: it may not access /catenary. Start it with the --secret-file of the cluster'

/** The session timeout that a server uses until it knows the options of its cluster. */
export const INITIAL_SESSION_TIMEOUT_MS = 2000

/** The pause before the next try grows by this step, up to `PAUSE_MS_MAX`. */
const PAUSE_STEP_MS = 100
const PAUSE_MS_MAX = 1000

/** A session with the coordinators of our own cluster. */
export interface ClusterVerifiedSession {
  readonly client: CoordinatorClient
  /** The timeout that the session has asked for. The coordinators may have granted another one. */
  readonly askedMs: number
  /** Version of `/catenary/cluster` when this session read it. */
  readonly clusterVersion: number
  readonly options: ClusterOptions
}

const optionsOf = ({ data }: Pick<Znode, 'data'>) => clusterOptionsFromJson(new TextDecoder().decode(data))

export class ClusterIdentityVerifier {
  readonly #options: MembershipOptions
  /** The session that `find` has open at present, so that `stop` can close it. */
  #client: CoordinatorClient | null = null
  #isStopped = false
  #lastProblem = ''

  constructor(options: MembershipOptions) {
    this.#options = options
  }

  /**
   * Opens sessions until one reaches our own cluster.
   * @returns null once `stop` was called.
   */
  async find(): Promise<ClusterVerifiedSession | null> {
    const { server, coordinators, clusterId, environment, sessionTimeoutMs, savedState } = this.#options
    for (let tries = 1; !this.#isStopped; tries++) {
      const askedMs = sessionTimeoutMs ?? savedState?.options?.sessionTimeoutMs ?? INITIAL_SESSION_TIMEOUT_MS
      // Each attempt opens a new session, which starts at another address.
      const client = environment.openSession({ servers: coordinators, sessionTimeoutMs: askedMs })
      this.#client = client
      const znode = await this.#readCluster(client)
      if (this.#isStopped) return null
      this.#client = null
      const options = znode === null ? null : optionsOf(znode)
      // Mutant: follows-any-cluster
      const isOurs = options?.clusterId === clusterId
      if (znode !== null && options !== null && isOurs && this.#checkGeneration(options)) {
        this.#lastProblem = ''
        server.setOtherCluster(null)
        return { client, askedMs, clusterVersion: znode.stat.version, options }
      }
      if (options !== null && options.clusterId !== clusterId) this.#onOtherCluster(options.clusterId)
      await client.close()
      await sleep(environment.timers, Math.min(PAUSE_STEP_MS * tries, PAUSE_MS_MAX))
    }
    return null
  }

  /**
   * Reads the cluster's znode, and retries while no coordinator is reachable.
   * @returns null if the znode cannot be read.
   */
  async #readCluster(client: CoordinatorClient): Promise<Znode | null> {
    for (;;) {
      try {
        const znode = await client.getData(CLUSTER_ZNODE_PATHS.cluster)
        if (clusterIdInZnodeData(znode.data) === null)
          this.#logProblemOnce(
            `${CLUSTER_ZNODE_PATHS.cluster} has no valid cluster options: waiting until it is corrected`,
          )
        return znode
      } catch (error) {
        if (!isCoordinatorError(error)) throw error
        if (error.code === 'NO_AUTH') this.#logProblemOnce(COORDINATOR_ACCESS_DENIED_MESSAGE)
        if (error.code === 'NO_NODE')
          this.#logProblemOnce('the coordinators have no cluster yet: waiting until it is created')
        if (error.code !== 'CONNECTION_LOSS') return null
      }
    }
  }

  /**
   * Whether this coordinator's data is at least as new as what this server remembers. `generation` grows each
   * time an operator recovers the cluster or moves a node. A coordinator that was replaced then may start
   * again with its old data, and must be ignored. That case is logged.
   */
  #checkGeneration({ generation = 0 }: ClusterOptions): boolean {
    const { savedState, coordinators } = this.#options
    if (generation >= (savedState?.options?.generation ?? 0)) return true
    this.#logProblemOnce(
      `one of the coordinators ${coordinators.join(', ')} was replaced when an operator recovered this cluster, but is running again: stop it, and never start it again with that data directory`,
    )
    return false
  }

  #onOtherCluster(other: string): void {
    const { clusterId, server, coordinators } = this.#options
    server.setOtherCluster(other)
    this.#logProblemOnce(
      `the coordinators at ${coordinators.join(', ')} serve cluster "${other}", and this server holds data of cluster "${clusterId}". ` +
        'It keeps its data and does not join that cluster. Correct the addresses of the coordinators. If they are the right ones and have lost their disks, ' +
        '`catenary coordinator recover --from-servers` gives them this cluster back',
    )
  }

  /** Logs a problem once, not at each try. */
  #logProblemOnce(problem: string): void {
    if (problem !== this.#lastProblem) this.#options.environment.logger.error(problem)
    this.#lastProblem = problem
  }

  async stop(): Promise<void> {
    this.#isStopped = true
    await this.#client?.close()
  }
}
