/** Runs an experiment on real processes, one system after the other. */
import { asError } from '../../../runtime/as-error.ts'
import { openCpuQuotaGroups } from '../cpu-quota.ts'
import type { Contender } from '../description/contenders.ts'
import type { Experiment } from '../description/experiment.ts'
import { ExperimentError } from '../description/experiment-error.ts'
import type { MeasurementPoint } from '../description/measurement-point.ts'
import type { RemoteHosts } from '../hosts/hosts.ts'
import { startLoadGenerator } from '../load/load-generator.ts'
import type { ResultsRecorder } from '../results.ts'
import { createCatenarySystemUnderTest } from '../systems/catenary.ts'
import type { SystemUnderTest } from '../systems/system.ts'
import { THIRD_PARTY_SYSTEMS_UNDER_TEST } from '../systems/third-party-systems.ts'
import { type ExistingClusterOptions, withExistingCluster } from './existing-cluster.ts'
import { planMeasurementStages } from './plan.ts'
import { ProgressEstimator } from './progress.ts'
import { type MeasurementContext, runMeasurementStage } from './run-stage.ts'

export interface MeasureExperimentOptions {
  /** The folder below which the systems keep their data while they run. */
  readonly directory: string
  readonly recorder: ResultsRecorder
  readonly signal: AbortSignal
  /**
   * A cluster that is already running, or null to start the systems. With a cluster, the experiment must come
   * from `adaptExperimentToExistingCluster`.
   */
  readonly cluster: ExistingClusterOptions | null
  /** The machines of the replicas, which `checkExperimentFitsHosts` has accepted. Default: this machine. */
  readonly hosts?: RemoteHosts | null
}

/**
 * Measures every contender at every point. A contender that is not installed, cannot do a point, or fails is
 * reported as a problem, and the others go on. No process and no file is left behind.
 *
 * @throws {ExperimentError} before anything starts, if this machine or the given cluster cannot do what the
 * experiment asks for.
 * @throws the signal's reason, after everything has been stopped.
 */
export async function measureExperiment(
  experiment: Experiment,
  options: MeasureExperimentOptions,
): Promise<void> {
  const { cluster, hosts = null, ...rest } = options
  const context = { ...rest, experiment, startGenerator: startLoadGenerator }
  if (cluster !== null)
    return withExistingCluster(cluster, context, (system) =>
      measureExperimentOnSystems({ ...context, systemOf: () => system }),
    )
  if (experiment.points.some(({ cpuPercent }) => cpuPercent !== null)) checkCpuQuota()
  await measureExperimentOnSystems({ ...context, systemOf: (contender) => systemOf(contender, hosts) })
}

/** Runs an experiment with the given systems and load generators. */
export async function measureExperimentOnSystems(context: MeasurementContext): Promise<void> {
  const { experiment, recorder, signal } = context
  const supportedPoints = new Map<Contender, readonly MeasurementPoint[]>()
  for (const contender of experiment.contenders) {
    const system = context.systemOf(contender)
    const missing = await system.findInstallProblem()
    const reasons = experiment.points.map((point) => missing ?? refusalOf(system, point))
    for (const what of new Set(reasons))
      if (what !== null) recorder.problem({ contender: contender.name, what })
    supportedPoints.set(
      contender,
      experiment.points.filter((_, i) => reasons[i] === null),
    )
  }
  const stages = planMeasurementStages(
    experiment,
    (contender, point) => supportedPoints.get(contender)?.includes(point) === true,
  )
  const progress = new ProgressEstimator(experiment, stages, recorder)
  for (const stage of stages) {
    signal.throwIfAborted()
    await runMeasurementStage(context, stage, progress)
    progress.endStage()
  }
  recorder.progress(1, 'done')
}

function refusalOf(system: SystemUnderTest, point: MeasurementPoint): string | null {
  const lackedOperation = system.lacks?.find((type) => point.workload.shares[type] !== undefined)
  return lackedOperation === undefined
    ? system.refusal(point)
    : `it has no ${lackedOperation}, which ${point.workload.name} needs`
}

function systemOf(contender: Contender, hosts: RemoteHosts | null): SystemUnderTest {
  const system =
    contender.kind === 'catenary'
      ? createCatenarySystemUnderTest(contender, hosts)
      : THIRD_PARTY_SYSTEMS_UNDER_TEST[contender.name]
  if (system === undefined) throw new ExperimentError(`protocols: ${contender.name} cannot be started`)
  return system
}

function checkCpuQuota(): void {
  try {
    openCpuQuotaGroups().close()
  } catch (error) {
    throw new ExperimentError(
      `cpu: a limit needs control groups of Linux that this user may write to; leave it out, or add --simulate (${asError(error).message})`,
    )
  }
}
