/**
 * Runs an experiment on real processes. The systems stay up side by side, and the load alternates between
 * them in short slices, so that the slices of one round meet nearly the same noise.
 */
import { openCpuQuota } from '../cpu-quota.ts'
import type { Contender } from '../description/contenders.ts'
import type { Experiment, MeasurementPoint } from '../description/experiment.ts'
import { ExperimentError } from '../description/experiment-error.ts'
import { startLoadGenerator } from '../load/load-generator.ts'
import type { ResultsRecorder } from '../results.ts'
import { catenarySystem } from '../systems/catenary.ts'
import { FOREIGN_SYSTEMS } from '../systems/foreign-systems.ts'
import type { SystemUnderTest } from '../systems/system.ts'
import { type ExistingClusterOptions, withExistingCluster } from './existing-cluster.ts'
import { planStages } from './plan.ts'
import { ProgressEstimator } from './progress.ts'
import { type MeasurementContext, runStage } from './run-stage.ts'

export interface MeasureOptions {
  /** The folder below which the systems keep their data while they run. */
  readonly directory: string
  readonly recorder: ResultsRecorder
  readonly signal: AbortSignal
  /**
   * A cluster that runs already, or null to start the systems. Its experiment comes from
   * `adaptDescriptionToCluster`.
   */
  readonly cluster: ExistingClusterOptions | null
}

/**
 * Measures every contender at every point. A contender that is not installed, cannot do a point, or fails is
 * reported as a problem, and the others go on. No process and no file is left behind.
 *
 * @throws {ExperimentError} before anything starts, if this machine or the given cluster cannot do what the
 * experiment asks for.
 * @throws the signal's reason, after everything has been stopped.
 */
export async function measureExperiment(experiment: Experiment, options: MeasureOptions): Promise<void> {
  const { cluster, ...rest } = options
  const run = { ...rest, experiment, startGenerator: startLoadGenerator }
  if (cluster !== null)
    return withExistingCluster(cluster, run, (system) => measureSystems({ ...run, systemOf: () => system }))
  if (experiment.points.some(({ cpuPercent }) => cpuPercent !== null)) checkCpuQuota()
  await measureSystems({ ...run, systemOf })
}

/** Runs an experiment with the given systems and load generators. */
export async function measureSystems(run: MeasurementContext): Promise<void> {
  const { experiment, recorder, signal } = run
  const able = new Map<Contender, readonly MeasurementPoint[]>()
  for (const contender of experiment.contenders) {
    const system = run.systemOf(contender)
    const missing = await system.missing()
    const reasons = experiment.points.map((point) => missing ?? refusalOf(system, point))
    for (const what of new Set(reasons))
      if (what !== null) recorder.problem({ contender: contender.name, what })
    able.set(
      contender,
      experiment.points.filter((_, i) => reasons[i] === null),
    )
  }
  const stages = planStages(experiment, (contender, point) => able.get(contender)?.includes(point) === true)
  const progress = new ProgressEstimator(experiment, stages, recorder)
  for (const stage of stages) {
    signal.throwIfAborted()
    await runStage(run, stage, progress)
    progress.endStage()
  }
  recorder.progress(1, 'done')
}

function refusalOf(system: SystemUnderTest, point: MeasurementPoint): string | null {
  const lacking = system.lacks?.find((type) => point.workload.shares[type] !== undefined)
  return lacking === undefined
    ? system.refusal(point)
    : `it has no ${lacking}, which ${point.workload.name} needs`
}

function systemOf(contender: Contender): SystemUnderTest {
  const system = contender.kind === 'catenary' ? catenarySystem(contender) : FOREIGN_SYSTEMS[contender.name]
  if (system === undefined) throw new ExperimentError(`protocols: ${contender.name} cannot be started`)
  return system
}

function checkCpuQuota(): void {
  try {
    openCpuQuota().close()
  } catch (error) {
    throw new ExperimentError(
      `cpu: a limit needs control groups of Linux that this user may write to; leave it out, or add --simulate (${(error as Error).message})`,
    )
  }
}
