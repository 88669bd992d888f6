/** Finds the http listeners of all processes of a cluster, for the live page. */

import { formatAddress } from '../../protocol/address.ts'
import { fetchCoordinatorEnvironment } from '../../server/node/cluster/coordinator-probe.ts'
import { fetchStatusText } from '../../workbench/console/fetch-status.ts'
import { type DiscoveredClusterTarget, toHttpCredentials } from '../connection/discover-cluster.ts'
import { fetchCoordinatorAddresses } from '../health/collect-state.ts'
import { statusesOfAnsweringServers } from './cluster-status.ts'
import { fetchServerStatuses } from './server-statuses.ts'

/**
 * Returns the addresses of the listeners that answer. A server that is reached over NATS is listed by its id.
 * @throws if no data server answers.
 */
export async function findReachableHttpAddresses(target: DiscoveredClusterTarget): Promise<string[]> {
  const [servers, coordinators] = await Promise.all([
    fetchServerStatuses(target),
    fetchCoordinatorAddresses(target),
  ])
  const serverAddresses = statusesOfAnsweringServers(servers).map(({ server, address, httpPort }) =>
    address === null ? server : formatAddress({ host: address.host, port: httpPort }),
  )
  const coordinatorAddresses = await Promise.all(
    coordinators.map(async (clientAddress) => {
      const environment = await fetchCoordinatorEnvironment(clientAddress, target.tls)
      const port = Number(environment.get('catenary.http.port'))
      if (!(port > 0)) return []
      // The coordinator has answered at its client port, but its http port may not be reachable from here.
      const address = formatAddress({ host: clientAddress.host, port })
      const request = { address, path: '/healthz', timeoutMs: target.timeoutMs, ...toHttpCredentials(target) }
      return (await fetchStatusText(request)).type === 'answered' ? [address] : []
    }),
  )
  return [...serverAddresses, ...coordinatorAddresses.flat()]
}
