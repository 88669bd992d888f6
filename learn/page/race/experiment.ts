/**
 * Converts between the conditions of a race, which the page's controls change, and an experiment of
 * `catenary compare`. So both simulate the same machines.
 */
import { type Description, parseDescription } from '../../../compare/description/description.ts'
import { experimentOf } from '../../../compare/description/experiment.ts'
import { clientName, linkOf, replicaName } from '../../../compare/description/network.ts'
import healthy from '../../../compare/experiments/race/healthy.json' with { type: 'json' }
import type { TestbedOptions } from '../../../compare/simulate/testbed.ts'
import {
  type Conditions,
  indexOfPosition,
  lengthMsOf,
  MACHINES,
  PROTOCOL_NAMES,
  type ProtocolName,
  type ReplicaPosition,
  replicasAtA,
} from './conditions.ts'

/** Reads a file of compare/experiments/race. @throws {RangeError} it is not one point with an offered rate. */
export function conditionsOf(description: Description): Conditions {
  const { seed, contenders, points } = experimentOf(description)
  const [point] = points
  if (point?.loop.type !== 'open' || points.length > 1) throw new RangeError('a race has one offered rate')
  const { replicas, faults, network, workload } = point
  const slow = faults.find((fault) => fault.type === 'slow')
  const kill = faults.find((fault) => fault.type === 'kill')
  const far = linkOf(network, { from: replicaName(0), to: replicaName(replicas - 1) })
  return {
    seed,
    protocols: PROTOCOL_NAMES.filter((known) => contenders.some(({ name }) => name === known)),
    replicas,
    rate: point.loop.perSecond,
    readPercent: Math.round(100 * (workload.shares.read ?? 0)),
    valueBytes: workload.valueBytes,
    slowness: slow?.times ?? 1,
    slow: positionAt(slow?.replica ?? 1),
    distanceMs: far.delayMs - MACHINES.delayMs,
    crash: kill === undefined ? null : { position: positionAt(kill.replica), atMs: kill.atMs },
  }
}

const positionAt = (index: number): ReplicaPosition => (['first', 'second'] as const)[index] ?? 'last'

/** Returns the machines and the network on which one protocol runs under these conditions. */
export function setupOf(protocol: ProtocolName, conditions: Conditions): Omit<TestbedOptions, 'rng'> {
  const { contenders, points, costs } = experimentOf({ ...descriptionOf(conditions), protocols: [protocol] })
  const [[contender], [point]] = [contenders, points]
  if (contender?.kind !== 'catenary' || point === undefined || costs === null)
    throw new RangeError(`${protocol} cannot be simulated`)
  return { contender, point, costs }
}

function descriptionOf(conditions: Conditions): Description {
  const { replicas, rate, readPercent, slowness, slow, distanceMs, crash } = conditions
  const nameAt = (position: ReplicaPosition) => replicaName(indexOfPosition(position, conditions))
  const atB = Array.from({ length: replicas }, (_, i) => replicaName(i)).slice(replicasAtA(conditions))
  return {
    ...parseDescription(healthy),
    replicas,
    rate,
    reads: readPercent,
    values: conditions.valueBytes,
    seconds: lengthMsOf(conditions) / 1000,
    route: distanceMs > 0 || slowness > 1 ? 'nearest' : 'spread',
    slow: slowness > 1 ? [`${nameAt(slow)}=${slowness}x`] : [],
    // A replica cannot turn slow at the moment of its death, so no crash is at 0 ms.
    kill: crash === null ? [] : [`${nameAt(crash.position)}@${Math.max(1, crash.atMs)}ms`],
    site: distanceMs > 0 ? [`b=${[...atB, clientName(1)].join(',')}`] : [],
    link: distanceMs > 0 ? [`b=${distanceMs}ms`] : [],
  }
}
