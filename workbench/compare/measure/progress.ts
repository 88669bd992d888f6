/**
 * Estimates how much of a run's time has passed. Each step has an estimated duration. The estimates for the
 * steps to come are corrected by how long the steps of their kind have really taken.
 */
import type { Experiment } from '../description/experiment.ts'
import type { MeasurementPoint } from '../description/measurement-point.ts'
import { loadSpecForPoint } from '../load/load-spec-for-point.ts'
import type { ResultsRecorder } from '../results.ts'
import type { MeasurementStage } from './plan.ts'
import { levellingSlicesAt, needsSliceToAdapt } from './warm-up.ts'

export interface StepDurationEstimate {
  readonly kind: (typeof KINDS)[number]
  readonly estimatedMs: number
}
const KINDS = ['startup', 'warm-up', 'slice'] as const

const REPORT_EVERY_MS = 1000
/** The initial estimates count as much as finished steps of this total duration. */
const PRIOR_WEIGHT_MS = 1000
/** Rough estimates, which affect only the progress that is shown. */
const ESTIMATES = {
  /** The startup of a stage takes `stageMs`, plus `processMs` for each process. */
  stageMs: 1000,
  processMs: 450,
  /** The number of processes besides the replicas. */
  extraProcesses: 2,
  /** A warm-up takes this many times as long as its load runs. */
  warmUpFactor: 1.1,
  sliceOverheadMs: 60,
}

/** The startup of a stage includes the writing of its first records. */
export const estimateStageStartupDuration = ({ points }: MeasurementStage): StepDurationEstimate => ({
  kind: 'startup',
  estimatedMs:
    ESTIMATES.stageMs + ESTIMATES.processMs * (ESTIMATES.extraProcesses + (points[0]?.replicas ?? 0)),
})

export const estimateWarmUpDuration = (ms: number): StepDurationEstimate => ({
  kind: 'warm-up',
  estimatedMs: ESTIMATES.warmUpFactor * ms,
})

export function estimateTimeSliceDuration(point: MeasurementPoint): StepDurationEstimate {
  const { leadInMs, measureMs } = loadSpecForPoint(point, 0)
  // The wait for the last answers counts as a second lead-in. A slice may also go on until it has enough
  // requests, but the finished steps correct the estimate for that.
  return { kind: 'slice', estimatedMs: 2 * leadInMs + measureMs + ESTIMATES.sliceOverheadMs }
}

function stepsOf(experiment: Experiment, stage: MeasurementStage): StepDurationEstimate[] {
  const sideSteps = stage.sides.flatMap(({ points }) => [
    estimateWarmUpDuration(experiment.warmUpMs / stage.sides.length),
    ...points.map((point) => {
      const step = estimateTimeSliceDuration(point)
      const adaptingSlices = needsSliceToAdapt(point, experiment.warmUpMs) ? 1 : 0
      const unrecordedSlices = levellingSlicesAt(point, experiment.warmUpMs)?.slicesMin ?? adaptingSlices
      return { ...step, estimatedMs: step.estimatedMs * (unrecordedSlices + experiment.roundsAt(point)) }
    }),
  ])
  return [estimateStageStartupDuration(stage), ...sideSteps]
}

export class ProgressEstimator {
  readonly #recorder: ResultsRecorder
  readonly #beganMs = performance.now()
  /** The steps of each stage that has not ended. */
  readonly #stages: StepDurationEstimate[][]
  /** Sums over the finished steps of each kind. `inStageMs` is the current stage's part of `estimatedMs`. */
  readonly #totalsByKind = KINDS.map((kind) => ({
    kind,
    estimatedMs: PRIOR_WEIGHT_MS,
    tookMs: PRIOR_WEIGHT_MS,
    inStageMs: 0,
  }))

  constructor(experiment: Experiment, stages: readonly MeasurementStage[], recorder: ResultsRecorder) {
    this.#recorder = recorder
    this.#stages = stages.map((stage) => stepsOf(experiment, stage))
  }

  /** Runs one step, and reports the progress while it runs. */
  async during<Result>(
    step: StepDurationEstimate,
    activity: string,
    work: () => Promise<Result>,
  ): Promise<Result> {
    const beganMs = performance.now()
    const report = () => this.#report(activity, step, performance.now() - beganMs)
    const timer = setInterval(report, REPORT_EVERY_MS)
    report()
    try {
      return await work()
    } finally {
      clearInterval(timer)
      for (const totals of this.#totalsByKind.filter(({ kind }) => kind === step.kind)) {
        totals.estimatedMs += step.estimatedMs
        totals.inStageMs += step.estimatedMs
        totals.tookMs += performance.now() - beganMs
      }
    }
  }

  /** Forgets the steps of the stage, including those that were left out because a system failed. */
  endStage(): void {
    this.#stages.shift()
    for (const totals of this.#totalsByKind) totals.inStageMs = 0
  }

  #report(activity: string, current: StepDurationEstimate, currentMs: number): void {
    let leftMs = 0
    for (const { kind, estimatedMs, tookMs, inStageMs } of this.#totalsByKind) {
      const steps = this.#stages.flat().filter((step) => step.kind === kind)
      const factor = tookMs / estimatedMs
      // The difference can be negative, because a warm-up can take more slices than were estimated.
      leftMs += factor * Math.max(0, steps.reduce((sum, step) => sum + step.estimatedMs, 0) - inStageMs)
      if (kind === current.kind) leftMs -= Math.min(currentMs, factor * current.estimatedMs)
    }
    const passedMs = performance.now() - this.#beganMs
    this.#recorder.progress(passedMs / (passedMs + Math.max(1, leftMs)), activity)
  }
}
