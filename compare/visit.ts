/**
 * A visit is one step of the plan. It starts one system in one configuration, makes a list of measurements
 * (called points), and stops the system.
 */
import type { Loop, WorkloadSpec } from './load/task.ts'
import type { Experiment } from './results.ts'
import type { System, SystemOptions } from './system.ts'

export interface PlannedPoint {
  /** The experiments that need this measurement. If several need the same one, it is made only once. */
  readonly experiments: readonly Experiment[]
  readonly workload: WorkloadSpec
  readonly loop: Loop
  readonly x: number | null
  /**
   * Which of the system's read modes (such as "any replica") to measure. `first`: only its first mode, for
   * experiments that are not about read modes. `attached`: the first mode in which each replica has its own
   * client, if there is one.
   */
  readonly variants: 'all' | 'first' | 'attached'
  /**
   * The time limit for warming the system up. A warm-up is needed before a kind of operation that the system
   * has not run yet (see warm-up.ts).
   */
  readonly warmingMsMax: number
  /** The load runs for this long before the measurement begins, even if the system is already warm. */
  readonly warmUpMs: number
  readonly measureMs: number
  readonly bucketMs: number | null
  /** A fault to inject under load: SIGKILL to the process with the role `part`, and later its restart. */
  readonly fault: { readonly part: string; readonly killAtMs: number; readonly restartAtMs: number } | null
  /** The percentage of one core that each replica has; null: no limit. */
  readonly quotaPercent: number | null
  /**
   * A second load that runs at the same time in its own process. It is recorded as a separate measurement.
   */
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
