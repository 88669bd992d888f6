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
 * and the chain manager must not reuse their epoch numbers. The cluster's options are updated too. If the
 * znodes describe no cluster, nothing is changed.
 * @param force - whether to go on even if a server that did not answer may know a newer configuration.
 */
export async function updateSurvivingCoordinatorZnodes(
  tree: OfflineZnodeTree,
  target: ClusterTarget,
  force: boolean,
): Promise<void> {
  const options = clusterOptionsFromJson(tree.read(CLUSTER_ZNODE_PATHS.cluster) ?? '')
  if (options === null) return
  const survivorConfigs = tree
    .childrenOf(CLUSTER_ZNODE_PATHS.chains)
    .map((chain) => chainConfigFromJson(asChainId(chain), tree.read(chainConfigPath(chain)) ?? ''))
    .filter((config) => config !== null)
  const registrations = tree
    .childrenOf(CLUSTER_ZNODE_PATHS.servers)
    .map((server) => serverRegistrationFromJson(tree.read(serverRegistrationPath(server)) ?? ''))
    .filter((registration) => registration !== null)
  // A server is dialled by its address over TCP, and by its id over NATS.
  const isTcp = target.transport === 'tcp'
  const registeredServers = registrations.map(({ server, host, port }) =>
    isTcp ? formatAddress({ host, port }) : server,
  )
  const servers = [...new Set([...registeredServers, ...target.servers])]
  const recovered = chooseNewestClusterState(
    await waitUntilServersLoseCoordinators({ ...target, servers }),
    { options, configurations: survivorConfigs },
    force,
  )
  for (const config of recovered.configurations) {
    const survivorConfig = survivorConfigs.find(({ chain }) => chain === config.chain)
    if (survivorConfig !== undefined && survivorConfig.epoch >= config.epoch) continue
    const reason = 'recovered from the data servers'
    tree.write(
      chainConfigPath(config.chain),
      JSON.stringify({ ...config, clusterId: options.clusterId, reason }),
    )
    // A chain that is new to the survivor also needs the znode under which its replicas report.
    if (survivorConfig === undefined) tree.write(replicaReportsParentPath(config.chain), '')
  }
  tree.write(CLUSTER_ZNODE_PATHS.cluster, JSON.stringify(recovered.options))
}
