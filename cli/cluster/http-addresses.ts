/** Finds the http listeners of all processes of a cluster, for the live page. */

import { formatAddress } from '../../protocol/address.ts'
import { fetchCoordinatorEnvironment } from '../../server/node/cluster/coordinator-probe.ts'
import { fetchStatusText } from '../../workbench/console/fetch-status.ts'
import { type DiscoveredClusterTarget, toHttpCredentials } from '../connection/discover-cluster.ts'
import { fetchCoordinatorAddresses } from '../health/collect-state.ts'
import { statusesOfAnsweringServers } from './cluster-status.ts'
import { fetchServerStatuses } from './server-statuses.ts'

/**
 * Returns the addresses of the listeners that answer. Over nats, servers are named by their ids instead.
 * @throws if no data server answers.
 */
export async function findReachableHttpAddresses(target: DiscoveredClusterTarget): Promise<string[]> {
  const [servers, coordinators] = await Promise.all([
    fetchServerStatuses(target),
    fetchCoordinatorAddresses(target),
  ])
  const ofServers = statusesOfAnsweringServers(servers).map(({ server, address, httpPort }) =>
    address === null ? server : formatAddress({ host: address.host, port: httpPort }),
  )
  const ofCoordinators = await Promise.all(
    coordinators.map(async (client) => {
      const port = Number((await fetchCoordinatorEnvironment(client, target.tls)).get('catenary.http.port'))
      if (!(port > 0)) return []
      // A coordinator's http listener is on loopback unless `--http-host` says otherwise.
      const address = formatAddress({ host: client.host, port })
      const request = { address, path: '/healthz', timeoutMs: target.timeoutMs, ...toHttpCredentials(target) }
      return (await fetchStatusText(request)).type === 'answered' ? [address] : []
    }),
  )
  return [...ofServers, ...ofCoordinators.flat()]
}
