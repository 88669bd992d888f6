/** A visit starts one system in one condition, measures all its points, and stops it. */
import type { Loop, WorkloadSpec } from './load/task.ts'
import type { Experiment } from './results.ts'
import type { System, SystemOptions } from './system.ts'

export interface PlannedPoint {
  /** One measurement may belong to several. */
  readonly experiments: readonly Experiment[]
  readonly workload: WorkloadSpec
  readonly loop: Loop
  readonly x: number | null
  /**
   * `first`: only the system's first way to read, where ways to read are not what the experiment is about.
   * `attached`: its first way in which each replica has a client of its own, if it has one.
   */
  readonly variants: 'all' | 'first' | 'attached'
  /** The longest time for which new kinds of operations are warmed (see warm-up.ts). */
  readonly warmingMsMax: number
  /** The load runs so long before the measured span, also on a warm system. */
  readonly warmUpMs: number
  readonly measureMs: number
  readonly bucketMs: number | null
  /** A failure that is caused under load: SIGKILL to the process that plays a part, then its restart. */
  readonly fault: { readonly part: string; readonly killAtMs: number; readonly restartAtMs: number } | null
  /** The percentage of one core that each replica has; null: no limit. */
  readonly quotaPercent: number | null
  /** Runs beside it, from a load process of its own, and is recorded as a point too. */
  readonly beside: { readonly workload: WorkloadSpec; readonly loop: Loop } | null
}

export interface Visit {
  readonly round: number
  readonly system: string
  readonly durability: SystemOptions['durability']
  readonly replicas: number
  readonly chains: number
  readonly effort: System['effort']
  readonly points: readonly PlannedPoint[]
}

/** How a system is started. */
export type Condition = Omit<Visit, 'points'>
