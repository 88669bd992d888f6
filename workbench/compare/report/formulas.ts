/**
 * The predictions of the textbook formulas for a point. docs/comparing/FORMULAS.md derives them. They count
 * only the delays on the path of a request, and the values that the replicas must send. No constant in them
 * comes from a measurement. So they are limits that a system can approach, and the distance from a
 * measurement is the cost of everything else.
 */
import type { CatenaryContender, Contender } from '../description/contenders.ts'
import type { MeasurementPoint } from '../description/experiment.ts'
import { hasSlowDisk, type ReplicaFault } from '../description/faults.ts'
import type { MetricName } from '../description/metrics.ts'
import {
  clientNameAtIndex,
  findLinkConditions,
  replicaNameAtIndex,
  valuesPerSecondOfReplica,
} from '../description/network.ts'
import { routeOfClient } from '../description/route.ts'
import { medianOrZero } from '../statistics.ts'
import { workloadReadFraction } from '../workload/workloads.ts'

/** The path of a write. */
type WritePath = 'chain' | 'leader and majority' | 'leader and all' | 'anyone and all' | 'anyone and majority'

/** A protocol that is not listed has no formulas. */
const WRITE_PATHS: Readonly<Record<string, WritePath>> = {
  craq: 'chain',
  chain: 'chain',
  raft: 'leader and majority',
  'raft-lease': 'leader and majority',
  'primary-backup': 'leader and all',
  'primary-backup-local': 'leader and all',
  hermes: 'anyone and all',
  abd: 'anyone and majority',
  'abd-no-write-back': 'anyone and majority',
}

type ModelledContender = CatenaryContender & { readonly writePath: WritePath }

function withWritePath(contender: Contender): ModelledContender | null {
  const writePath = contender.kind === 'catenary' ? WRITE_PATHS[contender.replication] : undefined
  return contender.kind === 'catenary' && writePath !== undefined ? { ...contender, writePath } : null
}

/** Returns the predicted figure in the unit of its metric, or null if no formula applies. */
export function predictMetricByFormula(
  contender: Contender,
  point: MeasurementPoint,
  metric: MetricName,
): number | null {
  const protocol = withWritePath(contender)
  // A replica has another position in each of several chains, so its delay has no single effect.
  const hasDelays = point.network.links.length > 0 || hasSlowDisk(point)
  if (protocol === null || point.faults.length > 0 || (point.chains > 1 && hasDelays)) return null
  const medianUsOrNull = (times: readonly number[]) => 1000 * medianOrZero(times) || null
  if (metric === 'read-median') return medianUsOrNull(readTimesMs(protocol, point))
  if (metric === 'write-median') return medianUsOrNull(writeTimesMs(protocol, point))
  const perSecond = throughputOf(protocol, point)
  if (metric === 'throughput') return perSecond
  const linkValuesPerSecond = valuesPerSecondOfReplica(point)
  return metric === 'relative-throughput' && perSecond !== null && linkValuesPerSecond !== null
    ? perSecond / linkValuesPerSecond
    : null
}

/** Whether writes must wait for a replica that fails. Null if the protocol has no formulas. */
export function writesWaitForFaultyReplica(contender: Contender, { replica }: ReplicaFault): boolean | null {
  const writePath = withWritePath(contender)?.writePath
  if (writePath === undefined) return null
  return writePath === 'leader and majority' ? replica === 0 : writePath !== 'anyone and majority'
}

// Delays

const majorityOf = (replicas: number) => Math.floor(replicas / 2) + 1
const positions = ({ replicas }: MeasurementPoint) => Array.from({ length: replicas }, (_, i) => i)

function roundTripMs({ network }: MeasurementPoint, from: string, to: string): number {
  return (
    findLinkConditions(network, { from, to }).delayMs +
    findLinkConditions(network, { from: to, to: from }).delayMs
  )
}

/** Returns the time until this many replicas have answered a replica, which counts itself. */
function broadcastMs(point: MeasurementPoint, { from, answers }: { from: number; answers: number }): number {
  const times = positions(point).map((to) =>
    roundTripMs(point, replicaNameAtIndex(from), replicaNameAtIndex(to)),
  )
  return times.sort((a, b) => a - b)[answers - 1] ?? 0
}

/** Returns the time of a request for each client, and each replica that it asks. */
function requestTimesMs(
  protocol: ModelledContender,
  point: MeasurementPoint,
  at: CatenaryContender['readsAt'],
  replicationMs: (replica: number, client: number) => number,
): number[] {
  // One value passes between the client and the replica.
  const valueMs = transmissionMs(point)
  const times = Array.from({ length: point.clients }, (_, client) => {
    const tripMs = (replica: number) =>
      roundTripMs(point, clientNameAtIndex(client), replicaNameAtIndex(replica))
    const asked =
      at === 'any'
        ? routeOfClient(protocol, point, client).positions
        : [at === 'head' ? 0 : point.replicas - 1]
    return asked.map((replica) => tripMs(replica) + valueMs + replicationMs(replica, client))
  })
  return times.flat()
}

/** Returns the time for which one value occupies a replica's link. */
const transmissionMs = (point: MeasurementPoint) => 1000 / (valuesPerSecondOfReplica(point) ?? Infinity)

function writeTimesMs(protocol: ModelledContender, point: MeasurementPoint): number[] {
  const { writePath } = protocol
  const { replicas, syncDelaysMs } = point
  const answers = writePath.endsWith('majority') ? majorityOf(replicas) : replicas
  const sendingMs = (answers - 1) * transmissionMs(point)
  // The disks work while the messages travel.
  const syncMs = [...syncDelaysMs].sort((a, b) => a - b)[answers - 1] ?? 0
  const travelMs = (from: number, client: number) =>
    writePath === 'chain'
      ? chainTravelMs(point, clientNameAtIndex(client))
      : (writePath === 'anyone and majority' ? 2 : 1) * broadcastMs(point, { from, answers })
  const at = writePath.startsWith('anyone') ? 'any' : 'head'
  return requestTimesMs(protocol, point, at, (from, client) =>
    Math.max(travelMs(from, client) + sendingMs, syncMs),
  )
}

/**
 * Returns the time that a chain adds to a client's round trip to the head. The write goes down to the tail.
 * Then the tail answers, or the ack goes back to the head, whichever is sooner.
 */
function chainTravelMs(point: MeasurementPoint, client: string): number {
  const delayMs = (from: string, to: string) => findLinkConditions(point.network, { from, to }).delayMs
  const head = replicaNameAtIndex(0)
  const tail = replicaNameAtIndex(point.replicas - 1)
  let downMs = 0
  let upMs = 0
  for (const index of positions(point).slice(1)) {
    const above = replicaNameAtIndex(index - 1)
    const below = replicaNameAtIndex(index)
    downMs += delayMs(above, below)
    upMs += delayMs(below, above)
  }
  return downMs + Math.min(upMs, delayMs(tail, client) - delayMs(head, client))
}

/** Returns the times of a read of a key that is not being written. */
function readTimesMs(protocol: ModelledContender, point: MeasurementPoint): number[] {
  const { writePath, replication, readsAt } = protocol
  const majorityMs = (from: number) => broadcastMs(point, { from, answers: majorityOf(point.replicas) })
  return requestTimesMs(protocol, point, readsAt, (from) => {
    if (writePath === 'anyone and majority') return majorityMs(from)
    if (writePath !== 'leader and majority') return 0
    return (
      roundTripMs(point, replicaNameAtIndex(from), replicaNameAtIndex(0)) +
      (replication === 'raft' ? majorityMs(0) : 0)
    )
  })
}

// Throughput

/** Returns the lower of the limits that the load and the bandwidth set. */
function throughputOf(protocol: ModelledContender, point: MeasurementPoint): number | null {
  const { loop, workload } = point
  const reads = workloadReadFraction(workload)
  const meanMs =
    reads * Math.min(...readTimesMs(protocol, point)) +
    (1 - reads) * Math.min(...writeTimesMs(protocol, point))
  // Little's law: a closed loop completes its outstanding requests once in the mean time of a request.
  const loadLimit = loop.type === 'open' ? loop.perSecond : (1000 * loop.outstanding) / meanMs
  const linkLimit = (valuesPerSecondOfReplica(point) ?? Infinity) / valuesAtBusiestLink(protocol, point)
  const limit = Math.min(loadLimit, linkLimit)
  return Number.isFinite(limit) && workload.shares.scan === undefined ? limit : null
}

/**
 * Returns the number of values that the busiest link carries for one request, at best. The heads, leaders or
 * primaries of the chains are on the replicas in turn, and each chain gets an equal share of the requests.
 */
function valuesAtBusiestLink(protocol: ModelledContender, point: MeasurementPoint): number {
  const { writePath, readsAt } = protocol
  const { replicas, chains, clients } = point
  const reads = workloadReadFraction(point.workload)
  const writes = 1 - reads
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
