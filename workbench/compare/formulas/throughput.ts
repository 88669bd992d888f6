/** The most requests a second that the load and the links allow. */
import type { MeasurementPoint } from '../description/measurement-point.ts'
import { valuesPerSecondOfReplica } from '../description/network.ts'
import { routeOfClient } from '../description/route.ts'
import { workloadReadFraction } from '../workload/workloads.ts'
import { clientIndexes, type Latency, readLatencies, replicaPositions, writeLatencies } from './latencies.ts'
import { hasNoLeader, type ModelledProtocol } from './protocols.ts'

/**
 * Returns the lower of the limits that the load and the bandwidth set, in requests a second. It returns null
 * if neither sets a limit, or if the workload has scans, which the formulas do not model.
 */
export function predictThroughput(protocol: ModelledProtocol, point: MeasurementPoint): number | null {
  const { loop, workload } = point
  const readFraction = workloadReadFraction(workload)
  const shortestMs = (latencies: readonly Latency[]) => Math.min(...latencies.map(({ ms }) => ms))
  // The result is an upper limit, so each request counts with its shortest time.
  const requestMs = (client: number) =>
    readFraction * shortestMs(readLatencies(protocol, point, [client])) +
    (1 - readFraction) * shortestMs(writeLatencies(protocol, point, [client]))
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
 * primaries of the chains are assigned to the replicas round-robin. All chains get equally many requests.
 */
function valuesAtBusiestLink(protocol: ModelledProtocol, point: MeasurementPoint): number {
  const { writePath, readsAt } = protocol
  const { replicas, chains } = point
  const readFraction = workloadReadFraction(point.workload)
  const writeFraction = 1 - readFraction
  // A replica is the head of `headShare` of the chains, and the tail of `tailShare`. The replicas form a
  // ring, in which the tail of each chain comes just before its head.
  const headShare = (replica: number) => Math.ceil((chains - replica) / replicas) / chains
  const tailShare = (replica: number) => headShare((replica + 1) % replicas)
  const isLeaderless = hasNoLeader(writePath)

  // A replica must send the copies of writes, and the reads that only its position may answer.
  const fixedValues = replicaPositions(point).map((replica) => {
    const copies = writePath === 'chain' ? 1 - tailShare(replica) : (replicas - 1) * headShare(replica)
    const answered = { any: 0, head: headShare(replica), tail: tailShare(replica) }[readsAt]
    return (isLeaderless ? 0 : writeFraction * copies) + readFraction * answered
  })
  // All other values can be sent by any replica that a client asks. A client of an idle replica sends more
  // requests than one of a busy replica, so at best they even out the load.
  const movableValues =
    (readsAt === 'any' ? readFraction : 0) + (isLeaderless ? writeFraction * (replicas - 1) : 0)
  const { reads, writes } = point.clientShares
  const routes = clientIndexes(point)
    .filter((client) => reads[client] !== 0 || writes[client] !== 0)
    .map((client) => routeOfClient(protocol, point, client))
  const isAsked = (replica: number) => routes.some((route) => route.positions.includes(replica))
  const fixedAtAsked = fixedValues.filter((_, replica) => isAsked(replica))
  const evenValues = fixedAtAsked.reduce((sum, values) => sum + values, movableValues) / fixedAtAsked.length
  // Every replica also receives each written value once.
  return Math.max(...fixedValues, evenValues, writeFraction)
}
