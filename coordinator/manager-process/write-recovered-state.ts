/** Writes the cluster's znodes back to coordinators that have lost all or some of them. */

import type { CoordinatorClient, MultiStep } from '../../client/coordinator/api.ts'
import { isCoordinatorError } from '../../client/coordinator/errors.ts'
import type { ChainConfig } from '../../protocol/chain-config.ts'
import { type ClusterOptions, newestClusterOptions } from '../../protocol/cluster.ts'
import { highestFloor } from '../../protocol/version-floor.ts'
import {
  CLUSTER_ZNODE_PATHS,
  chainConfigPath,
  replicaReportsParentPath,
} from '../../runtime/cluster-znodes.ts'
import { type ChainZnode, readChainZnode } from './chain-znode.ts'
import {
  ensureClusterParentZnodes,
  readClusterOptions,
  type VersionedClusterOptions,
} from './cluster-znode.ts'

/**
 * Maximum number of chains that are written in one transaction, because a transaction must fit into one
 * ZooKeeper packet.
 */
const CHAINS_PER_TRANSACTION_MAX = 100

/**
 * The cluster's options and chain configurations, as far as they could be recovered after the coordinators
 * lost them. They may be outdated.
 */
export interface RecoveredClusterState {
  readonly options: ClusterOptions
  readonly configurations: readonly ChainConfig[]
}

/** The present content of the tree, whatever cluster it belongs to. */
interface ZnodesBeforeRecovery {
  readonly cluster: VersionedClusterOptions | null
  readonly chains: readonly ChainZnode[]
}

/**
 * Reads the znodes that a recovery overwrites. It first creates any parent znodes that are missing.
 *
 * @throws {Error} if the cluster's znode exists, but holds no valid options.
 */
export async function readZnodesBeforeRecovery(client: CoordinatorClient): Promise<ZnodesBeforeRecovery> {
  await ensureClusterParentZnodes(client)
  await client.sync(CLUSTER_ZNODE_PATHS.cluster)
  const found = await readClusterOptions(client)
  const names = await client.getChildren(CLUSTER_ZNODE_PATHS.chains)
  const chains = await Promise.all(names.map((chain) => readChainZnode(client, chain)))
  if (found !== null && found.options === null)
    throw new Error(`${CLUSTER_ZNODE_PATHS.cluster} has no valid cluster options: delete it, and repeat`)
  return {
    cluster: found?.options == null ? null : { options: found.options, version: found.version },
    chains: chains.filter((chain) => chain !== null),
  }
}

/**
 * Writes the recovered chain configurations first, and the cluster's options last. A server registers only
 * when the options name its cluster. So until everything is written, a manager sees no servers and changes
 * nothing. An interrupted run can be repeated. A configuration of the same cluster is overwritten only by one
 * with a higher epoch.
 *
 * @returns the configurations that were written.
 */
export async function writeRecoveredClusterState(
  client: CoordinatorClient,
  old: ZnodesBeforeRecovery,
  { options, configurations }: RecoveredClusterState,
): Promise<readonly ChainConfig[]> {
  const { clusterId } = options
  const isOurs = old.cluster?.options.clusterId === clusterId
  const znodeOf = ({ chain }: ChainConfig) => old.chains.find((znode) => znode.chain === chain)
  const written = configurations.filter((config) => {
    const stored = znodeOf(config)?.config
    return !isOurs || !stored || stored.epoch < config.epoch
  })
  for (let i = 0; i < written.length; i += CHAINS_PER_TRANSACTION_MAX) {
    const batch = written.slice(i, i + CHAINS_PER_TRANSACTION_MAX)
    await client.multi(batch.flatMap((config) => stepsToWriteChain(config, clusterId, znodeOf(config))))
  }
  const data = JSON.stringify(mergeClusterOptions(old.cluster?.options, options))
  if (old.cluster !== null) {
    await client.setData(CLUSTER_ZNODE_PATHS.cluster, data, old.cluster.version)
    return written
  }
  try {
    await client.create(CLUSTER_ZNODE_PATHS.cluster, data)
    return written
  } catch (error) {
    if (!isCoordinatorError(error, 'NODE_EXISTS')) throw error
    // While we were restoring the znodes, a newly elected manager found no cluster and created one. That
    // cluster is still empty, so overwrite it.
    return writeRecoveredClusterState(client, await readZnodesBeforeRecovery(client), {
      options,
      configurations,
    })
  }
}

function stepsToWriteChain(
  config: ChainConfig,
  clusterId: string,
  existing: ChainZnode | undefined,
): MultiStep[] {
  const path = chainConfigPath(config.chain)
  const data = JSON.stringify({ ...config, clusterId, reason: 'recovered from the data servers' })
  if (existing !== undefined) return [{ type: 'setData', path, data, version: existing.dataVersion }]
  return [
    { type: 'create', path, data },
    { type: 'create', path: replicaReportsParentPath(config.chain), data: null },
  ]
}

/**
 * Keeps the options that the coordinators have, unless the recovered options are newer. That happens if the
 * coordinators have lost an operator's last change. The generation is always the recovered one or higher,
 * because servers ignore coordinators that report a lower generation than they know. The floor of versions
 * is the higher one, too. If the stored options are those of another cluster, `replaced` names that cluster.
 */
function mergeClusterOptions(stored: ClusterOptions | undefined, recovered: ClusterOptions) {
  const own = stored?.clusterId === recovered.clusterId ? stored : undefined
  const generation = Math.max(own?.generation ?? 0, recovered.generation ?? 0)
  return {
    ...newestClusterOptions([own ?? recovered, recovered]),
    generation: generation === 0 ? undefined : generation,
    versionFloor: highestFloor(own, recovered) || undefined,
    replaced: own ? own.replaced : (stored?.clusterId ?? recovered.replaced),
  }
}
