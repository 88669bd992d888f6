import type { ChainView, ManagerClusterView } from '../../coordinator/manager/view.ts'
import { asChainId, asMillis, asServerId, type ChainId } from '../../protocol/ids.ts'
import type { ClusterMetadata } from '../../server/node/cluster/cluster-metadata.ts'

/**
 * Builds the manager's view of the cluster, so that a command can run the manager's rules to predict what the
 * manager will do. The view lacks short-lived data, such as the replicas' reports.
 */
export const buildManagerView = ({
  options,
  servers,
  chains,
  drains,
  orders,
  probations,
}: ClusterMetadata): ManagerClusterView => ({
  nowMs: asMillis(0),
  electedAtMs: asMillis(0),
  options,
  orders,
  probations,
  fences: new Map(),
  servers: new Map([...servers].map(([id, server]) => [asServerId(id), server])),
  chains: new Map(
    chains.map(({ chain, config, dataVersion }): [ChainId, ChainView] => [
      asChainId(chain),
      { config, dataVersion, reports: [], reset: null },
    ]),
  ),
  drains: new Map(drains.map((server) => [asServerId(server), 'once-replaced'])),
})
