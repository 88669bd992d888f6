/**
 * Plans which measurements a comparison makes, and in which order. The plan consists of rounds, and each
 * round measures the systems one after another. So if the machine is slow for an hour, all systems are
 * affected, and not just one.
 */
import { isIn, pointsAtHome, pointsElsewhere, sweeps } from './experiments.ts'
import type { LoadTask } from './load/task.ts'
import { EXPERIMENTS, type Experiment, type PlanOptions } from './results.ts'
import { byName, GROUPS, OURS } from './summary.ts'
import type { SystemShape } from './system.ts'
import type { PlannedPoint, Visit } from './visit.ts'

export interface Plan {
  readonly rounds: number
  readonly visits: readonly Visit[]
}

/** The systems that `--quick` compares, where they are installed. */
const QUICK_SYSTEMS = ['catenary-craq', 'catenary-raft', 'etcd', 'zookeeper', 'redis', 'redis-wait']
const REPLICAS = 3
/** Number of rounds for the main results, which are reported as a median of five. */
const ROUNDS_OF_MAIN = 5
/**
 * The systems that get the most rounds (`ROUNDS_OF_MAIN`) in `headline`, the basic experiment with reads,
 * writes and mixes.
 */
const MAIN_SYSTEMS = [OURS, 'etcd', 'zookeeper', 'jetstream', 'redis', 'redis-wait']
/**
 * The experiments besides `headline` that are repeated `ROUNDS_OF_MAIN` times. This applies only to Catenary
 * with CRAQ.
 */
const MAIN_SWEEPS: readonly Experiment[] = ['read-scaling', 'reads-under-writes']
/** Number of rounds of the basic experiment (`headline`) for the systems that are not in `MAIN_SYSTEMS`. */
const ROUNDS_OF_OTHERS = 3
const ROUNDS_OF_SWEEPS = 1
/** Number of rounds for the durability settings that are weaker than a system's normal one. */
const ROUNDS_OF_GROUPS = 2
/**
 * One system of each kind. These take part in all experiments. The others take part only in the basic
 * experiment (`headline`), unless the user names them explicitly.
 */
const REPRESENTATIVES = ['catenary-craq', 'catenary-raft', 'etcd', 'zookeeper', 'jetstream', 'redis-wait']

export function makePlan(systems: readonly SystemShape[], options: PlanOptions): Plan {
  const chosen = systems.filter((system) => isChosen(system, options))
  const wanted = new Set<Experiment>(
    options.only ?? (options.quick ? ['headline', 'read-ratio'] : EXPERIMENTS),
  )
  const roundsOf = (system: SystemShape, experiment: Experiment) =>
    options.rounds ?? (options.quick ? 1 : fullRounds(system, experiment))
  const pairs = chosen.flatMap((system) => [...wanted].map((experiment) => roundsOf(system, experiment)))
  const rounds = Math.max(0, ...pairs)
  const visits: Visit[] = []
  for (let round = 1; round <= rounds; round++)
    // Rotate the order of the systems in each round. A system may leave full caches and unwritten disk pages
    // behind, which affect the system that runs next. That should not be the same system in every round.
    for (const system of rotated(chosen, round - 1)) {
      const now = new Set([...wanted].filter((experiment) => round <= roundsOf(system, experiment)))
      visits.push(...visitsOf(system, now, options, round))
    }
  return { rounds, visits }
}

function fullRounds({ id }: SystemShape, experiment: Experiment): number {
  if (experiment === 'headline') return MAIN_SYSTEMS.includes(id) ? ROUNDS_OF_MAIN : ROUNDS_OF_OTHERS
  if (id === OURS && MAIN_SWEEPS.includes(experiment)) return ROUNDS_OF_MAIN
  return ROUNDS_OF_SWEEPS
}

function isChosen({ id, onlyIfNamed }: SystemShape, { systems, quick }: PlanOptions): boolean {
  if (systems !== null) return systems.includes(id)
  if (onlyIfNamed === true) return false
  return !quick || QUICK_SYSTEMS.includes(id)
}

const rotated = <Item>(items: readonly Item[], by: number): Item[] =>
  items.map((_, i) => items[(i + by) % items.length] as Item)

function visitsOf(
  system: SystemShape,
  wanted: ReadonlySet<Experiment>,
  options: PlanOptions,
  round: number,
): Visit[] {
  const groups = GROUPS.filter((durability) => system.supports({ durability, replicas: REPLICAS }))
  const home = groups[0]
  if (home === undefined) return []
  const plain = { round, system: system.id, replicas: REPLICAS, chains: 1, effort: system.effort }
  const isRepresentative = isIn(system, REPRESENTATIVES, options)
  const visits: Visit[] = []
  for (const durability of groups) {
    const isRepeated = round > ROUNDS_OF_GROUPS && options.rounds === null && system.id !== OURS
    if (durability !== home && (options.quick || isRepeated || !isRepresentative || !wanted.has('headline')))
      continue
    const points =
      durability === home
        ? pointsAtHome(isRepresentative ? wanted : wanted.has('headline') ? ['headline'] : [], options)
        : pointsElsewhere(durability, options)
    const able = merged(points).filter((point) => isAble(system, point))
    if (able.length > 0) visits.push({ ...plain, durability, points: able })
  }
  visits.push(...sweeps(system, wanted, options, { ...plain, durability: home }))
  return visits
}

/**
 * True if the system supports all operations of a planned measurement. Some third-party stores have no scans.
 */
function isAble({ lacks = [] }: SystemShape, { workload }: PlannedPoint): boolean {
  return lacks.every((type) => workload.shares[type] === undefined)
}

/** Merges identical measurements that several experiments ask for, so that each is made only once. */
function merged(points: readonly PlannedPoint[]): PlannedPoint[] {
  const alike = byName(points, ({ workload, loop, x, beside, quotaPercent }) =>
    JSON.stringify([workload, loop, x, beside, quotaPercent]),
  )
  return [...alike.values()].map((same) => ({
    ...(same[0] as PlannedPoint),
    experiments: same.flatMap(({ experiments }) => experiments),
    variants: same.some(({ variants }) => variants === 'all') ? 'all' : 'first',
    measureMs: Math.max(...same.map(({ measureMs }) => measureMs)),
  }))
}

export function taskOf(point: PlannedPoint, target: LoadTask['target'], seed: number): LoadTask {
  const { workload, loop, warmUpMs, measureMs, bucketMs, fault } = point
  return { target, workload, loop, warmUpMs, measureMs, seed, bucketMs, tolerateErrors: fault !== null }
}
