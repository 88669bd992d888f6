/**
 * The times of reads and writes, from the delays on their paths. A replica is given by its position, where 0
 * is the head or the leader.
 */
import { unreachable } from '../../../protocol/invariants.ts'
import type { MembersServingStrongReads } from '../../../protocol/replication.ts'
import type { MeasurementPoint } from '../description/measurement-point.ts'
import {
  clientNameAtIndex,
  findLinkConditions,
  replicaNameAtIndex,
  valuesPerSecondOfReplica,
} from '../description/network.ts'
import { routeOfClient } from '../description/route.ts'
import { normalized, type RequestKind } from '../description/shares.ts'
import { workloadReadFraction } from '../workload/workloads.ts'
import { hasNoLeader, type ModelledProtocol, needsOnlyMajority } from './protocols.ts'
import { recentWriteShareAt } from './recent-writes.ts'

/** A time that a share of the requests takes. The shares of a list add up to 1. */
export interface Latency {
  readonly ms: number
  readonly share: number
  /** Whether these are reads that their replica could not answer at once. */
  readonly isDirty?: boolean
}

/** The distribution of the waits of dirty reads is approximated by this many equal steps. */
const WAIT_STEPS = 32

export const meanMs = (latencies: readonly Latency[]): number =>
  latencies.reduce((sum, { ms, share }) => sum + ms * share, 0)

/** @param fraction - for example 0.99 for the 99th percentile. */
export function percentileMs(latencies: readonly Latency[], fraction: number): number {
  const ascending = [...latencies].sort((a, b) => a.ms - b.ms)
  let shareSoFar = 0
  for (const { ms, share } of ascending) {
    shareSoFar += share
    if (shareSoFar >= fraction) return ms
  }
  return ascending.at(-1)?.ms ?? 0
}

/** Returns the mean time of all requests. */
export function meanRequestMs(protocol: ModelledProtocol, point: MeasurementPoint): number {
  const readFraction = workloadReadFraction(point.workload)
  const readMs = meanMs(readLatencies(protocol, point))
  const writeMs = meanMs(writeLatencies(protocol, point))
  return readFraction * readMs + (1 - readFraction) * writeMs
}

// Writes

/**
 * Returns the times of writes.
 *
 * @param clients - the indexes of the clients that count. Default: all.
 */
export function writeLatencies(
  protocol: ModelledProtocol,
  point: MeasurementPoint,
  clients = clientIndexes(point),
): Latency[] {
  const { writePath } = protocol
  const { count, required } = confirmingReplicas(protocol, point)
  // The replica that takes the write has the value. It is sent once to each other confirming replica.
  const sendingMs = (Math.max(count, required.length) - 1) * transmissionMs(point)
  // The disks work while the messages travel.
  const syncMs = lastConfirmationMs(point.syncDelaysMs, { count, required })
  // ABD first asks a majority for the newest timestamp, and then writes.
  const phases = writePath === 'anyone and majority' ? 2 : 1
  const at = hasNoLeader(writePath) ? 'any' : 'head'
  return requestLatencies(protocol, point, { kind: 'writes', at, clients }, (replica, client) => {
    const travelMs =
      writePath === 'chain'
        ? chainTravelMs(point, clientNameAtIndex(client))
        : phases * broadcastMs(point, replica, { count, required })
    return [{ ms: Math.max(travelMs + sendingMs, syncMs), share: 1 }]
  })
}

/** The replicas whose answers a request needs: any `count` of them, and those at the `required` positions. */
interface Confirmations {
  readonly count: number
  readonly required: readonly number[]
}

/** Returns the replicas that must confirm a write. With quorum leases, these include all that serve reads. */
function confirmingReplicas(protocol: ModelledProtocol, point: MeasurementPoint): Confirmations {
  if (protocol.replication !== 'raft-quorum-leases')
    return needsOnlyMajority(protocol.writePath) ? majorityOf(point) : { count: point.replicas, required: [] }
  const hasReads = workloadReadFraction(point.workload) > 0
  const readingClients = clientIndexes(point).filter(
    (client) => hasReads && point.clientShares.reads[client] !== 0,
  )
  const leaseHolders = readingClients.flatMap((client) => routeOfClient(protocol, point, client).positions)
  return { ...majorityOf(point), required: [...new Set(leaseHolders)] }
}

/**
 * Returns the time that a chain adds to a client's round trip to the head. The write goes down to the tail.
 * Then the tail answers, or the ack goes back to the head, whichever is sooner.
 */
function chainTravelMs(point: MeasurementPoint, client: string): number {
  const tail = point.replicas - 1
  const answerMs = (replica: number) => delayMs(point, { from: replicaNameAtIndex(replica), to: client })
  const toTailMs = delayToTailMs(point, 0)
  return toTailMs + Math.min(toTailMs, answerMs(tail) - answerMs(0))
}

// Reads

/**
 * Returns the times of reads. A closed loop has no given rate of writes, so all its reads count as clean.
 *
 * @param clients - the indexes of the clients that count. Default: all.
 */
export function readLatencies(
  protocol: ModelledProtocol,
  point: MeasurementPoint,
  clients = clientIndexes(point),
): Latency[] {
  return requestLatencies(protocol, point, { kind: 'reads', at: protocol.readsAt, clients }, (replica) =>
    protocol.consistency === 'strong' ? readWaits(protocol, point, replica) : NO_WAIT,
  )
}

const NO_WAIT: readonly Latency[] = [{ ms: 0, share: 1 }]

/** Returns how long a strong read waits at a replica. */
function readWaits(protocol: ModelledProtocol, point: MeasurementPoint, replica: number): readonly Latency[] {
  const tail = point.replicas - 1
  const majorityMs = (from: number) => broadcastMs(point, from, majorityOf(point))
  const commitMs = (from: number) => broadcastMs(point, from, confirmingReplicas(protocol, point))
  switch (protocol.writePath) {
    case 'chain': {
      if (replica === tail) return NO_WAIT
      // A version reply also reports the commit, and its way back may be shorter than the ack's.
      const queryMs = roundTripMs(point, [replica, tail])
      const toTailMs = delayToTailMs(point, replica)
      return dirtyReadWaits(point, { dirtyMs: toTailMs + Math.min(toTailMs, queryMs / 2), queryMs })
    }
    case 'leader and all':
      if (replica === 0) return NO_WAIT
      return dirtyReadWaits(point, { dirtyMs: commitMs(0), queryMs: roundTripMs(point, [replica, 0]) })
    case 'anyone and all': {
      // Hermes has no version query. A key stays invalid until the replica that took its write commits it.
      const share = 1 / point.replicas
      const commitTimes = replicaPositions(point).map((from) => ({ ms: commitMs(from), share }))
      return dirtyReadWaits(point, { dirtyMs: meanMs(commitTimes), queryMs: Number.POSITIVE_INFINITY })
    }
    case 'leader and majority': {
      const hasLease = protocol.replication !== 'raft'
      const ms = roundTripMs(point, [replica, 0]) + (hasLease ? 0 : majorityMs(0))
      return [{ ms, share: 1, isDirty: replica > 0 || !hasLease }]
    }
    case 'anyone and majority':
      return [{ ms: majorityMs(replica), share: 1 }]
    default:
      return unreachable(protocol.writePath)
  }
}

/**
 * Returns the waits at a replica that reads clean keys by itself. A read of a dirty key waits until the newest
 * write of that key has committed, or for the reply to its query, whichever is sooner. So it waits for longer
 * than t if its key was written in the last `dirtyMs` - t, and t is less than `queryMs`.
 *
 * @param times.dirtyMs - how long a write keeps its key dirty at this replica, if all disks are fast.
 */
function dirtyReadWaits(point: MeasurementPoint, times: { dirtyMs: number; queryMs: number }): Latency[] {
  const recentWriteShare = recentWriteShareAt(point)
  const dirtyMs = Math.max(times.dirtyMs, ...point.syncDelaysMs)
  const longestMs = Math.min(dirtyMs, times.queryMs)
  const shareWaitingOver = (ms: number) => recentWriteShare(dirtyMs - ms)
  const stepMs = longestMs / WAIT_STEPS
  const steps = Array.from({ length: WAIT_STEPS }, (_, step) => ({
    ms: (step + 0.5) * stepMs,
    share: shareWaitingOver(step * stepMs) - shareWaitingOver((step + 1) * stepMs),
    isDirty: true,
  }))
  const longest = { ms: longestMs, share: shareWaitingOver(longestMs), isDirty: true }
  return [{ ms: 0, share: 1 - shareWaitingOver(0) }, ...steps, longest]
}

// Paths

/**
 * Returns the times of the requests of some clients. Each client counts with its share of that `kind`.
 *
 * @param at - the replicas that can take these requests.
 * @param waitsAt - returns the times from a request's arrival at a replica until its answer leaves.
 */
function requestLatencies(
  protocol: ModelledProtocol,
  point: MeasurementPoint,
  { kind, at, clients }: { kind: RequestKind; at: MembersServingStrongReads; clients: readonly number[] },
  waitsAt: (replica: number, client: number) => readonly Latency[],
): Latency[] {
  // One value passes between the client and the replica.
  const valueMs = transmissionMs(point)
  const weights = normalized(clients.map((client) => point.clientShares[kind][client] ?? 0))
  return clients.flatMap((client, i) => {
    const weight = weights[i] ?? 0
    if (weight === 0) return []
    const asked =
      at === 'any'
        ? routeOfClient(protocol, point, client).positions
        : [at === 'head' ? 0 : point.replicas - 1]
    return asked.flatMap((replica) => {
      const tripMs = 2 * delayMs(point, { from: clientNameAtIndex(client), to: replicaNameAtIndex(replica) })
      return waitsAt(replica, client).map(({ ms, share, isDirty = false }) => ({
        ms: tripMs + valueMs + ms,
        share: (weight * share) / asked.length,
        isDirty,
      }))
    })
  })
}

const majorityOf = ({ replicas }: MeasurementPoint): Confirmations => ({
  count: Math.floor(replicas / 2) + 1,
  required: [],
})

export const clientIndexes = ({ clients }: MeasurementPoint): number[] =>
  Array.from({ length: clients }, (_, i) => i)

export const replicaPositions = ({ replicas }: MeasurementPoint): number[] =>
  Array.from({ length: replicas }, (_, i) => i)

/** Returns the delay of a link, which the formulas take to be the same in both directions. */
const delayMs = ({ network }: MeasurementPoint, ends: { from: string; to: string }) =>
  findLinkConditions(network, ends).delayMs

const roundTripMs = (point: MeasurementPoint, [one, other]: readonly [number, number]) =>
  2 * delayMs(point, { from: replicaNameAtIndex(one), to: replicaNameAtIndex(other) })

/** Returns the time that an entry takes along the chain, from a replica to the tail. */
const delayToTailMs = (point: MeasurementPoint, from: number) =>
  replicaPositions(point)
    .slice(from + 1)
    .reduce((sum, to) => sum + roundTripMs(point, [to - 1, to]) / 2, 0)

/** Returns the time until a replica has the answers that it needs. It counts itself among them. */
function broadcastMs(point: MeasurementPoint, from: number, needed: Confirmations): number {
  return lastConfirmationMs(
    replicaPositions(point).map((to) => roundTripMs(point, [from, to])),
    needed,
  )
}

/**
 * Returns the time at which the last of the needed answers arrives.
 *
 * @param timesMs - the time of each replica's answer, by its position.
 */
function lastConfirmationMs(timesMs: readonly number[], { count, required }: Confirmations): number {
  const countedMs = timesMs.toSorted((a, b) => a - b)[count - 1] ?? 0
  return Math.max(countedMs, ...required.map((position) => timesMs[position] ?? 0))
}

/** Returns the time for which one value occupies a replica's link. */
const transmissionMs = (point: MeasurementPoint) => 1000 / (valuesPerSecondOfReplica(point) ?? Infinity)
