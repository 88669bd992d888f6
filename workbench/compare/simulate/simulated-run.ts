/** Sends the load of an experiment to a testbed, and measures its slices. */
import { asRequestId } from '../../../protocol/ids.ts'
import type { ReplicaStatus } from '../../../protocol/status.ts'
import type { Rng } from '../../sim/kernel/rng.ts'
import type { MeasurementPoint } from '../description/measurement-point.ts'
import { type CatenaryLoadClient, createCatenaryOperationSender } from '../load/catenary-operations.ts'
import { createLoadRunner } from '../load/create-load-runner.ts'
import { dirtyShareBetween } from '../load/dirty-share.ts'
import type { LoadClock } from '../load/load-runner.ts'
import type { LoadSpec } from '../load/load-spec.ts'
import { loadSpecForPoint } from '../load/load-spec-for-point.ts'
import { describeMemberChange } from '../load/member-change.ts'
import type { LoadTarget, SingleRequestLoadOperation } from '../load/target.ts'
import type { TimeSliceResult } from '../results.ts'
import { WorkloadOperationGenerator } from '../workload/operation-generator.ts'
import { workloadReadFraction } from '../workload/workloads.ts'
import { withSimulatedLength } from './slice-length.ts'
import { SimulatedTestbed, type TestbedClient, type TestbedOptions } from './testbed.ts'

export type SimulatedTimeSliceResult = Omit<
  TimeSliceResult,
  'contender' | 'isControl' | 'point' | 'start' | 'round'
>

/** After each step of this length, the run checks for changed members, and the caller may interrupt it. */
const STEP_MS = 10
const CLOCK_RESOLUTION_MS = 0.001
/** The load runs for this long, plus the latency of one request, before the measurement begins. */
const LEAD_IN_MS = 5
/** Records are loaded in waves. These are the limits of one wave. */
const WAVE_MAX = { records: 500, bytes: 4e6 }

/** One cluster of one contender. It can measure several points that differ only in their load. */
export class SimulatedBenchmarkRun {
  /** Whether the cluster is as it began, and has no work left, so that it can take another slice. */
  isReusable = true
  readonly #options: TestbedOptions
  readonly #testbed: SimulatedTestbed
  readonly #rng: Rng
  readonly #onStep: (share: number) => Promise<void>
  readonly #clock: LoadClock
  readonly #generators = new Map<string, WorkloadOperationGenerator>()

  /**
   * @param onStep - is told how much of the present slice is done, from 0 to 1. It may throw to end the run.
   */
  constructor(options: TestbedOptions, onStep: (share: number) => Promise<void>) {
    const testbed = new SimulatedTestbed(options)
    this.#options = options
    this.#testbed = testbed
    this.#rng = options.rng.fork('load')
    this.#onStep = onStep
    this.#clock = {
      now: () => testbed.nowMs,
      // The scheduler has whole microseconds, and a timer must not fire early.
      after: (ms, callback) => testbed.cluster.scheduler.after(Math.ceil(ms * 1000), callback),
    }
  }

  /** Starts the cluster, and writes each record if `needsRecords`. @throws {Error} either step has failed. */
  async begin({ needsRecords }: { readonly needsRecords: boolean }): Promise<void> {
    await this.#testbed.begin()
    if (needsRecords) await this.#loadRecords()
    this.#testbed.applyConditions()
  }

  /**
   * Measures one slice. It may be shorter than `point.sliceMs`, unless `hasGivenLength` is set or the point
   * has faults or a trace.
   *
   * @throws {Error} the cluster has failed, or does not answer even a few requests.
   */
  async measure(
    point: MeasurementPoint,
    { hasGivenLength }: { readonly hasGivenLength: boolean },
  ): Promise<SimulatedTimeSliceResult> {
    const latencyMs = await this.#prime(point)
    const seed = this.#rng.below(2 ** 31)
    const load = {
      ...loadSpecForPoint(point, seed),
      leadInMs: LEAD_IN_MS + latencyMs,
    }
    const hasFixedLength = load.hasTimeline || load.replay !== undefined
    return this.#runSlice(hasFixedLength ? load : withSimulatedLength(load, point, { hasGivenLength }))
  }

  async #loadRecords(): Promise<void> {
    const { workload } = this.#options.point
    const generator = new WorkloadOperationGenerator(workload, this.#rng.fork('records'))
    const waveLength = Math.min(WAVE_MAX.records, Math.ceil(WAVE_MAX.bytes / workload.valueBytes))
    const targets = this.#targets().slice(0, 1)
    for (let first = 0; first < workload.recordCount; first += waveLength) {
      const length = Math.min(waveLength, workload.recordCount - first)
      await this.#sendWave(
        targets,
        Array.from({ length }, (_, i) => generator.insertOf(first + i)),
      )
    }
  }

  /**
   * Opens the connections and sessions of all clients, and lets them find out which replica is near.
   *
   * @returns how long a request takes at most, while there is no load.
   */
  async #prime({ workload, replicas }: MeasurementPoint): Promise<number> {
    const generator = new WorkloadOperationGenerator(workload, this.#rng.fork('priming'))
    const readShare = workloadReadFraction(workload)
    const records = Array.from({ length: replicas }, (_, i) => generator.insertOf(i % workload.recordCount))
    const writes = readShare < 1 ? records : []
    const reads = readShare > 0 ? records.map(({ key }) => ({ type: 'read', key }) as const) : []
    const targets = this.#targets()
    // These waves only prepare the clients. The two waves after them are timed.
    for (const wave of [writes, reads, reads]) await this.#sendWave(targets, wave)
    return Math.max(await this.#sendWave(targets, writes), await this.#sendWave(targets, reads))
  }

  /** Sends the operations through each target at once. @returns the time until the last answer. */
  async #sendWave(
    targets: readonly LoadTarget[],
    operations: readonly SingleRequestLoadOperation[],
  ): Promise<number> {
    const testbed = this.#testbed
    const beganMs = testbed.nowMs
    const wave = { left: targets.length * operations.length, endedMs: beganMs, error: null as string | null }
    const done = (error: string | null) => {
      wave.left--
      wave.endedMs = testbed.nowMs
      wave.error ??= error
    }
    for (const target of targets) for (const operation of operations) target.submit(operation, done)
    while (wave.left > 0) await this.#step(0)
    if (wave.error !== null) throw new Error(`a request before the measurement failed: ${wave.error}`)
    return wave.endedMs - beganMs
  }

  async #runSlice(load: LoadSpec): Promise<SimulatedTimeSliceResult> {
    const testbed = this.#testbed
    for (const replica of testbed.replicas) replica.cpuUs = 0
    // No key is dirty when the lead-in begins, so only the reads of the measurement count.
    const statuses = { atBegin: this.#statuses(), atEnd: this.#statuses() }
    let beganMs = testbed.nowMs + load.leadInMs
    const runner = createLoadRunner(load, this.#targets(), this.#clock, {
      generator: this.#generatorFor(load),
      onBegin: () => {
        beganMs = testbed.nowMs
        statuses.atBegin = this.#statuses()
        testbed.startFaults()
      },
      onEnd: () => {
        statuses.atEnd = this.#statuses()
      },
    })

    const issue = () => {
      runner.issueDue()
      const { nextDueMs } = runner
      if (Number.isFinite(nextDueMs))
        this.#clock.after(Math.max(CLOCK_RESOLUTION_MS, nextDueMs - testbed.nowMs), issue)
    }
    runner.start()
    issue()

    const events: { atMs: number; what: string }[] = []
    const initialMembers = testbed.replicas.map(({ name }) => name)
    let members = testbed.members()
    while (!runner.isDrained) {
      await this.#step(Math.min(1, Math.max(0, testbed.nowMs - beganMs) / load.measureMs))
      const membersBefore = members
      members = testbed.members()
      if (members.join() === membersBefore.join()) continue
      const what = describeMemberChange(initialMembers, members) ?? 'the members were as in the beginning'
      events.push({ atMs: Math.max(0, Math.round(testbed.nowMs - beganMs)), what })
    }

    const figures = runner.finish()
    const hadFaults = load.hasTimeline // only a slice with faults has a timeline
    const hasAllSucceeded = runner.inFlight === 0 && figures.errors === 0
    if (hadFaults || events.length > 0 || !hasAllSucceeded) this.isReusable = false
    // The requests before and after the measurement count too, because the CPU time of a batch is charged
    // long before the batch is answered.
    const { succeeded } = runner
    const cpuUs =
      succeeded === 0 ? null : testbed.replicas.map((one) => roundToHundredths(one.cpuUs / succeeded))
    const dirty = hadFaults ? {} : dirtyShareBetween(statuses.atBegin, statuses.atEnd)
    return { ...figures, ...dirty, cpuUs, clientCpuShare: null, machineCpuShare: null, events }
  }

  #statuses(): ReplicaStatus[] {
    const replicas = this.#testbed.replicas.flatMap(({ server }) => [
      ...(server.server?.replicas.values() ?? []),
    ])
    return replicas.map(({ status }) => status)
  }

  /** Slices of the same workload share their generator, so that no insert is repeated. */
  #generatorFor({ workload }: LoadSpec): WorkloadOperationGenerator {
    const key = JSON.stringify(workload) // workloads with different skews share a name
    const generator =
      this.#generators.get(key) ?? new WorkloadOperationGenerator(workload, this.#rng.fork(workload.name))
    this.#generators.set(key, generator)
    return generator
  }

  async #step(share: number): Promise<void> {
    await this.#testbed.pass(STEP_MS)
    await this.#onStep(share)
  }

  #targets(): LoadTarget[] {
    const { consistency } = this.#options.contender
    return this.#testbed.clients.map((client) => ({
      submit: createCatenaryOperationSender(this.#asLoadClient(client), {
        policy: client.policy,
        consistency,
      }),
      close: () => Promise.resolve(),
    }))
  }

  #asLoadClient(client: TestbedClient): CatenaryLoadClient {
    const { chains, scheduler } = this.#testbed.cluster
    return {
      newId: () => asRequestId(0), // the simulated client numbers its operations by itself
      chains: () => chains,
      submit: (operation, done) =>
        client.submit(operation, {
          done: () => done(null),
          failed: ({ message }) => scheduler.after(0, () => done(message)),
        }),
    }
  }
}

const roundToHundredths = (us: number) => Math.round(us * 100) / 100
