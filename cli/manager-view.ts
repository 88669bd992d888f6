import type { ChainView, ManagerView } from '../coordinator/manager/view.ts'
import { asChainId, asMillis, asServerId } from '../protocol/ids.ts'
import type { ClusterTree } from './cluster-tree.ts'

/**
 * Shows the cluster as the manager sees it, so that a command can foresee by the manager's own rules what the
 * manager will do. It lacks what the manager hears from one moment to the next, such as reports.
 */
export const managerView = ({ options, servers, chains, drains, orders }: ClusterTree): ManagerView => ({
  nowMs: asMillis(0),
  electedAtMs: asMillis(0),
  options,
  orders,
  silent: new Set(),
  servers: new Map([...servers].map(([id, server]) => [asServerId(id), server])),
  chains: new Map(
    chains.map(({ chain, config, dataVersion }): [ReturnType<typeof asChainId>, ChainView] => [
      asChainId(chain),
      { config, dataVersion, reports: [], reset: null },
    ]),
  ),
  drains: new Map(drains.map((server) => [asServerId(server), 'once-replaced'])),
})
