/**
 * The predictions of the textbook formulas for a point. docs/guide/chain-or-quorum.md derives them. They
 * count only the delays on the path of a request, and the work of the busiest replica. So they are limits
 * that a system can approach, and the distance from a measurement is the cost of everything else.
 */
import type { ComparedCatenaryProtocol, ComparedProtocolOrStore } from '../description/contenders.ts'
import type { ExperimentCase, MeasurementConditions } from '../description/experiment.ts'
import type { ReplicaKillOrSlowdown } from '../description/faults.ts'
import type { MetricName } from '../description/metrics.ts'
import { clientNameAtIndex, findLinkConditions, replicaNameAtIndex } from '../description/network.ts'
import { replicaIndexesServingClient } from '../description/route.ts'
import { medianOrZero } from '../statistics.ts'
import { workloadReadFraction } from '../workload/workloads.ts'
import type { ResultsAnalysis } from './analysis.ts'

/** The path of a write. */
type Shape = 'chain' | 'leader and majority' | 'leader and all' | 'anyone and all' | 'anyone and majority'

/** A protocol that is not listed has no formulas. */
const SHAPES: Readonly<Record<string, Shape>> = {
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

type Known = ComparedCatenaryProtocol & { readonly shape: Shape }

function known(contender: ComparedProtocolOrStore): Known | null {
  const shape = contender.kind === 'catenary' ? SHAPES[contender.replication] : undefined
  return contender.kind === 'catenary' && shape !== undefined ? { ...contender, shape } : null
}

interface Question {
  readonly analysis: ResultsAnalysis
  readonly one: ExperimentCase
  readonly point: MeasurementConditions
  readonly contender: ComparedProtocolOrStore
}

/** Returns the predicted figure, in requests a second or microseconds, or null if no formula applies. */
export function predictMetricByFormula(question: Question, metric: MetricName): number | null {
  const { one, point } = question
  const protocol = known(question.contender)
  if (protocol === null || point.faults.length > 0 || point.chains > 1 || metric === 'cpu') return null
  if (metric === 'throughput') return throughputOf(question, protocol)
  if (one.varies === 'rate') return queuedLatencyOf(question, protocol, metric)
  const isRead =
    metric === 'read-median' || (metric === 'median' && workloadReadFraction(point.workload) > 0.5)
  const ms = isRead ? readDelayMs(protocol, point) : writeDelayMs(protocol, point)
  return metric.endsWith('median') && ms > 0 ? ms * 1000 : null
}

/** Whether the formulas of a case need constants from the measurement. They then predict only its shape. */
export const predictionNeedsMeasuredConstants = ({ varies, points }: ExperimentCase): boolean =>
  varies === 'rate' || points.some(({ cpuPercent }) => cpuPercent !== null)

/** Whether writes must wait for a replica that fails. Null if the protocol has no formulas. */
export function writesWaitForFaultyReplica(
  contender: ComparedProtocolOrStore,
  { replica }: ReplicaKillOrSlowdown,
): boolean | null {
  const shape = known(contender)?.shape
  if (shape === undefined) return null
  return shape === 'leader and majority' ? replica === 0 : shape !== 'anyone and majority'
}

// Delays

const majorityOf = (replicas: number) => Math.floor(replicas / 2) + 1
const positions = ({ replicas }: MeasurementConditions) => Array.from({ length: replicas }, (_, i) => i)

function roundTripMs({ network }: MeasurementConditions, from: string, to: string): number {
  return (
    findLinkConditions(network, { from, to }).delayMs +
    findLinkConditions(network, { from: to, to: from }).delayMs
  )
}

/** Returns the time until this many replicas have answered a replica, which counts itself. */
function roundMs(point: MeasurementConditions, { from, answers }: { from: number; answers: number }): number {
  const times = positions(point).map((to) =>
    roundTripMs(point, replicaNameAtIndex(from), replicaNameAtIndex(to)),
  )
  return times.sort((a, b) => a - b)[answers - 1] ?? 0
}

/** Returns the median time of a request, over all clients and the replicas that they ask. */
function requestMs(
  point: MeasurementConditions,
  at: ComparedCatenaryProtocol['readsAt'],
  insideMs: (replica: number) => number,
): number {
  const times = Array.from({ length: point.clients }, (_, client) => {
    const tripMs = (replica: number) =>
      roundTripMs(point, clientNameAtIndex(client), replicaNameAtIndex(replica))
    const asked =
      at === 'any'
        ? replicaIndexesServingClient(point, client).positions
        : [at === 'head' ? 0 : point.replicas - 1]
    return asked.map((replica) => tripMs(replica) + insideMs(replica))
  })
  return medianOrZero(times.flat())
}

function writeDelayMs({ shape }: Known, point: MeasurementConditions): number {
  const all = (from: number) => roundMs(point, { from, answers: point.replicas })
  const majority = (from: number) => roundMs(point, { from, answers: majorityOf(point.replicas) })
  const hopMs = (to: number) =>
    to === 0 ? 0 : roundTripMs(point, replicaNameAtIndex(to - 1), replicaNameAtIndex(to))
  switch (shape) {
    case 'chain':
      return requestMs(point, 'head', () => positions(point).reduce((sum, to) => sum + hopMs(to), 0))
    case 'leader and majority':
      return requestMs(point, 'head', majority)
    case 'leader and all':
      return requestMs(point, 'head', all)
    case 'anyone and all':
      return requestMs(point, 'any', all)
    case 'anyone and majority':
      return requestMs(point, 'any', (from) => 2 * majority(from))
  }
}

/** Returns the time of a read of a key that is not being written. */
function readDelayMs({ shape, replication, readsAt }: Known, point: MeasurementConditions): number {
  const majority = (from: number) => roundMs(point, { from, answers: majorityOf(point.replicas) })
  return requestMs(point, readsAt, (from) => {
    if (shape === 'anyone and majority') return majority(from)
    if (shape !== 'leader and majority') return 0
    return (
      roundTripMs(point, replicaNameAtIndex(from), replicaNameAtIndex(0)) +
      (replication === 'raft' ? majority(0) : 0)
    )
  })
}

// Throughput

/** Returns the lowest of the limits that the point's load, delays, bandwidth and CPU share set. */
function throughputOf(question: Question, protocol: Known): number | null {
  const { point } = question
  const { loop, workload } = point
  const reads = workloadReadFraction(workload)
  const meanMs = reads * readDelayMs(protocol, point) + (1 - reads) * writeDelayMs(protocol, point)
  const limit = Math.min(
    loop.type === 'open' ? loop.perSecond : (1000 * loop.outstanding) / meanMs,
    bandwidthLimit(protocol, point),
    cpuLimit(question, protocol),
  )
  return Number.isFinite(limit) && workload.shares.scan === undefined ? limit : null
}

/** Returns the share of all clients' reads that the busiest replica answers. */
function answeredShare({ readsAt }: Known, point: MeasurementConditions): number {
  if (readsAt !== 'any') return 1
  const routes = Array.from({ length: point.clients }, (_, client) =>
    replicaIndexesServingClient(point, client),
  )
  const shareOf = (replica: number) =>
    routes.reduce((sum, { positions: all, seeksFastest }) => {
      const asked = seeksFastest ? all.slice(0, 1) : all
      return sum + (asked.includes(replica) ? 1 / asked.length : 0)
    }, 0)
  return Math.max(...positions(point).map(shareOf)) / point.clients
}

function bandwidthLimit(protocol: Known, point: MeasurementConditions): number {
  const { replicas, workload, network } = point
  const megabits = Math.min(
    ...positions(point).map((i) => network.bandwidths[replicaNameAtIndex(i)] ?? Infinity),
  )
  const reads = workloadReadFraction(workload)
  const readValues = reads * answeredShare(protocol, point)
  const copies = {
    // The tail sends no value onwards, so its link is free for the reads of a plain chain.
    chain: protocol.readsAt === 'tail' ? 0 : Math.min(1, replicas - 1),
    'leader and majority': replicas - 1,
    'leader and all': replicas - 1,
    'anyone and all': (replicas - 1) * answeredShare(protocol, point),
    'anyone and majority': (replicas - 1) * answeredShare(protocol, point),
  }[protocol.shape]
  // Every replica also receives each written value once.
  const values = Math.max(readValues + (1 - reads) * copies, 1 - reads)
  return (megabits * 125_000) / (values * workload.valueBytes)
}

/**
 * The busiest replica works on its share of the reads, and on every write. The times of a read and of a write
 * are taken from the first contender with the fewest replicas, and are assumed to be the same for all.
 */
function cpuLimit({ analysis, one, point }: Question, protocol: Known): number {
  const first = analysis.contenders[0] && known(analysis.contenders[0])
  const onlyReads = analysis.experiment.points.find(
    ({ workload, cpuPercent }) => workloadReadFraction(workload) === 1 && cpuPercent === point.cpuPercent,
  )
  const [mixed] = one.points
  if (point.cpuPercent === null || one.varies !== 'replicas' || !first || !onlyReads || !mixed)
    return Infinity
  const workShare = (of: Known, at: MeasurementConditions) =>
    workloadReadFraction(at.workload) *
    answeredShare(of, at) *
    (of.shape === 'anyone and majority' ? majorityOf(at.replicas) : 1)
  const secondsAt = (at: MeasurementConditions) =>
    1 / (analysis.figure(at, first, 'throughput')?.median ?? Number.NaN)
  const readSeconds = secondsAt(onlyReads) / workShare(first, onlyReads)
  const writesSeconds = Math.max(0, secondsAt(mixed) - workShare(first, mixed) * readSeconds)
  return 1 / (workShare(protocol, point) * readSeconds + writesSeconds)
}

// Latency under load

/**
 * Treats the system as one queue (M/M/1), in which every percentile grows with 1 / (1 - load / capacity). The
 * latency at the lowest rate is taken from the contender's own measurement. So is the capacity, unless the
 * links set it.
 */
function queuedLatencyOf(question: Question, protocol: Known, metric: MetricName): number | null {
  const { analysis, one, point, contender } = question
  const [lightest] = one.points
  const base = lightest && analysis.figure(lightest, contender, metric)?.median
  const reached = one.points.map((at) => analysis.figure(at, contender, 'throughput')?.median ?? 0)
  const ofLinks = bandwidthLimit(protocol, point)
  const wasOverloaded = one.points.some((at) => analysis.isOverloaded(at, contender))
  if (base === undefined || (ofLinks === Infinity && !wasOverloaded)) return null
  const capacity = ofLinks === Infinity ? Math.max(...reached) : ofLinks
  const idleShare = (at: MeasurementConditions | undefined) => 1 - (at?.x ?? 0) / capacity
  return idleShare(point) < 0.03 ? null : (base * idleShare(lightest)) / idleShare(point)
}
