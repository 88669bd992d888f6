/**
 * Recovery after all coordinators but one are lost: updates that coordinator's znodes with what the data
 * servers know.
 */

import type { OfflineZnodeTree } from '../../coordinator/process/new-ensemble.ts'
import { formatAddress } from '../../protocol/address.ts'
import { asChainId } from '../../protocol/ids.ts'
import {
  CLUSTER_ZNODE_PATHS,
  chainConfigFromJson,
  chainConfigPath,
  clusterOptionsFromJson,
  replicaReportsParentPath,
  serverRegistrationFromJson,
  serverRegistrationPath,
} from '../../runtime/cluster-znodes.ts'
import type { ClusterTarget } from '../connection/target.ts'
import { chooseNewestClusterState, waitUntilServersLoseCoordinators } from './from-servers.ts'

/**
 * Writes the data servers' newer chain configurations into the surviving coordinator's znodes, before that
 * coordinator starts again. The lost coordinators may have committed configurations that the survivor lacks,
 * and the chain manager must not reuse their epoch numbers. If the znodes describe no cluster, nothing is
 * changed.
 * @param force - whether to go on even if a server that did not answer may know a newer configuration.
 */
export async function updateSurvivingCoordinatorZnodes(
  tree: OfflineZnodeTree,
  target: ClusterTarget,
  force: boolean,
): Promise<void> {
  const options = clusterOptionsFromJson(tree.read(CLUSTER_ZNODE_PATHS.cluster) ?? '')
  if (options === null) return
  const configurations = tree
    .childrenOf(CLUSTER_ZNODE_PATHS.chains)
    .map((chain) => chainConfigFromJson(asChainId(chain), tree.read(chainConfigPath(chain)) ?? ''))
    .filter((config) => config !== null)
  const registered = tree
    .childrenOf(CLUSTER_ZNODE_PATHS.servers)
    .map((server) => serverRegistrationFromJson(tree.read(serverRegistrationPath(server)) ?? ''))
    .filter((registration) => registration !== null)
  const isTcp = target.transport === 'tcp'
  const registeredAddresses = registered.map(({ server, host, port }) =>
    isTcp ? formatAddress({ host, port }) : server,
  )
  const servers = [...new Set([...registeredAddresses, ...target.servers])]
  const recovered = chooseNewestClusterState(
    await waitUntilServersLoseCoordinators({ ...target, servers }),
    { options, configurations },
    force,
  )
  for (const config of recovered.configurations) {
    const survivorConfig = configurations.find(({ chain }) => chain === config.chain)
    if (survivorConfig !== undefined && survivorConfig.epoch >= config.epoch) continue
    const reason = 'recovered from the data servers'
    tree.write(
      chainConfigPath(config.chain),
      JSON.stringify({ ...config, clusterId: options.clusterId, reason }),
    )
    if (survivorConfig === undefined) tree.write(replicaReportsParentPath(config.chain), '')
  }
  tree.write(CLUSTER_ZNODE_PATHS.cluster, JSON.stringify(recovered.options))
}
