import { workloadReadFraction } from '../workload/workloads.ts'
import type { Contender } from './contenders.ts'
import type { MeasurementPoint } from './measurement-point.ts'
import {
  clientNameAtIndex,
  findLinkConditions,
  replicaNameAtIndex,
  valuesPerSecondOfReplica,
} from './network.ts'

/** Where a client sends the requests that any replica can take. */
interface ClientRoute {
  /** The positions of the replicas that the client asks. Position 0 is the head or the leader. */
  readonly positions: number[]
  /** Whether the client prefers the replica with the lowest measured latency. */
  readonly seeksFastest: boolean
}

/**
 * Returns the route of a client for the point's `route` setting. With `spread` and `nearest`, a client whose
 * site has replicas asks only those.
 *
 * @param client - the client's index, from 0.
 */
export function routeOfClient(contender: Contender, point: MeasurementPoint, client: number): ClientRoute {
  const { route, replicas, network } = point
  const firstPosition = shouldSpareLeader(contender, point) ? 1 : 0
  const eligible = Array.from({ length: replicas }, (_, position) => position).slice(firstPosition)
  if (route === 'own')
    return {
      positions: eligible.includes(client % replicas) ? [client % replicas] : eligible,
      seeksFastest: false,
    }
  const site = network.sites[clientNameAtIndex(client)]
  const inSite = eligible.filter(
    (position) => site !== undefined && network.sites[replicaNameAtIndex(position)] === site,
  )
  const candidates = inSite.length > 0 ? inSite : eligible
  if (route === 'spread') return { positions: candidates, seeksFastest: false }
  const delayTo = (position: number) =>
    findLinkConditions(network, { from: clientNameAtIndex(client), to: replicaNameAtIndex(position) }).delayMs
  const lowestDelayMs = Math.min(...candidates.map(delayTo))
  const positions = candidates.filter((position) => delayTo(position) === lowestDelayMs)
  // A client that seeks the fastest replica sends one request in 64 to any replica. If some replica is far,
  // those requests would decide the p99.
  return { positions, seeksFastest: positions.length === replicas }
}

/**
 * Whether clients send no reads to the leader. They send none if the copies of the writes alone make the
 * leader's link the busiest, because an operator would do the same. We have no such formula for a CPU limit.
 * To measure that case, the contenders with `sparesLeader` avoid the leader under any load.
 */
function shouldSpareLeader(contender: Contender, point: MeasurementPoint): boolean {
  if (contender.kind !== 'catenary' || !contender.leaderSendsAllCopies || contender.readsAt !== 'any')
    return false
  const { replicas, chains, network, workload } = point
  if (chains > 1 || replicas === 1) return false
  if (contender.sparesLeader) return true
  if (network.links.length > 0 || valuesPerSecondOfReplica(point) === null) return false
  // The leader sends n - 1 copies of each write, and each follower answers one in n - 1 reads. So the
  // leader's link is the busiest if writes * (n - 1) >= reads / (n - 1).
  const readPercent = Math.round(100 * workloadReadFraction(workload))
  return (100 - readPercent) * (replicas - 1) ** 2 >= readPercent
}
