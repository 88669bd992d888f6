/**
 * Executes a plan. It starts, fills, measures and stops one system at a time. If a system fails, the problem
 * is recorded and the other systems are still measured.
 */
import { createHash } from 'node:crypto'
import { durationText, needsLoading, pointMs, visitMs } from './estimate.ts'
import type { TargetSpec } from './load/target.ts'
import type { LoadResult, LoadTask, Loop, WorkloadSpec } from './load/task.ts'
import { type Plan, taskOf } from './plan.ts'
import type { Experiment, Point, Run, SystemRecord } from './results.ts'
import type { ResultsStore } from './store-results.ts'
import type { RunningSystem, System, Variant } from './system.ts'
import type { PlannedPoint, Visit } from './visit.ts'
import { WarmKinds, type WarmUp, warmUp, warmUpMsMin } from './warm-up.ts'
import { readShare } from './workloads.ts'

/** The side effects that the runner needs: processes, directories and time. */
export interface RunnerTools {
  /** Writes all records of the workload once. */
  load(target: TargetSpec, workload: WorkloadSpec, signal: AbortSignal): Promise<void>
  /**
   * Runs a load in a load generator process, and returns its measurements. There is a second such process for
   * a load that runs at the same time. `onSpan` is called when the warm-up is over.
   */
  measure(
    task: LoadTask,
    how: { signal: AbortSignal; onSpan?: () => void; isBeside?: true },
  ): Promise<LoadResult>
  /**
   * Stops the load generator processes. Otherwise the next system would be measured with a load generator
   * whose code was JIT-compiled for the previous system.
   */
  endLoads(): void
  /** CPU time that a process has used so far, or null if it has exited. */
  cpuSeconds(pid: number): number | null
  /** Current memory use of a process in bytes, or null if it has exited. */
  memoryBytes(pid: number): number | null
  isAlive(pid: number): boolean
  /** Creates an empty data directory for one start of a system. */
  makeDirectory(name: string): string
  removeDirectory(path: string): void
  /** Sleeps. Resolves early if the signal is aborted. */
  wait(ms: number, signal: AbortSignal): Promise<void>
  nowMs(): number
}

/** Receives progress updates from the runner. */
export interface RunnerProgress {
  /** Called when a system is started, or is restarted with another configuration. */
  visit(visit: Visit, title: string): void
  /** Reports the current activity. */
  doing(text: string): void
  measured(point: Omit<Point, 'runs'>, run: Run): void
  /** Advances the progress by this much of the plan's estimated time. */
  spent(ms: number): void
  /** Advances the progress bar for work that is skipped because an interrupted run has already done it. */
  skipped(ms: number): void
  problem(system: string, what: string): void
}

export interface RunnerOptions {
  readonly plan: Plan
  readonly systems: readonly System[]
  readonly store: ResultsStore
  readonly tools: RunnerTools
  readonly progress: RunnerProgress
  readonly signal: AbortSignal
}

const SEED = 1
const UNLIMITED_PERCENT = 100_000

/** A target rate counts as reached if the measured rate is at least this share of it. */
const REACHED = 0.97
/**
 * After this many failed measurements, the runner skips the remaining measurements of this visit (one start
 * of a system), even if the system still runs.
 */
const FAILED_POINTS_MAX = 2

export async function runPlan(options: RunnerOptions): Promise<'done' | 'interrupted'> {
  const { plan, store, progress, signal } = options
  const present = await presentSystems(options)
  const failures = new Map<string, number>()
  for (const visit of plan.visits) {
    if (signal.aborted) return 'interrupted'
    const system = present.find(({ id }) => id === visit.system)
    const [key, condition] = [visitKey(visit), conditionOf(visit)]
    const failed = failures.get(condition) ?? 0
    if (store.results.finished.includes(key)) progress.skipped(visitMs(visit))
    else if (system === undefined) continue
    // Skip this configuration of the system if it has been tried twice without any successful measurement.
    else if (failed >= 2) progress.spent(visitMs(visit))
    else {
      const outcome = await new VisitRun(system, visit, options).run()
      if (outcome === 'whole' && !signal.aborted) store.results.finished.push(key)
      if (outcome === 'nothing') failures.set(condition, failed + 1)
    }
  }
  return signal.aborted ? 'interrupted' : 'done'
}

const conditionOf = ({ system, durability, replicas, chains }: Visit) =>
  JSON.stringify([system, durability, replicas, chains])

/**
 * Returns a hash that identifies a visit: one start of a system, with its list of measurements. A resumed run
 * uses it to skip the visits that are finished.
 */
export function visitKey(visit: Visit): string {
  const points = visit.points.map((point) => `${point.experiments[0]} ${labelOf(point)}`)
  const key = [visit.round, conditionOf(visit), ...points].join('|')
  return createHash('sha256').update(key).digest('hex').slice(0, 16)
}

/** Reports the planned systems that are not installed. @returns the installed ones. */
async function presentSystems({ plan, systems, store, progress }: RunnerOptions): Promise<System[]> {
  const present: System[] = []
  for (const system of systems) {
    if (!plan.visits.some((visit) => visit.system === system.id)) continue
    const advice = await system.missing()
    if (advice === null) present.push(system)
    else {
      store.addProblem(system.title, advice)
      progress.problem(system.title, advice)
    }
  }
  store.save()
  return present
}

class VisitRun {
  readonly #system: System
  readonly #visit: Visit
  readonly #options: RunnerOptions
  /**
   * The id under which the system and its results are recorded. A system has a different id for each
   * durability setting.
   */
  readonly #id: string
  #loaded: WorkloadSpec | null = null
  #quotaPercent: number | null = null
  readonly #warmKinds = new WarmKinds()
  #spentMs = 0
  #measured = 0

  constructor(system: System, visit: Visit, options: RunnerOptions) {
    this.#system = system
    this.#visit = visit
    this.#options = options
    this.#id = visit.system + (visit.durability === 'durable' ? '' : `@${visit.durability}`)
  }

  /**
   * Starts the system, makes the planned measurements, and stops it. It records problems, and never throws.
   *
   * @returns whether all, some or none of the measurements succeeded.
   */
  async run(): Promise<'whole' | 'partly' | 'nothing'> {
    const { tools, progress, store, signal } = this.#options
    const visit = this.#visit
    progress.visit(visit, this.#system.title)
    progress.doing('starting')
    const directory = tools.makeDirectory(`${visit.system}-${visit.round}`)
    let running: RunningSystem | null = null
    try {
      const { durability, replicas, chains } = visit
      running = await this.#system.start({ directory, durability, replicas, chains })
      this.#addRecord(running.record)
      const isWhole = await this.#measureAll(running)
      return isWhole ? 'whole' : this.#measured > 0 ? 'partly' : 'nothing'
    } catch (error) {
      if (!signal.aborted) this.#problem(`${this.#where()}: ${messageOf(error)}`)
      return 'nothing'
    } finally {
      progress.doing('stopping')
      tools.endLoads()
      await running?.stop()
      tools.removeDirectory(directory)
      store.save()
      progress.spent(Math.max(0, visitMs(visit) - this.#spentMs))
    }
  }

  #addRecord(record: SystemRecord): void {
    const { durability, replicas, chains } = this.#visit
    const isPlain = replicas === 3 && chains === 1
    if (!isPlain && this.#options.store.results.systems.some(({ id }) => id === this.#id)) return
    this.#options.store.addSystem({ ...record, id: this.#id, group: durability })
  }

  async #measureAll(running: RunningSystem): Promise<boolean> {
    const { signal } = this.#options
    const variants = running.variants
    const processes = await running.processes()
    let failed = 0
    for (const point of this.#visit.points) {
      for (const variant of variantsFor(point, variants)) {
        if (signal.aborted) return true
        if (this.#isMeasured(point, variant)) continue
        try {
          await this.#fill(point, variants[0] ?? variant)
          await this.#measure(running, point, variant)
        } catch (error) {
          if (signal.aborted) return true
          failed++
          const dead = processes
            .filter(({ pid }) => !this.#options.tools.isAlive(pid))
            .map(({ name }) => name)
          const what = `${this.#where()}, ${point.workload.name}, ${variant.name}: ${messageOf(error)}`
          if (dead.length > 0) {
            this.#problem(`${what}; ${dead.join(' and ')} died; what was measured before is kept`)
            return false
          }
          this.#problem(what)
          if (failed >= FAILED_POINTS_MAX) return false
        }
      }
    }
    return failed === 0
  }

  /**
   * True if the comparison was interrupted and resumed, and this measurement was made before the
   * interruption.
   */
  #isMeasured(point: PlannedPoint, variant: Variant): boolean {
    const { store } = this.#options
    return point.experiments.every(
      (experiment) => store.runsOf(this.#identityOf(point, experiment, variant)) >= this.#visit.round,
    )
  }

  #identityOf({ workload, loop, x }: PlannedPoint, experiment: Experiment, variant: Variant) {
    return { system: this.#id, experiment, variant: variant.name, workload, loop, x }
  }

  #limit(running: RunningSystem, quotaPercent: number | null): void {
    if (this.#quotaPercent === quotaPercent) return
    if (running.limit === undefined) throw new Error('its CPU cannot be limited')
    running.limit(quotaPercent ?? UNLIMITED_PERCENT)
    this.#quotaPercent = quotaPercent
  }

  /**
   * Warms the system up if the next measurement uses a kind of operation that the system has not run yet. No
   * CPU quota applies during the warm-up.
   */
  async #warm(running: RunningSystem, point: PlannedPoint, variant: Variant): Promise<WarmUp | null> {
    const hasQuota = point.quotaPercent !== null
    const msMin = warmUpMsMin(this.#visit.replicas, { isFirst: this.#warmKinds.isEmpty, hasQuota })
    const way = [variant.name, hasQuota && point.workload.name, point.beside?.workload.name].join()
    if (point.warmingMsMax === 0 || !this.#warmKinds.add(point, way)) return null
    const { progress, tools, signal } = this.#options
    progress.doing(`warming up: ${labelOf(point)}`)
    this.#limit(running, null)
    const processes = await running.processes()
    const cpuSeconds = () => processes.reduce((sum, { pid }) => sum + (tools.cpuSeconds(pid) ?? 0), 0)
    return warmUp(
      async (measureMs) => {
        const before = cpuSeconds()
        // Tolerate errors, because a system that has just started may answer nothing during a whole step of
        // the warm-up.
        const task = { ...taskOf(point, variant.target, SEED), warmUpMs: 0, measureMs, tolerateErrors: true }
        const [load] = await Promise.all([
          tools.measure(task, { signal }),
          point.beside && tools.measure({ ...task, ...point.beside }, { signal, isBeside: true }),
        ])
        const operations = Math.max(1, load.perSecond * load.seconds)
        return ((cpuSeconds() - before + load.clientCpuSeconds) * 1e6) / operations
      },
      { msMin, msMax: point.warmingMsMax },
    )
  }

  async #fill(point: PlannedPoint, variant: Variant): Promise<void> {
    if (this.#loaded !== null && !needsLoading(this.#loaded, point.workload)) return
    const { progress, tools, signal } = this.#options
    progress.doing(`loading ${point.workload.recordCount.toLocaleString('en')} records`)
    await tools.load(variant.target, point.workload, signal)
    this.#loaded = point.workload
  }

  async #measure(running: RunningSystem, point: PlannedPoint, variant: Variant): Promise<void> {
    const { progress, signal, store } = this.#options
    const warmed = await this.#warm(running, point, variant)
    this.#limit(running, point.quotaPercent)
    progress.doing(`${labelOf(point)}${point.variants === 'all' ? `, ${variant.name}` : ''}`)
    const measureMs = Math.max(point.measureMs, Math.min((warmed?.ms ?? 0) + 100, point.warmingMsMax))
    const measured = await this.#underLoad(running, { ...point, measureMs }, variant)
    if (signal.aborted) return
    for (const experiment of point.experiments) {
      const record = { ...this.#identityOf(point, experiment, variant), level: variant.level }
      store.addRun(record, { ...measured.run, ...(warmed && { warmUp: warmed }) })
      if (experiment === point.experiments[0]) progress.measured(record, measured.run)
      if (point.beside === null || measured.beside === null) continue
      const nothing = { serverCpuSeconds: {}, traffic: null, events: [] }
      store.addRun({ ...record, ...point.beside }, { load: measured.beside, ...nothing })
    }
    this.#measured++
    this.#sayWhereTooSlow(point, variant, measured.run)
    store.save()
    this.#spentMs += pointMs(point)
    progress.spent(pointMs(point))
  }

  async #underLoad(
    running: RunningSystem,
    point: PlannedPoint,
    variant: Variant,
  ): Promise<{ run: Run; beside: LoadResult | null }> {
    const { tools, signal } = this.#options
    const task = taskOf(point, variant.target, SEED + this.#visit.round)
    const processes = await running.processes()
    let beganMs = 0
    let before: Promise<Snapshot> | null = null
    // Cancels the planned kill and the concurrent second load when the measurement ends.
    const stopping = new AbortController()
    const both = AbortSignal.any([signal, stopping.signal])
    const faults = this.#inject(running, point, both)
    const beside =
      point.beside === null
        ? Promise.resolve(null)
        : tools.measure(
            { ...task, ...point.beside, seed: task.seed + 1000 },
            { signal: both, isBeside: true },
          )
    for (const promise of [faults, beside]) promise.catch(() => {}) // avoids unhandled rejections
    try {
      const load = await tools.measure(task, {
        signal,
        onSpan: () => {
          beganMs = tools.nowMs()
          before = this.#snapshot(running, processes)
          before.catch(() => {})
        },
      })
      const other = await beside
      if (load.errors > 0 && !task.tolerateErrors)
        throw new Error(`${load.errors} operations failed, the first with: ${load.firstError}`)
      const now = point.fault === null ? processes : await running.processes()
      const after = await this.#snapshot(running, now)
      const difference = between((await before) ?? after, after)
      const serverMemoryBytes = this.#memoryOf(now)
      const events = (await faults).map(({ at, what }) => ({ atMs: Math.round(at - beganMs), what }))
      return { run: { load, ...difference, serverMemoryBytes, events }, beside: other }
    } finally {
      stopping.abort()
      await Promise.allSettled([faults, beside])
    }
  }

  async #inject(
    running: RunningSystem,
    { fault, warmUpMs }: PlannedPoint,
    signal: AbortSignal,
  ): Promise<{ at: number; what: string }[]> {
    const { tools } = this.#options
    if (fault === null) return []
    const events: { at: number; what: string }[] = []
    await tools.wait(warmUpMs + fault.killAtMs, signal)
    if (signal.aborted) return events
    const victim = (await running.processes()).find(({ part }) => part === fault.part)
    if (victim === undefined) {
      this.#problem(`no process plays the ${fault.part} that could be killed`)
      return events
    }
    events.push({ at: tools.nowMs(), what: `${victim.name} (${fault.part}) killed` })
    await running.kill(victim.name)
    await tools.wait(fault.restartAtMs - fault.killAtMs, signal)
    if (signal.aborted) return events
    events.push({ at: tools.nowMs(), what: `${victim.name} restarted` })
    await running.restart(victim.name)
    return events
  }

  async #snapshot(running: RunningSystem, processes: Processes): Promise<Snapshot> {
    const { tools } = this.#options
    const cpuSeconds = new Map(processes.map(({ name, pid }) => [name, tools.cpuSeconds(pid)]))
    // Do not ask for the traffic counters while the servers' CPU is limited. Answering that request would use
    // much of a server's small CPU quota.
    return { cpuSeconds, traffic: this.#quotaPercent === null ? await running.traffic() : null }
  }

  #memoryOf(processes: Processes): number | null {
    const all = processes.map(({ pid }) => this.#options.tools.memoryBytes(pid))
    return all.includes(null) ? null : all.reduce<number>((sum, bytes) => sum + (bytes ?? 0), 0)
  }

  #sayWhereTooSlow({ loop }: PlannedPoint, variant: Variant, { load }: Run): void {
    if (loop.type !== 'open' || load.perSecond >= REACHED * loop.perSecond) return
    const [asked, got] = [loop.perSecond, Math.round(load.perSecond)].map((rate) => rate.toLocaleString('en'))
    this.#problem(`${asked} operations a second were not reached (${variant.name}): ${got}`)
  }

  /** Describes the system and its configuration, for the report of a problem. */
  #where(): string {
    const { replicas, chains, round } = this.#visit
    return [
      `round ${round}`,
      ...(replicas === 3 ? [] : [`${replicas} replicas`]),
      ...(chains === 1 ? [] : [`${chains} chains`]),
    ].join(', ')
  }

  #problem(what: string): void {
    this.#options.store.addProblem(this.#system.title, what)
    this.#options.progress.problem(this.#system.title, what)
  }
}

type Processes = Awaited<ReturnType<RunningSystem['processes']>>

interface Snapshot {
  readonly cpuSeconds: ReadonlyMap<string, number | null>
  readonly traffic: Run['traffic']
}

/**
 * Returns the CPU time and the traffic between two readings of the counters. A process that was restarted has
 * a new pid, and its CPU time starts at zero.
 */
function between(before: Snapshot, after: Snapshot): Pick<Run, 'serverCpuSeconds' | 'traffic'> {
  const cpu = [...after.cpuSeconds].flatMap(([name, seconds]) =>
    seconds === null ? [] : [[name, Math.max(0, seconds - (before.cpuSeconds.get(name) ?? 0))]],
  )
  const [old, now] = [before.traffic, after.traffic]
  const traffic =
    old === null || now === null
      ? null
      : {
          messages: Math.max(0, now.messages - old.messages),
          bytes: Math.max(0, now.bytes - old.bytes),
          syncs: Math.max(0, now.syncs - old.syncs),
        }
  return { serverCpuSeconds: Object.fromEntries(cpu), traffic }
}

function variantsFor(
  { workload, variants: wanted }: PlannedPoint,
  variants: readonly Variant[],
): readonly Variant[] {
  const way = wanted === 'attached' ? variants.find(({ attached }) => attached !== undefined) : undefined
  if (way?.attached) return [{ ...way, target: { kind: 'clients', clients: way.attached } }]
  // The read mode (such as "any replica") does not affect a workload without reads, so use only one mode.
  return wanted === 'all' && readShare(workload) > 0 ? variants : variants.slice(0, 1)
}

export const loopText = (loop: Loop): string =>
  loop.type === 'closed' ? `${loop.outstanding} outstanding` : `${loop.perSecond}/s`

function labelOf({ workload, loop, x, experiments }: PlannedPoint): string {
  const size = experiments.includes('value-size') ? `, ${workload.valueBytes} B` : ''
  return `${workload.name}${size}, ${loopText(loop)}${x === null ? '' : ` (${x})`}`
}

/** Returns only the first lines of an error, because it may include a long server log. */
function messageOf(error: unknown): string {
  const message = error instanceof Error ? error.message : String(error)
  return message.length > 400 ? `${message.slice(0, 400)}…` : message
}

/** Summarizes a plan in one line. */
export function planText(plan: Plan, ms: number): string {
  const systems = new Set(plan.visits.map(({ system }) => system)).size
  const points = plan.visits.reduce((sum, { points }) => sum + points.length, 0)
  return `${systems} systems, ${points} points in ${plan.visits.length} visits, ${plan.rounds} rounds: about ${durationText(ms)}`
}
