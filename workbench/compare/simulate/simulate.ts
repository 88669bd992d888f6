/** Runs an experiment in the simulator. The same description gives the same results. */
import { setImmediate as nextIteration } from 'node:timers/promises'
import { asError } from '../../../runtime/as-error.ts'
import { Rng } from '../../sim/kernel/rng.ts'
import type { CatenaryContender } from '../description/contenders.ts'
import { DEFAULT_SIMULATED_HARDWARE_COSTS, describeSimulatedHardwareCosts } from '../description/costs.ts'
import type { Experiment } from '../description/experiment.ts'
import type { MeasurementPoint } from '../description/measurement-point.ts'
import { routeOfClient } from '../description/route.ts'
import { placeReplicas } from '../formulas/placement.ts'
import type { ResultsRecorder, SystemDescription } from '../results.ts'
import { SimulatedBenchmarkRun } from './simulated-run.ts'

interface Options {
  readonly recorder: ResultsRecorder
  readonly signal: AbortSignal
}

/** One start of one contender, or of the control. */
interface ContenderStart {
  readonly contender: CatenaryContender
  readonly isControl: boolean
  readonly start: number
}

/** The simulation yields to the event loop at this interval, to show progress and to notice Ctrl-C. */
const YIELD_MS = 50
/** Every record is written before the load begins, so their number and total size are limited. */
const RECORDS_MAX = { count: 100_000, bytes: 100e6 }

/**
 * Measures every contender, and the control, at every point. A contender that fails at a point is recorded as
 * a problem, and the experiment goes on.
 *
 * @throws the signal's reason, if it is aborted.
 */
export function simulateExperiment(experiment: Experiment, options: Options): Promise<void> {
  return new Simulation(experiment, options).run()
}

class Simulation {
  readonly #experiment: Experiment
  readonly #options: Options
  readonly #points: readonly MeasurementPoint[]
  readonly #problems = new Set<string>()
  #sliceCount = 0
  #slicesDone = 0
  #activity = ''
  #yieldedMs = performance.now()

  constructor(experiment: Experiment, options: Options) {
    this.#experiment = experiment
    this.#options = options
    this.#points = experiment.points.map(withFewerRecords)
  }

  async run(): Promise<void> {
    const { starts, points } = this.#experiment
    const contenders = this.#experiment.contenders.filter((contender) => contender.kind === 'catenary')
    const rounds = points.reduce((sum, point) => sum + this.#experiment.roundsAt(point), 0)
    this.#sliceCount = starts * (contenders.length + 1) * rounds
    for (const contender of contenders) this.#options.recorder.system(this.#describeSystem(contender))
    for (let start = 0; start < starts; start++)
      for (const group of groupPoints(this.#points, contenders))
        for (const [i, contender] of [...contenders, ...contenders.slice(0, 1)].entries())
          await this.#measure({ contender, isControl: i === contenders.length, start }, group)
  }

  /** Measures the points of a group on one cluster, unless a slice leaves that cluster changed. */
  async #measure(contenderStart: ContenderStart, group: readonly MeasurementPoint[]): Promise<void> {
    const { contender, isControl, start } = contenderStart
    const { recorder, signal } = this.#options
    // A workload that only overwrites keys does not need them to exist.
    const needsRecords = group.some(({ workload }) => workload.shares.update !== 1)
    let run: SimulatedBenchmarkRun | null = null
    this.#activity = `${contender.title}${isControl ? ' (control)' : ''}, start ${start + 1}`
    for (const point of group) {
      const index = this.#points.indexOf(point)
      const placedPoint = placeReplicas(contender, point)
      for (let round = 0; round < this.#experiment.roundsAt(point); round++) {
        try {
          if (run === null || !run.isReusable) {
            run = this.#newRun(contenderStart, placedPoint, `${index} ${round}`)
            await run.begin({ needsRecords })
          }
          const measurement = await run.measure(placedPoint, { hasGivenLength: this.#hasGivenLength(index) })
          recorder.slice({ contender: contender.name, isControl, point: index, start, round, ...measurement })
        } catch (error) {
          signal.throwIfAborted()
          run = null
          this.#reportProblemOnce(contender, asError(error).message)
        }
        this.#slicesDone++
      }
      const { recordCount } = point.workload
      const hasFewerRecords = point !== this.#experiment.points[index] // see `withFewerRecords`
      if (hasFewerRecords)
        this.#reportProblemOnce(
          contender,
          `the simulator holds only ${recordCount.toLocaleString('en')} of the keys`,
        )
    }
  }

  /** @param rngLabel - makes the random numbers differ from those of the other runs of the same start. */
  #newRun(
    { contender, isControl, start }: ContenderStart,
    point: MeasurementPoint,
    rngLabel: string,
  ): SimulatedBenchmarkRun {
    const { seed, costs } = this.#experiment
    const rng = new Rng(seed).fork(`${isControl ? 'control' : contender.name} ${start} ${rngLabel}`)
    return new SimulatedBenchmarkRun(
      { contender, point, costs: costs ?? DEFAULT_SIMULATED_HARDWARE_COSTS, rng },
      async (share) => {
        const { recorder, signal } = this.#options
        signal.throwIfAborted()
        if (performance.now() - this.#yieldedMs < YIELD_MS) return
        recorder.progress((this.#slicesDone + share) / this.#sliceCount, this.#activity)
        await nextIteration()
        this.#yieldedMs = performance.now()
      },
    )
  }

  /** Whether the description sets the length of a point's slices. */
  #hasGivenLength(index: number): boolean {
    const { cases, points } = this.#experiment
    const found = cases.find((one) => one.points.some((point) => point === points[index]))
    return found?.settings.seconds !== undefined
  }

  #reportProblemOnce({ name: contender }: CatenaryContender, what: string): void {
    if (!this.#problems.has(`${contender} ${what}`)) this.#options.recorder.problem({ contender, what })
    this.#problems.add(`${contender} ${what}`)
  }

  #describeSystem({ name, title, replication, readsAt, consistency }: CatenaryContender): SystemDescription {
    const { points, costs } = this.#experiment
    const durabilities = new Set(points.map(({ durability }) => durability))
    return {
      id: name,
      title,
      kind: 'catenary',
      version: 'simulated',
      replicas: Math.max(...points.map(({ replicas }) => replicas)),
      durability: `${[...durabilities].join(' or ')}, on simulated disks`,
      flags: [
        `--replication ${replication}`,
        '--group-commit-ms 0',
        describeSimulatedHardwareCosts(costs ?? DEFAULT_SIMULATED_HARDWARE_COSTS),
      ],
      client: `the native client, with ${consistency} reads at ${readsAt === 'any' ? 'any replica' : `the ${readsAt}`}`,
    }
  }
}

function withFewerRecords(point: MeasurementPoint): MeasurementPoint {
  const { workload } = point
  const recordCount = Math.min(RECORDS_MAX.count, Math.floor(RECORDS_MAX.bytes / workload.valueBytes))
  return workload.recordCount <= recordCount ? point : { ...point, workload: { ...workload, recordCount } }
}

/** Groups the points that differ only in their load, so that they can use the same cluster. */
function groupPoints(
  points: readonly MeasurementPoint[],
  contenders: readonly CatenaryContender[],
): MeasurementPoint[][] {
  const groups = new Map<string, MeasurementPoint[]>()
  for (const point of points) {
    const { recordCount, valueBytes } = point.workload
    // The routes and the placements are fixed when a cluster starts, and both may depend on the load.
    const routes = contenders.map((contender) => routeOfClient(contender, point, 0))
    const orders = contenders.map((contender) => placeReplicas(contender, point).order)
    const key = JSON.stringify({
      ...point,
      routes,
      orders,
      // These fields may differ within a group, so they are blanked out.
      x: 0,
      loop: 0,
      trace: 0,
      sliceMs: 0,
      workload: [recordCount, valueBytes],
    })
    groups.set(key, [...(groups.get(key) ?? []), point])
  }
  return [...groups.values()]
}
