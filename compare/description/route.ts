import type { MeasurementConditions } from './experiment.ts'
import { clientNameAtIndex, findLinkConditions, replicaNameAtIndex } from './network.ts'

/**
 * Returns the positions of the replicas that get a client's requests. A client whose site has replicas keeps
 * to those, as one that was given its site does.
 */
export function replicaIndexesServingClient(
  { route, replicas, network }: MeasurementConditions,
  client: number,
) {
  if (route === 'own') return { positions: [client % replicas], seeksFastest: false }
  const all = Array.from({ length: replicas }, (_, position) => position)
  const site = network.sites[clientNameAtIndex(client)]
  const inSite = all.filter(
    (position) => site !== undefined && network.sites[replicaNameAtIndex(position)] === site,
  )
  const candidates = inSite.length > 0 ? inSite : all
  if (route === 'spread') return { positions: candidates, seeksFastest: false }
  const delayTo = (position: number) =>
    findLinkConditions(network, { from: clientNameAtIndex(client), to: replicaNameAtIndex(position) }).delayMs
  const lowest = Math.min(...candidates.map(delayTo))
  const positions = candidates.filter((position) => delayTo(position) === lowest)
  // A client that seeks the fastest replica sends one request in 64 to any replica. If some replica is far,
  // those requests would decide the p99.
  return { positions, seeksFastest: positions.length === replicas }
}
