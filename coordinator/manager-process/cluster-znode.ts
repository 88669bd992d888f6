/** Reads and writes `/catenary/cluster`. Everything else that a manager writes depends on this znode. */
import type { CoordinatorClient, MultiStep } from '../../client/coordinator/api.ts'
import { isCoordinatorError } from '../../client/coordinator/errors.ts'
import type { ClusterOptions } from '../../protocol/cluster.ts'
import { CLUSTER_ZNODE_PATHS, clusterOptionsFromJson } from '../../runtime/cluster-znodes.ts'

export interface VersionedClusterOptions {
  readonly options: ClusterOptions
  /**
   * Version of the znode `/catenary/cluster`. The manager writes a chain's configuration only if that znode
   * still has this version.
   */
  readonly version: number
}

/**
 * Reads the cluster's options.
 * @param onChange - called once, when the znode changes or is deleted. It is not called when a missing znode
 * is created.
 * @returns null if the znode is missing. `options` is null if the znode holds no valid options.
 */
export async function readClusterOptions(
  client: CoordinatorClient,
  onChange?: () => void,
): Promise<{ readonly options: ClusterOptions | null; readonly version: number } | null> {
  try {
    const { data, stat } = await client.getData(CLUSTER_ZNODE_PATHS.cluster, onChange && { watch: onChange })
    return { options: clusterOptionsFromJson(new TextDecoder().decode(data)), version: stat.version }
  } catch (error) {
    if (!isCoordinatorError(error, 'NO_NODE')) throw error
    return null
  }
}

/** Writes the options of a new cluster. Returns false if another manager has written its options first. */
export async function createClusterZnode(
  client: CoordinatorClient,
  options: ClusterOptions,
): Promise<boolean> {
  await ensureClusterParentZnodes(client)
  try {
    await client.create(CLUSTER_ZNODE_PATHS.cluster, JSON.stringify(options))
    return true
  } catch (error) {
    if (!isCoordinatorError(error, 'NODE_EXISTS')) throw error
    return false
  }
}

/**
 * Creates the parents of the znodes that servers and managers write. Every manager does this before it can
 * be elected, so it must be quick: if the parents exist, it takes one round trip and writes nothing.
 */
export async function ensureClusterParentZnodes(client: CoordinatorClient): Promise<void> {
  const { servers, incarnations, leases, fences, health, chains, manager, drain, orders, slotOrders } =
    CLUSTER_ZNODE_PATHS
  const parents = [servers, incarnations, leases, fences, health, chains, manager, drain, orders, slotOrders]
  await Promise.all(
    parents.map(async (path) => {
      if ((await client.exists(path)) === null) await client.ensurePath(path)
    }),
  )
}

/**
 * Changes the options of a running cluster. The manager and the servers watch the znode, so they apply the
 * change immediately. Each call raises `revision` by one. Fields that this release does not know are kept.
 *
 * @param change - computes the new values from the present ones. It may be called several times. Steps that
 * it adds to `extraSteps` run in the same transaction.
 * @returns the options after the change.
 */
export async function changeClusterOptions(
  client: CoordinatorClient,
  change: (
    options: ClusterOptions,
    extraSteps: MultiStep[],
  ) => Partial<ClusterOptions> | Promise<Partial<ClusterOptions>>,
): Promise<ClusterOptions> {
  for (;;) {
    await client.sync(CLUSTER_ZNODE_PATHS.cluster)
    const { data, stat } = await client.getData(CLUSTER_ZNODE_PATHS.cluster)
    const json = new TextDecoder().decode(data)
    const options = clusterOptionsFromJson(json)
    if (options === null)
      throw new Error(`${CLUSTER_ZNODE_PATHS.cluster} has no valid cluster options: correct it first`)
    const extraSteps: MultiStep[] = []
    const changed = { ...(await change(options, extraSteps)), revision: (options.revision ?? 0) + 1 }
    try {
      const next = JSON.stringify({ ...JSON.parse(json), ...changed })
      await client.multi([
        { type: 'setData', path: CLUSTER_ZNODE_PATHS.cluster, data: next, version: stat.version },
        ...extraSteps,
      ])
      return { ...options, ...changed }
    } catch (error) {
      // BAD_VERSION means a concurrent change, so the loop reads the options again.
      if (!isCoordinatorError(error, 'BAD_VERSION')) throw error
    }
  }
}
