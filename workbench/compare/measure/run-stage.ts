/**
 * Starts the system of one stage, warms it up, measures its sides in slices, and stops it. A *stage* is one
 * run of one system. A *side* is a contender, or the control, that uses this system (see plan.ts).
 */
import { mkdirSync, mkdtempSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import { asError } from '../../../runtime/as-error.ts'
import type { Contender } from '../description/contenders.ts'
import type { Experiment } from '../description/experiment.ts'
import { hasSlowDisk } from '../description/faults.ts'
import type { MeasurementPoint } from '../description/measurement-point.ts'
import { clientNameAtIndex, hasNoDelaysOrLimits } from '../description/network.ts'
import { SWEEP_PARAMETERS } from '../description/parameters.ts'
import type { LoadGenerator } from '../load/load-generator.ts'
import type { WorkloadSpec } from '../load/load-spec.ts'
import { loadSpecForPoint } from '../load/load-spec-for-point.ts'
import { timeFixedLoop } from '../machine.ts'
import type { ResultsRecorder } from '../results.ts'
import type { SystemUnderTest } from '../systems/system.ts'
import { BenchmarkDeployment } from './deployment.ts'
import { type MeasuredSide, measureTimeSlice } from './measure-time-slice.ts'
import { type MeasurementStage, orderForRound, type PlannedSide } from './plan.ts'
import {
  estimateStageStartupDuration,
  estimateTimeSliceDuration,
  estimateWarmUpDuration,
  type ProgressEstimator,
} from './progress.ts'
import { buildWarmUpLoads, levellingSlicesAt, needsSliceToAdapt, warmUpUntilLevel } from './warm-up.ts'

/** The settings and services that all stages of a run share. */
export interface MeasurementContext {
  readonly experiment: Experiment
  readonly directory: string
  readonly recorder: ResultsRecorder
  readonly signal: AbortSignal
  systemOf(contender: Contender): SystemUnderTest
  startGenerator(): LoadGenerator
}

type StageSide = PlannedSide & MeasuredSide

/** The first slice at a point has this much more lead-in, so that clients connect and learn the latencies. */
const EXTRA_LEAD_IN_MS = 100
/** How often, and for how long at most, we check whether the servers are idle again after the warm-up. */
const IDLE_WAIT_AFTER_WARM_UP = { stepMs: 500, msMax: 20_000 }

/** @throws the signal's reason. A system that fails becomes a problem in the results. */
export function runMeasurementStage(
  context: MeasurementContext,
  stage: MeasurementStage,
  progress: ProgressEstimator,
): Promise<void> {
  return new StageRun(context, stage, progress).run()
}

class StageRun {
  readonly #context: MeasurementContext
  readonly #stage: MeasurementStage
  readonly #progress: ProgressEstimator
  readonly #directory: string
  /** This list is empty until the system has started. */
  #sides: readonly StageSide[] = []
  /** The contenders whose failed requests have been reported. */
  readonly #reportedContenders = new Set<Contender>()

  constructor(context: MeasurementContext, stage: MeasurementStage, progress: ProgressEstimator) {
    this.#context = context
    this.#stage = stage
    this.#progress = progress
    mkdirSync(context.directory, { recursive: true })
    this.#directory = mkdtempSync(join(context.directory, 'stage-'))
  }

  async run(): Promise<void> {
    const { signal } = this.#context
    const interrupt = () => {
      for (const { generator } of this.#sides) void generator.end()
    }
    // The servers end by themselves when this process exits, but their cgroups and files would stay.
    const cleanUp = () => {
      for (const { deployment } of this.#sides) deployment.release()
      rmSync(this.#directory, { recursive: true, force: true, maxRetries: 3 })
    }
    signal.addEventListener('abort', interrupt)
    process.on('exit', cleanUp)
    try {
      await this.#progress.during(
        estimateStageStartupDuration(this.#stage),
        this.#progressText('starting'),
        () => this.#startAndFill(),
      )
      signal.throwIfAborted()
      await this.#warmUp()
      for (const point of this.#stage.points) await this.#measureAt(point)
    } finally {
      await this.#stop()
      signal.removeEventListener('abort', interrupt)
      process.off('exit', cleanUp)
      cleanUp()
    }
  }

  #progressText(what: string): string {
    return `start ${this.#stage.start + 1} of ${this.#context.experiment.starts}: ${what}`
  }

  async #startAndFill(): Promise<void> {
    await this.#start()
    for (const side of this.#sides)
      await this.#attempt(side, async () => {
        await side.deployment.findPositions()
        const [point] = side.points
        const [load] = buildWarmUpLoads(side.points, 1) // only its workload is used, so any duration will do
        if (point !== undefined && load !== undefined) await this.#fill(side, point, load.workload)
      })
  }

  async #start(): Promise<void> {
    const { recorder, signal, systemOf, startGenerator } = this.#context
    const { sides } = this.#stage
    const [firstSide] = sides
    if (firstSide === undefined) return
    const { contender, points } = firstSide
    const [point] = points
    if (point === undefined) return

    const clients = Array.from({ length: Math.max(...points.map((one) => one.clients)) }, (_, i) =>
      clientNameAtIndex(i),
    )
    const isRelayed = points.some(({ network }) => !hasNoDelaysOrLimits(network))
    const { durability, replicas, chains } = point
    try {
      const system = await systemOf(contender).start({
        directory: this.#directory,
        durability,
        replicas,
        chains,
        signal,
        hasSlowDisk: points.some(hasSlowDisk),
        ...(isRelayed && { relayedClients: clients }),
      })
      const deployment = new BenchmarkDeployment(system, signal)
      this.#sides = sides.map((side) => ({ ...side, deployment, generator: startGenerator() }))
      for (const side of sides)
        recorder.system({ ...system.description, id: side.contender.name, title: side.contender.title })
    } catch (error) {
      this.#reportProblem(sides, 'did not start', error)
    }
  }

  /**
   * Writes a workload's records, unless the system has them. Catenary needs none for a workload of only
   * updates, because an update there also creates the key.
   */
  async #fill(side: StageSide, point: MeasurementPoint, workload: WorkloadSpec): Promise<void> {
    const { deployment, contender } = side
    const { records } = deployment
    const isSameSize = records?.valueBytes === workload.valueBytes
    if (isSameSize && records.recordCount >= workload.recordCount) return
    const hasOnlyUpdates = Object.keys(workload.shares).every((type) => type === 'update')
    if (!isSameSize) deployment.records = null
    if (hasOnlyUpdates && contender.kind === 'catenary') return
    await deployment.setConditions(null) // delays and limits would only slow the filling down
    await side.generator.fill(deployment.clients(contender, point), workload)
    // Under a CPU limit, that work would go on for minutes, and be measured instead of the requests.
    if (side.points.some(({ cpuPercent }) => cpuPercent !== null)) await deployment.system.untilSettled?.()
    deployment.records = workload
  }

  async #warmUp(): Promise<void> {
    const { warmUpMs } = this.#context.experiment
    // A system that serves two sides must not get twice the warm-up.
    const slices = this.#sides.flatMap((side) =>
      buildWarmUpLoads(side.points, warmUpMs / this.#sides.length).map((load, round) => ({
        side,
        load,
        round,
      })),
    )
    for (const { side, load } of slices.sort((a, b) => a.round - b.round)) {
      const [point] = side.points
      if (point === undefined) continue
      await this.#attempt(side, () =>
        this.#progress.during(estimateWarmUpDuration(load.measureMs), this.#progressText('warming up'), () =>
          side.generator.run(side.deployment.clients(side.contender, point), load),
        ),
      )
    }
    // The servers' JIT compilers are still busy after the warm-up, which would slow the first slices down.
    await this.#sides[0]?.deployment.waitUntilIdle(IDLE_WAIT_AFTER_WARM_UP)
  }

  /** Warms the sides up under the load of a point. Returns the cold ones, whose rate still climbs. */
  async #warmUpAt(point: MeasurementPoint, sides: readonly StageSide[]): Promise<StageSide[]> {
    const { warmUpMs } = this.#context.experiment
    const load = loadSpecForPoint(point, 0)
    const runUnrecordedSlice = async (side: StageSide) => {
      let perSecond = 0
      await this.#attempt(side, async () => {
        const run = () => measureTimeSlice(side, point, load)
        const activity = this.#progressText(`warming ${side.contender.name} up under this load`)
        perSecond = (await this.#progress.during(estimateTimeSliceDuration(point), activity, run)).perSecond
      })
      return perSecond
    }
    const levellingSlices = levellingSlicesAt(point, warmUpMs)
    if (levellingSlices !== null) return warmUpUntilLevel(sides, levellingSlices, runUnrecordedSlice)
    if (needsSliceToAdapt(point, warmUpMs)) for (const side of sides) await runUnrecordedSlice(side)
    return []
  }

  async #measureAt(point: MeasurementPoint): Promise<void> {
    const { experiment, recorder } = this.#context
    const { start, index: stage } = this.#stage
    const pointIndex = experiment.points.indexOf(point)
    const sides = this.#sides.filter(({ points }) => points.includes(point))
    for (const side of sides) await this.#attempt(side, () => this.#fill(side, point, point.workload))
    const coldSides = await this.#warmUpAt(point, sides)

    const rounds = experiment.roundsAt(point)
    for (let round = 0; round < rounds; round++) {
      const baseLoad = loadSpecForPoint(point, experiment.seed + start * rounds + round)
      const load = round > 0 ? baseLoad : { ...baseLoad, leadInMs: baseLoad.leadInMs + EXTRA_LEAD_IN_MS }
      for (const side of orderForRound(sides, (start + pointIndex) * rounds + round)) {
        const { contender, isControl } = side
        const activity = this.#progressText(
          `point ${pointIndex + 1} of ${experiment.points.length}, ${contender.name}`,
        )
        await this.#attempt(side, async () => {
          const loopUs = timeFixedLoop()
          const { firstError, ...measured } = await this.#progress.during(
            estimateTimeSliceDuration(point),
            activity,
            () => measureTimeSlice(side, point, load),
          )
          this.#context.signal.throwIfAborted()
          const slice = {
            contender: contender.name,
            isControl,
            point: pointIndex,
            start,
            stage,
            round,
            loopUs,
            ...measured,
          }
          recorder.slice(coldSides.includes(side) ? { ...slice, isCold: true } : slice)
          if (measured.errors > 0 && point.faults.length === 0)
            this.#reportFailedRequestsOnce(side, firstError)
        })
      }
    }
  }

  /** Runs `work` for a side. If it fails, the system is stopped, and the rest of the stage is skipped. */
  async #attempt(side: StageSide, work: () => Promise<unknown>): Promise<void> {
    const { signal } = this.#context
    signal.throwIfAborted()
    if (side.deployment.isStopped) return
    try {
      await work()
    } catch (error) {
      signal.throwIfAborted()
      this.#reportProblem(this.#sides, 'failed', error)
      await this.#stop()
    }
  }

  #reportFailedRequestsOnce(side: StageSide, firstError: string | null): void {
    if (this.#reportedContenders.has(side.contender)) return
    this.#reportedContenders.add(side.contender)
    this.#reportProblem([side], 'had requests that failed', firstError)
  }

  #reportProblem(sides: readonly PlannedSide[], how: string, error: unknown): void {
    if (this.#context.signal.aborted) return
    const { start, points } = this.#stage
    const when = `in start ${start + 1} with ${SWEEP_PARAMETERS.replicas.phrase(points[0]?.replicas ?? 0)}`
    const why = asError(error).message
    for (const { contender, isControl } of sides)
      this.#context.recorder.problem({
        contender: contender.name,
        what: `${isControl ? 'its control ' : ''}${how} ${when}: ${why}`,
      })
  }

  async #stop(): Promise<void> {
    await Promise.all(this.#sides.map(({ generator }) => generator.end()))
    await this.#sides[0]?.deployment.stop()
  }
}
