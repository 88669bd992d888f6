/**
 * Lists what each experiment measures: the workloads, the number of operations in flight, and the durations.
 */
import type { Loop, WorkloadSpec } from './load/task.ts'
import type { Experiment, PlanOptions } from './results.ts'
import type { SystemShape } from './system.ts'
import type { Condition, PlannedPoint, Visit } from './visit.ts'
import { DEEP, mix, RECORDS, WRITES_MEANWHILE, YCSB_LETTERS, ycsb } from './workloads.ts'

/** The settings of one measurement (a point) that differ from the defaults in `pointsOf`. */
type Shape = Pick<PlannedPoint, 'workload'> &
  Partial<Pick<PlannedPoint, 'loop' | 'x' | 'variants' | 'beside' | 'quotaPercent'>> & {
    readonly outstanding?: number
    readonly spanMs?: number
  }

type Experiments = Partial<Record<Experiment, (options: PlanOptions) => readonly Shape[]>>

const closed = (outstanding: number): Loop => ({ type: 'closed', outstanding })
const named = (workload: WorkloadSpec, name: string): WorkloadSpec => ({ ...workload, name })

const VALUE_SIZES = [16, 100, 1000, 10_000, 100_000, 1_000_000]
/**
 * Returns how many records to store if each value has this size. The records add up to at most about 32 MB,
 * so that large values fill neither the disk nor the memory of a small machine.
 */
const recordsOfSize = (bytes: number) => Math.max(20, Math.min(RECORDS, Math.floor(32_000_000 / bytes)))

/** The experiments that run on three replicas with the system's normal durability setting. */
const AT_HOME: Experiments = {
  headline: ({ valueBytes, outstanding }) => [
    ...[100, 0].flatMap((readPercent) =>
      [outstanding, 1, DEEP].map((many): Shape => {
        return { workload: mix(readPercent, { valueBytes }), outstanding: many, variants: 'all' }
      }),
    ),
    { workload: mix(95, { valueBytes }), variants: 'all' },
    { workload: mix(50, { valueBytes }), variants: 'all' },
  ],
  'read-ratio': ({ quick, valueBytes }) =>
    (quick ? [100, 95, 50, 0] : [100, 99, 95, 90, 50, 0]).map((readPercent) => {
      return { workload: mix(readPercent, { valueBytes }), variants: 'all' }
    }),
  /** YCSB defines its own record size, so `valueBytes` does not apply here. */
  ycsb: () => YCSB_LETTERS.map((letter) => ({ workload: ycsb(letter, { recordCount: RECORDS }) })),
  'hot-key': ({ valueBytes }) =>
    [95, 50].map((readPercent) => {
      const workload = mix(readPercent, { valueBytes, keys: { type: 'hot', keys: 1 } })
      return { workload: named(workload, `${readPercent} % reads of one key`) }
    }),
  /**
   * Reads a hundred keys while a second load keeps overwriting them, so nearly every read finds a dirty
   * version. For comparison, the same reads are first measured without the writes.
   */
  'reads-under-writes': ({ valueBytes, outstanding }) => {
    const shape = { valueBytes, keys: { type: 'hot', keys: 100 } } as const
    const beside = { workload: named(mix(0, shape), 'writes meanwhile'), loop: closed(outstanding) }
    return [
      { workload: named(mix(100, shape), 'reads of the same keys') },
      { workload: named(mix(100, shape), 'reads of keys under write'), beside },
    ]
  },
  'open-loop': ({ valueBytes }) =>
    [1000, 5000, 20_000].map((perSecond) => {
      return { workload: mix(95, { valueBytes }), loop: { type: 'open', perSecond, outstandingMax: 10_000 } }
    }),
  'value-size': ({ outstanding }) =>
    VALUE_SIZES.flatMap((size) =>
      [100, 0].map((readPercent) => ({
        workload: mix(readPercent, { valueBytes: size, recordCount: recordsOfSize(size) }),
        outstanding: size > 10_000 ? Math.min(8, outstanding) : outstanding,
      })),
    ),
}

export function pointsAtHome(experiments: Iterable<Experiment>, options: PlanOptions): PlannedPoint[] {
  const wanted = new Set(experiments)
  return (Object.keys(AT_HOME) as Experiment[])
    .filter((experiment) => wanted.has(experiment))
    .flatMap((experiment) => pointsOf(experiment, AT_HOME[experiment]?.(options) ?? [], options))
}

/**
 * Plans the measurements for a durability setting that is weaker than the system's normal one. Durability
 * affects only writes, so read-only loads are left out. Mixes of reads and writes are measured only with
 * `relaxed` (periodic disk syncs), because that is the strongest setting of some third-party stores.
 */
export function pointsElsewhere(durability: Visit['durability'], options: PlanOptions): PlannedPoint[] {
  const { valueBytes, outstanding } = options
  const writes = [outstanding, 1].map((many) => ({ workload: mix(0, { valueBytes }), outstanding: many }))
  const mixes = [95, 50].map((readPercent) => ({ workload: mix(readPercent, { valueBytes }) }))
  return pointsOf('headline', durability === 'relaxed' ? [...writes, ...mixes] : writes, options)
}

function pointsOf(experiment: Experiment, shapes: readonly Shape[], options: PlanOptions): PlannedPoint[] {
  const { quick, seconds } = options
  return shapes.map(({ outstanding = options.outstanding, spanMs, ...shape }) => {
    const isLong = experiment === 'headline' && !quick && outstanding !== 1
    return {
      experiments: [experiment],
      x: null,
      variants: 'first',
      loop: closed(outstanding),
      bucketMs: null,
      fault: null,
      quotaPercent: null,
      beside: null,
      warmingMsMax: seconds === null ? (quick ? 3000 : 20_000) : seconds * 1000,
      warmUpMs: 250,
      measureMs: seconds === null ? (spanMs ?? (isLong ? 1300 : 1000)) : seconds * 1000,
      ...shape,
    }
  })
}

/**
 * True if this system takes part in an experiment. `ids` lists the systems that the experiment is meant for.
 * A system that the user named explicitly takes part too.
 */
export const isIn = ({ id }: SystemShape, ids: readonly string[], { systems }: PlanOptions): boolean =>
  ids.includes(id) || (systems?.includes(id) ?? false)

/** Plans the experiments that need a differently configured or freshly started system for each point. */
export function sweeps(
  system: SystemShape,
  wanted: ReadonlySet<Experiment>,
  options: PlanOptions,
  plain: Condition,
): Visit[] {
  const { valueBytes } = options
  const { durability } = plain
  const isOurs = system.kind === 'catenary'
  const visits: Visit[] = []
  // The systems for which it is useful to vary the number of replicas.
  if (isIn(system, ['catenary-craq', 'catenary-chain', 'catenary-raft', 'etcd', 'zookeeper'], options))
    for (const replicas of [1, 3, 5, 7].filter((count) => system.supports({ durability, replicas: count }))) {
      const points = [
        ...(wanted.has('chain-length') && isOurs && isIn(system, ['catenary-craq', 'catenary-raft'], options)
          ? chainLengthPoints(replicas, options)
          : []),
        ...(wanted.has('read-scaling') ? scalingPoints(system, replicas, options) : []),
      ]
      if (points.length > 0) visits.push({ ...plain, replicas, points })
    }
  if (wanted.has('chains') && isOurs && isIn(system, ['catenary-craq'], options))
    for (const chains of [1, 4, 32]) {
      const shapes = [100, 0, 50].map((percent) => ({ workload: mix(percent, { valueBytes }), x: chains }))
      visits.push({ ...plain, chains, points: pointsOf('chains', shapes, options) })
    }
  if (wanted.has('key-count') && isIn(system, ['catenary-craq', 'etcd'], options))
    visits.push({ ...plain, points: keyCountPoints(system, options) })
  if (wanted.has('first-minute') && isIn(system, ['catenary-craq', 'etcd', 'zookeeper'], options)) {
    const points = pointsOf('first-minute', [{ workload: mix(95, { valueBytes }) }], options)
    const cold = { warmingMsMax: 0, warmUpMs: 0, measureMs: 60_000, bucketMs: 1000 }
    visits.push({ ...plain, points: points.map((point) => ({ ...point, ...cold })) })
  }
  if (wanted.has('failure')) visits.push(...failureVisits(system, options, plain))
  return visits
}

function chainLengthPoints(replicas: number, options: PlanOptions): PlannedPoint[] {
  const { valueBytes, outstanding } = options
  const one = (readPercent: number, many: number): Shape => {
    return { workload: mix(readPercent, { valueBytes }), outstanding: many, x: replicas }
  }
  return pointsOf('chain-length', [one(100, outstanding), one(0, outstanding), one(0, 1)], options)
}

/**
 * Plans the measurements of how read throughput grows with the number of replicas. Each replica has its own
 * client, as in the CRAQ paper.
 *
 * Each replica is limited to 5% of a core. Seven replicas and their clients then need less than one core
 * together, so the throughput is limited by these quotas and not by the machine.
 */
function scalingPoints(system: SystemShape, replicas: number, options: PlanOptions): PlannedPoint[] {
  const { valueBytes, outstanding } = options
  const shapes = (isIn(system, ['catenary-craq'], options) ? [100, 95] : [100]).map(
    (readPercent): Shape => ({
      workload: mix(readPercent, { valueBytes }),
      outstanding: outstanding * replicas,
      x: replicas,
      variants: 'attached',
      spanMs: 3000,
      quotaPercent: 5,
    }),
  )
  return pointsOf('read-scaling', shapes, options)
}

/**
 * Plans the measurements with different numbers of keys. Only Catenary gets a million keys or more, because
 * filling a store takes long: Catenary needs minutes for ten million keys, and etcd for one million.
 */
function keyCountPoints({ id }: SystemShape, options: PlanOptions): PlannedPoint[] {
  const { valueBytes, long } = options
  const counts = [1000, 10_000, 100_000]
  if (id.startsWith('catenary')) counts.push(1_000_000, ...(long ? [10_000_000] : []))
  const shapes = counts.flatMap((recordCount) =>
    [100, 0].map((readPercent) => {
      return { workload: mix(readPercent, { valueBytes, recordCount }), x: recordCount }
    }),
  )
  return pointsOf('key-count', shapes, options)
}

/**
 * For each system, the roles of the processes that the failure experiment kills. A system is looked up by its
 * id. If the id is not listed, the entry `catenary` applies to our systems, and `peer` to third-party stores.
 */
const PARTS_OF: Readonly<Record<string, readonly string[]>> = {
  'catenary-craq': ['head', 'middle', 'tail'],
  'catenary-raft': ['leader', 'follower'],
  catenary: [],
  peer: ['leader', 'follower'],
}

const FAULT_TIMES = { warmUpMs: 500, killAtMs: 4000, restartAtMs: 10_000, measureMs: 16_000 }
/**
 * Systems that need longer times in the failure experiment. ZooKeeper needs a longer warm-up, because a JVM
 * that has just started writes so slowly that it would look like a failure. JetStream needs a longer run,
 * because it takes up to ten seconds to elect a leader.
 */
const FAULT_TIMES_OF: Readonly<Record<string, Partial<typeof FAULT_TIMES>>> = {
  zookeeper: { warmUpMs: 12_000 },
  jetstream: { restartAtMs: 16_000, measureMs: 22_000 },
}

/**
 * Plans the failure experiment, which kills one process under load. The system is started anew for each kill,
 * so that one kill does not affect the next. ZooKeeper is the exception, because it is slow to start.
 */
function failureVisits(system: SystemShape, options: PlanOptions, plain: Condition): Visit[] {
  const { id, kind } = system
  // Redis alone never promotes a replica, so there is no failover to measure.
  if (id.startsWith('redis')) return []
  const { killAtMs, restartAtMs, ...times } = { ...FAULT_TIMES, ...FAULT_TIMES_OF[id] }
  const workload = (readPercent: number, name: string) =>
    named(mix(readPercent, { valueBytes: options.valueBytes }), name)
  const points = (PARTS_OF[id] ?? PARTS_OF[kind] ?? []).flatMap((part) => {
    // The writes run as a separate load, beside the reads. If one load sent both, blocked writes would soon
    // reach its limit of operations in flight, and it would send no more reads.
    const beside = { workload: workload(0, `kill the ${part}${WRITES_MEANWHILE}`), loop: closed(8) }
    const shape = { workload: workload(100, `kill the ${part}`), outstanding: 8, beside }
    const fault = { part, killAtMs, restartAtMs }
    return pointsOf('failure', [shape], options).map((point) => {
      return { ...point, ...times, warmingMsMax: 0, bucketMs: 100, fault }
    })
  })
  return id === 'zookeeper' ? [{ ...plain, points }] : points.map((point) => ({ ...plain, points: [point] }))
}
