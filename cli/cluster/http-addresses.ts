/** Finds the http listeners of all processes of a cluster, for the live page. */
import { ask } from '../../learn/live/ask.ts'
import { addressText } from '../../protocol/address.ts'
import { environmentOf } from '../coordinators/member-states.ts'
import { coordinatorAddresses } from '../health/look.ts'
import { httpAccessOf, type Located } from '../target/locate.ts'
import { statusesOf } from './cluster-status.ts'
import { serverStatuses } from './server-statuses.ts'

/**
 * Returns the addresses of the listeners that answer. Over nats, servers are named by their ids instead.
 * @throws if no data server answers.
 */
export async function httpAddressesOf(target: Located): Promise<string[]> {
  const [servers, coordinators] = await Promise.all([serverStatuses(target), coordinatorAddresses(target)])
  const ofServers = statusesOf(servers).map(({ server, address, httpPort }) =>
    address === null ? server : addressText({ host: address.host, port: httpPort }),
  )
  const ofCoordinators = await Promise.all(
    coordinators.map(async (client) => {
      const port = Number((await environmentOf(client, target.tls)).get('catenary.http.port'))
      if (!(port > 0)) return []
      // A coordinator's http listener is on loopback unless `--http-host` says otherwise.
      const address = addressText({ host: client.host, port })
      const request = { address, path: '/healthz', timeoutMs: target.timeoutMs, ...httpAccessOf(target) }
      return (await ask(request)).error === null ? [address] : []
    }),
  )
  return [...ofServers, ...ofCoordinators.flat()]
}
