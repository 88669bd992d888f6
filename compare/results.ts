/**
 * `results.json`: everything that a comparison measured, and under which conditions. The report is made from
 * it and from nothing else.
 */
import type { LoadResult, Loop, WorkloadSpec } from './load/task.ts'
import type { WarmUp } from './warm-up.ts'

export const RESULTS_VERSION = 1

export interface Results {
  readonly version: typeof RESULTS_VERSION
  /** When the comparison began, in ISO 8601 format. */
  readonly began: string
  readonly ended: string | null
  /** The command line that repeats the comparison. */
  readonly command: string
  readonly commit: string
  readonly machine: Machine
  readonly rounds: number
  /** The options of the run, needed to resume it after an interruption. Absent in older files. */
  readonly asked?: { readonly plan: PlanOptions; readonly paper: boolean }
  /**
   * The keys (see `visitKey`) of the finished parts of the plan. Each part starts one system, measures it and
   * stops it. A resumed run skips these parts.
   */
  readonly finished?: readonly string[]
  readonly systems: readonly SystemRecord[]
  readonly points: readonly Point[]
  readonly figures: readonly Figure[]
  /** The systems that could not be measured, and why. */
  readonly problems: readonly { readonly system: string; readonly what: string }[]
}

export interface PlanOptions {
  readonly quick: boolean
  readonly only: readonly Experiment[] | null
  /** Ids of the systems to measure. Null means all systems or, with `--quick`, the short list. */
  readonly systems: readonly string[] | null
  /**
   * How often each measurement is repeated. Null selects the default: 1 with `--quick`, and otherwise 1 to 5,
   * depending on the system and the experiment (see plan.ts).
   */
  readonly rounds: number | null
  /** The length of one measurement, without its warm-up. Null selects each experiment's default. */
  readonly seconds: number | null
  readonly valueBytes: number
  readonly outstanding: number
  /** Also measure with ten million keys. */
  readonly long: boolean
}

export interface Machine {
  readonly cpu: string
  readonly cores: number
  readonly memoryGiB: number
  readonly kernel: string
  readonly node: string
  readonly fileSystem: string
  /** Median of one fdatasync of 4 KiB on the file system of the data, in microseconds. */
  readonly fdatasyncUs: number
}

/** Describes a measured store for the report: its name, version and configuration. */
export interface SystemRecord {
  /** Stable name: `catenary-craq`, `etcd`, `redis-wait`. */
  readonly id: string
  /** The name for readers: `Catenary, CRAQ`. */
  readonly title: string
  readonly kind: 'catenary' | 'peer'
  readonly version: string
  readonly replicas: number
  readonly durability: string
  /** The durability group. Only systems of the same group are compared (see `SystemOptions.durability`). */
  readonly group?: 'durable' | 'relaxed' | 'memory'
  /** Flags and configuration that matter, one per line. */
  readonly flags: readonly string[]
  /** Describes the client that the load generator uses for this system, and why it is not the bottleneck. */
  readonly client: string
}

/** The consistency guarantee of a read. A system may be measured at several levels. */
export type ReadLevel = 'linearizable' | 'stale' | 'none'

/**
 * A point is one measurement setup: a system, a read mode and a load. It holds the results of all rounds in
 * which that setup was measured.
 */
export interface Point {
  readonly system: string
  readonly experiment: Experiment
  /**
   * A short name for the way in which the system serves reads: `any replica`, `leader, ReadIndex`,
   * `serializable`.
   */
  readonly variant: string
  readonly level: ReadLevel
  readonly workload: WorkloadSpec
  readonly loop: Loop
  /**
   * The value that the experiment varies: the number of replicas, chains or keys. Null if the experiment
   * varies only `workload` or `loop`.
   */
  readonly x: number | null
  /** One result for each round that completed. */
  readonly runs: readonly Run[]
}

export const EXPERIMENTS = [
  /**
   * The basic experiment, which the README quotes. It measures reads and writes with 1, 64 and 256 operations
   * in flight, and mixes of both.
   */
  'headline',
  'read-ratio',
  'ycsb',
  'value-size',
  'hot-key',
  'reads-under-writes',
  'open-loop',
  'chain-length',
  'read-scaling',
  'chains',
  'key-count',
  'first-minute',
  'failure',
] as const

export type Experiment = (typeof EXPERIMENTS)[number]

export interface Run {
  readonly load: LoadResult
  /**
   * The warm-up before this run. Absent if an earlier measurement has already warmed up these operations, or
   * if the experiment uses no warm-up.
   */
  readonly warmUp?: WarmUp
  /**
   * The CPU seconds that each server process used during the measurement, by process name. The load
   * generator's CPU time is in `load`.
   */
  readonly serverCpuSeconds: Readonly<Record<string, number>>
  /**
   * Memory of all server processes together at the end of the measurement, in bytes. Absent in older files.
   */
  readonly serverMemoryBytes?: number | null
  /**
   * The messages and bytes sent between servers during the measurement, and the number of disk syncs. Null if
   * the system does not count them.
   */
  readonly traffic: {
    readonly messages: number
    readonly bytes: number
    readonly syncs: number
  } | null
  /** The faults that were injected during the run, with times relative to the start of the measurement. */
  readonly events: readonly { readonly atMs: number; readonly what: string }[]
}

/** Our reproduction of a figure from a paper. */
export interface Figure {
  /** An id such as `craq-4` or `cr-6`. */
  readonly id: string
  readonly title: string
  readonly source: string
  readonly xLabel: string
  readonly yLabel: string
  /**
   * `measured`: the numbers come from real processes on this machine. `simulated`: they come from the real
   * protocol code in a simulation, with the CPU and network costs that the figure states.
   */
  readonly how: 'measured' | 'simulated'
  readonly conditions: string
  readonly series: readonly {
    readonly name: string
    readonly ours: readonly (readonly [number, number])[]
    /** The paper's numbers, where it gives them; null elsewhere. */
    readonly paper: readonly (readonly [number, number])[] | null
  }[]
  /** How our results differ from the paper's, and why. */
  readonly remarks: readonly string[]
}
