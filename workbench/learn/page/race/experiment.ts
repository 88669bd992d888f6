/**
 * Converts between the conditions of a race, which the page's controls change, and an experiment of
 * `catenary compare`. So the page and the command simulate the same machines.
 */
import {
  type ExperimentDescription,
  parseExperimentDescription,
} from '../../../compare/description/description.ts'
import { buildExperiment } from '../../../compare/description/experiment.ts'
import {
  clientNameAtIndex,
  findLinkConditions,
  replicaNameAtIndex,
} from '../../../compare/description/network.ts'
import healthy from '../../../compare/experiments/race/healthy.json' with { type: 'json' }
import type { TestbedOptions } from '../../../compare/simulate/testbed.ts'
import {
  RACE_MACHINE_AND_NETWORK_TIMINGS,
  RACE_PROTOCOL_NAMES,
  type RaceConditions,
  type RaceProtocolName,
  type ReplicaPosition,
  raceDurationMs,
  replicaCountInMajoritySite,
  replicaIndexAtPosition,
} from './conditions.ts'

/**
 * Returns the conditions of the race that a file in workbench/compare/experiments/race describes.
 *
 * @throws {RangeError} the experiment does not have exactly one request rate.
 */
export function experimentToRaceConditions(description: ExperimentDescription): RaceConditions {
  const { seed, contenders, points } = buildExperiment(description)
  const [point] = points
  if (point?.loop.type !== 'open' || points.length > 1)
    throw new RangeError('the experiment of a race must have exactly one request rate')
  const { replicas, faults, network, workload } = point
  const slow = faults.find((fault) => fault.type === 'slow')
  const kill = faults.find((fault) => fault.type === 'kill')
  const firstToLastLink = findLinkConditions(network, {
    from: replicaNameAtIndex(0),
    to: replicaNameAtIndex(replicas - 1),
  })
  return {
    seed,
    protocols: RACE_PROTOCOL_NAMES.filter((known) => contenders.some(({ name }) => name === known)),
    replicas,
    rate: point.loop.perSecond,
    readPercent: Math.round(100 * (workload.shares.read ?? 0)),
    valueBytes: workload.valueBytes,
    slowness: slow?.times ?? 1,
    // If no replica is slow, this is the one that the reader's slider slows down.
    slow: slow === undefined ? 'second' : positionAtIndex(slow.replica),
    distanceMs: firstToLastLink.delayMs - RACE_MACHINE_AND_NETWORK_TIMINGS.delayMs,
    crash: kill === undefined ? null : { position: positionAtIndex(kill.replica), atMs: kill.atMs },
  }
}

const positionAtIndex = (index: number): ReplicaPosition => (['first', 'second'] as const)[index] ?? 'last'

/** Returns the machines and the network on which one protocol runs under these conditions. */
export function raceConditionsToTestbedOptions(
  protocol: RaceProtocolName,
  conditions: RaceConditions,
): Omit<TestbedOptions, 'rng'> {
  const { contenders, points, costs } = buildExperiment({
    ...raceConditionsToDescription(conditions),
    protocols: [protocol],
  })
  const [contender] = contenders
  const [point] = points
  if (contender?.kind !== 'catenary' || point === undefined || costs === null)
    throw new RangeError(`${protocol} cannot be simulated`)
  return { contender, point, costs }
}

function raceConditionsToDescription(conditions: RaceConditions): ExperimentDescription {
  const { replicas, rate, readPercent, slowness, slow, distanceMs, crash } = conditions
  const nameAt = (position: ReplicaPosition) =>
    replicaNameAtIndex(replicaIndexAtPosition(position, conditions))
  const replicasAtSiteB = Array.from({ length: replicas }, (_, i) => replicaNameAtIndex(i)).slice(
    replicaCountInMajoritySite(conditions),
  )
  return {
    ...parseExperimentDescription(healthy),
    replicas,
    rate,
    reads: readPercent,
    values: conditions.valueBytes,
    seconds: raceDurationMs(conditions) / 1000,
    route: distanceMs > 0 || slowness > 1 ? 'nearest' : 'spread',
    slow: slowness > 1 ? [`${nameAt(slow)}=${slowness}x`] : [],
    // The slowdown starts at 0 ms, and the replica must be alive then. So a crash comes at 1 ms or later.
    kill: crash === null ? [] : [`${nameAt(crash.position)}@${Math.max(1, crash.atMs)}ms`],
    site: distanceMs > 0 ? [`b=${[...replicasAtSiteB, clientNameAtIndex(1)].join(',')}`] : [],
    link: distanceMs > 0 ? [`b=${distanceMs}ms`] : [],
  }
}
