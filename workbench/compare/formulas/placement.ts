/**
 * Decides which machine is the head, the tail or the leader. Between sites, that can change a protocol's
 * latency by more than the choice of the protocol does. So each protocol gets the placement that suits it.
 */
import { CONTENDERS, type Contender } from '../description/contenders.ts'
import type { MeasurementPoint } from '../description/measurement-point.ts'
import { replicaNameAtIndex, withReplicasInOrder } from '../description/network.ts'
import { meanMs, meanRequestMs, replicaPositions, writeLatencies } from './latencies.ts'
import { hasNoLeader, type ModelledProtocol, modelledProtocolOf } from './protocols.ts'

/** A point as one contender runs it. Its `n1` is that contender's head or leader. */
export interface PlacedPoint extends MeasurementPoint {
  /** The machine at each position, by the name that the description of the experiment gives it. */
  readonly order: readonly string[]
}

/** Placements whose times differ by less than this are equally good, and the earlier one is kept. */
const TIE_MS = 1e-6

/** Caches `placeReplicas`, because the search may try thousands of orders. */
const placedPoints = new WeakMap<MeasurementPoint, Map<Contender, PlacedPoint>>()

/**
 * Returns a point with the order of the replicas for which the formulas predict the lowest mean time of a
 * request. In a tie, the order with the fastest writes wins. The order stays as it is if the placement is
 * `given`, or if there are several chains, in which each replica has several positions.
 */
export function placeReplicas(contender: Contender, point: MeasurementPoint): PlacedPoint {
  const byContender = placedPoints.get(point) ?? new Map<Contender, PlacedPoint>()
  const placed = byContender.get(contender) ?? findBestPlacement(contender, point)
  placedPoints.set(point, byContender.set(contender, placed))
  return placed
}

function findBestPlacement(contender: Contender, point: MeasurementPoint): PlacedPoint {
  const names = replicaPositions(point).map(replicaNameAtIndex)
  const protocol = modelledProtocolOf(contender) ?? fallbackProtocol()
  let best = { placed: { ...point, order: names }, requestMs: Infinity, writeMs: Infinity }
  if (protocol === null || point.placement === 'given' || point.chains > 1) return best.placed
  for (const order of ordersToTry(protocol, names)) {
    const placed = { ...point, order, network: withReplicasInOrder(point.network, order) }
    const requestMs = meanRequestMs(protocol, placed)
    const writeMs = meanMs(writeLatencies(protocol, placed))
    const isTie = Math.abs(requestMs - best.requestMs) < TIE_MS
    if (isTie ? writeMs < best.writeMs - TIE_MS : requestMs < best.requestMs)
      best = { placed, requestMs, writeMs }
  }
  return best.placed
}

/** Returns Raft. A contender without formulas, such as a third-party store, is placed as Raft is. */
function fallbackProtocol(): ModelledProtocol | null {
  const raft = CONTENDERS.find(({ name }) => name === 'raft-lease')
  return raft === undefined ? null : modelledProtocolOf(raft)
}

/** Returns all orders of a chain, or one order for each leader. The order of followers has no effect. */
function ordersToTry({ writePath }: ModelledProtocol, names: string[]): string[][] {
  if (writePath === 'chain') return permutationsOf(names)
  if (hasNoLeader(writePath)) return [names]
  return names.map((leader) => [leader, ...names.filter((name) => name !== leader)])
}

function permutationsOf(names: string[]): string[][] {
  if (names.length <= 1) return [names]
  return names.flatMap((first) =>
    permutationsOf(names.filter((name) => name !== first)).map((rest) => [first, ...rest]),
  )
}

/** Describes a placement by its sites, such as `the chain east → west` or `the leader in east`. */
export function describePlacement(contender: Contender, point: MeasurementPoint): string {
  const sites = placeReplicas(contender, point).order.map((name) => point.network.sites[name] ?? name)
  const writePath = modelledProtocolOf(contender)?.writePath
  if (writePath === 'chain') return `the chain ${sites.join(' → ')}`
  return writePath !== undefined && hasNoLeader(writePath) ? 'no leader' : `the leader in ${sites[0]}`
}
