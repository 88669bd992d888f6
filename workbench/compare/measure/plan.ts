/**
 * Decides in which order the systems run, and at which points each is measured before it is stopped.
 *
 * Only one system runs at a time. An idle system would go on using the cores and the disk: for heartbeats,
 * leases, delayed writes of its store, and garbage collection. It could not be suspended either, because its
 * sessions and leases would expire.
 */
import type { Contender } from '../description/contenders.ts'
import type { Experiment } from '../description/experiment.ts'
import type { MeasurementPoint } from '../description/measurement-point.ts'
import { hasNoDelaysOrLimits } from '../description/network.ts'

/** A side is one contender, or the control. It has its own load generator and its own line in the results. */
export interface PlannedSide {
  readonly contender: Contender
  readonly isControl: boolean
  readonly points: readonly MeasurementPoint[]
}

/** The run of one system, from its start until it is stopped. */
export interface MeasurementStage {
  /** The index of the start. An experiment repeats all its stages once per start, with new processes. */
  readonly start: number
  /** The position of the stage in the whole run. */
  readonly index: number
  /** The points in the order of their measurement. Only the last one can have faults. */
  readonly points: readonly MeasurementPoint[]
  /** The sides that use the system. They differ only in how they read. */
  readonly sides: readonly PlannedSide[]
}

/**
 * Returns the stages of an experiment in order. All stages of one start come before the next start, so that a
 * run that is interrupted has measured every point.
 *
 * @param canMeasure - whether a contender can be measured at a point.
 */
export function planMeasurementStages(
  experiment: Experiment,
  canMeasure: (contender: Contender, point: MeasurementPoint) => boolean,
): MeasurementStage[] {
  const groups = groupPoints(experiment)
  const stages = Array.from({ length: experiment.starts }, (_, start) =>
    groups.flatMap((group) => {
      const faultFree = group.filter(({ faults }) => faults.length === 0)
      const [firstFaulty, ...otherFaulty] = group.filter(({ faults }) => faults.length > 0)
      // A system changes while it runs, so every second start takes the points backwards.
      const ordered = start % 2 === 0 ? faultFree : faultFree.reverse()
      // A fault damages the system, so each point with faults ends its stage.
      const firstStage = firstFaulty === undefined ? ordered : [...ordered, firstFaulty]
      const laterStages = otherFaulty.map((point) => [point])
      return [firstStage, ...laterStages].flatMap((points) => {
        const systems = assignSidesToSystems(experiment.contenders, points, canMeasure)
        return orderForStart(systems, start).map((sides) => ({ start, points, sides }))
      })
    }),
  )
  return stages.flat().map((stage, index) => ({ ...stage, index }))
}

/**
 * Groups the points that need the same system. The relay that shapes links costs time, so cases with and
 * without it never share a system. A point with a delay of 0 is grouped with the other delays of its case.
 */
function groupPoints({ cases }: Experiment): MeasurementPoint[][] {
  return groupedBy(
    cases.flatMap(({ points, settings }) => {
      const isRelayed =
        settings.delay !== undefined || points.some(({ network }) => !hasNoDelaysOrLimits(network))
      return points.map((point) => ({ point, isRelayed }))
    }),
    ({ point, isRelayed }) => `${point.replicas} ${point.chains} ${point.durability} ${isRelayed}`,
  ).map((group) => group.map(({ point }) => point))
}

/**
 * Returns the sides of each system, including the control. Contenders that differ only in how they read share
 * a system, unless a fault damages it.
 */
function assignSidesToSystems(
  contenders: readonly Contender[],
  points: readonly MeasurementPoint[],
  canMeasure: (contender: Contender, point: MeasurementPoint) => boolean,
): PlannedSide[][] {
  const sides = contenders.map((contender) => ({
    contender,
    isControl: false,
    points: points.filter((point) => canMeasure(contender, point)),
  }))
  // The control is a second copy of the first contender.
  const controls = sides.slice(0, 1).map((side) => ({ ...side, isControl: true }))
  const mayShare = points.every(({ faults }) => faults.length === 0)
  return groupedBy(
    [...sides, ...controls].filter((side) => side.points.length > 0),
    ({ contender, isControl }) =>
      mayShare && !isControl && contender.kind === 'catenary'
        ? `${contender.replication} ${contender.deployed}`
        : `${contender.name} ${isControl}`,
  )
}

/**
 * Returns the order of the systems in a start. The machine's speed drifts, so each rival runs directly before
 * or after a system of the first contender. With the first contender F, its control C, and six rivals:
 *
 *     1 F C 2   3 C 4   5 C 6
 *
 * Every second start goes backwards, so that a steady drift favours nobody. Then the rivals rotate.
 */
function orderForStart(systems: readonly PlannedSide[][], start: number): PlannedSide[][] {
  const control = systems.find(([side]) => side?.isControl)
  const [first, ...others] = systems.filter((system) => system !== control)
  if (first === undefined || control === undefined) return orderForRound(systems, start)
  const [firstRival, ...rivals] = rotated(others, Math.floor(start / 2))
  const order = [
    ...(firstRival === undefined ? [] : [firstRival]),
    first,
    control,
    ...rivals.flatMap((rival, i) => (i % 2 === 0 ? [rival] : [rival, control])),
  ]
  return start % 2 === 0 ? order : order.reverse()
}

function groupedBy<Item>(items: readonly Item[], keyOf: (item: Item) => string): Item[][] {
  const groups = new Map<string, Item[]>()
  for (const item of items) groups.set(keyOf(item), [...(groups.get(keyOf(item)) ?? []), item])
  return [...groups.values()]
}

/**
 * Returns the order of the sides in a round. It rotates, and every second round goes backwards, so that no
 * side is always the first, and none always follows the same one.
 */
export function orderForRound<Item>(items: readonly Item[], round: number): Item[] {
  const order = rotated(items, round)
  return round % 2 === 0 ? order : [...order.slice(0, 1), ...order.slice(1).reverse()]
}

function rotated<Item>(items: readonly Item[], steps: number): Item[] {
  const first = steps % Math.max(1, items.length)
  return [...items.slice(first), ...items.slice(0, first)]
}
