import type { HistoryEvent } from './checker/operations.ts'
import type { LinearizabilityVerdict } from './checker/verdict.ts'
import type { FaultPlan } from './faults/plan.ts'
import type { ConfigReadOutcomeCounts } from './znode-client/ready-znode.ts'

/**
 * The reason why a run failed. The kinds:
 * - `invariant`: an observer or an assertion in the code found a broken invariant.
 * - `rule`: an observer found that another rule in docs/internals/ was broken.
 * - `history`: no order of the clients' operations explains their results.
 * - `stuck`: a chain made no progress although it could, or the cluster did not recover after the faults.
 * - `bug`: an unexpected error was thrown.
 */
export interface SimulationFailure {
  readonly kind: 'invariant' | 'rule' | 'history' | 'stuck' | 'bug'
  /** The failure in one line. */
  readonly what: string
  /** Further details that help to understand the failure. */
  readonly details: string
  /**
   * The virtual time of the step that failed, as in the trace. Null if the failure was found only after the
   * run, by checking the whole history.
   */
  readonly atSeconds: number | null
  /** The linearizability checker's verdict, if the kind of the failure is `history`. */
  readonly verdict: LinearizabilityVerdict | null
}

export interface OperationCounts {
  /** Operations with a known result. */
  readonly ok: number
  /** Operations that were definitely refused. */
  readonly failed: number
  /** Operations with an unknown outcome. */
  readonly unknown: number
}

export interface RedisWorkloadResult {
  /** Commands and transactions on keys whose history was checked. */
  readonly operations: OperationCounts
  /** Number of groups of keys whose history the checker gave up on. */
  readonly undecided: number
  /** Names of the commands that were sent. */
  readonly commands: readonly string[]
}

export interface SimulationResult {
  readonly seed: number
  readonly failure: SimulationFailure | null
  /** The reason why the guarantees were suspended and the run ended early, or null. See `FaultAtlas`. */
  readonly suspension: string | null
  /** A hash of the run's trace, which tells whether two runs are the same. */
  readonly traceHash: string
  readonly virtualSeconds: number
  /** Number of events that the scheduler has run. */
  readonly events: number
  /** Operations of the native clients on the store's keys. */
  readonly operations: OperationCounts
  /** Operations on the coordinators' tree. */
  readonly znodeOperations: OperationCounts
  /** The results of the Redis clients, or null if the run had none. */
  readonly redis: RedisWorkloadResult | null
  /** Outcomes of the reads in ZooKeeper's "ready znode" recipe (see znode-client/ready-znode.ts). */
  readonly readings: ConfigReadOutcomeCounts
  readonly plan: FaultPlan
  /** Number of the plan's faults that were injected before the run ended. */
  readonly faultsDone: number
  /** Virtual time at which the plan began. The times of its faults count from here. */
  readonly faultsFromSeconds: number
  /** Number of keys, or groups of keys, whose history the checker gave up on. */
  readonly undecided: number
  /** The calls and answers that `operations` counts. `znodeHistory` holds those of `znodeOperations`. */
  readonly history: readonly HistoryEvent[]
  readonly znodeHistory: readonly HistoryEvent[]
}
