import type { FaultPlan } from '../faults/plan.ts'
import type { SimulationFailure, SimulationResult } from '../result.ts'
import type { SimulationOptions } from '../simulate.ts'

/** The task that a worker receives. */
export interface SoakWorkerTask {
  readonly seed: number
  readonly options: Omit<SimulationOptions, 'seed' | 'trace'>
}

/** The answer of a worker: a `SimulationResult`, which explains the fields, without its histories. */
export interface SoakRunReport {
  readonly seed: number
  readonly failure: Omit<SimulationFailure, 'verdict'> | null
  readonly suspension: SimulationResult['suspension']
  readonly traceHash: string
  readonly virtualSeconds: number
  readonly events: number
  readonly operations: SimulationResult['operations']
  readonly znodeOperations: SimulationResult['znodeOperations']
  readonly redis: SimulationResult['redis']
  readonly faultsDone: number
  readonly undecided: number
  /** The fault plan if the run failed, or null if it passed. */
  readonly plan: FaultPlan | null
  /** The real time that the run took. */
  readonly wallMs: number
}

function withoutVerdict({
  verdict: _,
  ...reportedFailure
}: SimulationFailure): NonNullable<SoakRunReport['failure']> {
  return reportedFailure
}

export function toSoakRunReport(result: SimulationResult, wallMs: number): SoakRunReport {
  const { failure, plan, history: _history, znodeHistory: _znodeHistory, ...rest } = result
  const reportedFailure = failure === null ? null : withoutVerdict(failure)
  return { ...rest, failure: reportedFailure, plan: failure === null ? null : plan, wallMs }
}
