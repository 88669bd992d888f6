/** The most requests a second that the load and the links allow. */
import type { MeasurementPoint } from '../description/experiment.ts'
import { valuesPerSecondOfReplica } from '../description/network.ts'
import { routeOfClient } from '../description/route.ts'
import { workloadReadFraction } from '../workload/workloads.ts'
import { clientIndexes, type Latency, positions, readLatencies, writeLatencies } from './latencies.ts'
import type { ModelledProtocol } from './protocols.ts'

/** Returns the lower of the limits that the load and the bandwidth set. */
export function throughputOf(protocol: ModelledProtocol, point: MeasurementPoint): number | null {
  const { loop, workload } = point
  const reads = workloadReadFraction(workload)
  const shortestMs = (latencies: readonly Latency[]) => Math.min(...latencies.map(({ ms }) => ms))
  // The result is an upper limit, so each request counts with its shortest time.
  const requestMs = (client: number) =>
    reads * shortestMs(readLatencies(protocol, point, [client])) +
    (1 - reads) * shortestMs(writeLatencies(protocol, point, [client]))
  // Little's law: in a closed loop, a client completes its outstanding requests once in the time of a request.
  const closedLoopLimit = (outstanding: number) =>
    clientIndexes(point).reduce(
      (sum, client) => sum + (1000 * outstanding) / point.clients / requestMs(client),
      0,
    )
  const loadLimit = loop.type === 'open' ? loop.perSecond : closedLoopLimit(loop.outstanding)
  const linkLimit = (valuesPerSecondOfReplica(point) ?? Infinity) / valuesAtBusiestLink(protocol, point)
  const limit = Math.min(loadLimit, linkLimit)
  return Number.isFinite(limit) && workload.shares.scan === undefined ? limit : null
}

/**
 * Returns the number of values that the busiest link carries for one request, at best. The heads, leaders or
 * primaries of the chains are on the replicas in turn, and each chain gets an equal share of the requests.
 */
function valuesAtBusiestLink(protocol: ModelledProtocol, point: MeasurementPoint): number {
  const { writePath, readsAt } = protocol
  const { replicas, chains, clients } = point
  const reads = workloadReadFraction(point.workload)
  const writes = 1 - reads
  // A replica is the head of `headShare` of the chains, and the tail of `tailShare`. The replicas form a
  // ring, in which the tail of each chain comes just before its head.
  const headShare = (replica: number) => Math.ceil((chains - replica) / replicas) / chains
  const tailShare = (replica: number) => headShare((replica + 1) % replicas)
  const isLeaderless = writePath.startsWith('anyone')

  // A replica must send the copies of writes, and the reads that only its position may answer.
  const fixedValues = positions(point).map((replica) => {
    const copies = writePath === 'chain' ? 1 - tailShare(replica) : (replicas - 1) * headShare(replica)
    const answered = { any: 0, head: headShare(replica), tail: tailShare(replica) }[readsAt]
    return (isLeaderless ? 0 : writes * copies) + reads * answered
  })
  // All other values can be sent by any replica that a client asks. A client of an idle replica sends more
  // requests than one of a busy replica, so at best they even out the load.
  const movableValues = (readsAt === 'any' ? reads : 0) + (isLeaderless ? writes * (replicas - 1) : 0)
  const routes = Array.from({ length: clients }, (_, client) => routeOfClient(protocol, point, client))
  const asked = fixedValues.filter((_, replica) => routes.some((route) => route.positions.includes(replica)))
  const evenShare = asked.reduce((sum, values) => sum + values, movableValues) / asked.length
  // Every replica also receives each written value once.
  return Math.max(...fixedValues, evenShare, writes)
}
