import { SuspendDetector } from '../../../protocol/suspend-detector.ts'
import type { TimerHandle, Timers } from '../../../protocol/timers.ts'
import type { Rng } from './rng.ts'
import type { VirtualTimeScheduler } from './scheduler.ts'
import type { HashedEventTrace } from './trace.ts'

/** Wall clock at the beginning of every run. */
const WALL_START_MS = 1_700_000_000_000
/** Default time window in which events are handled by the same event-loop iteration. */
const ITERATION_US = 20
/**
 * Limit on consecutive iterations at the same virtual time. Exceeding it indicates an endless loop. A queue
 * that handles one item per iteration can need more than a thousand iterations.
 */
const ITERATIONS_MAX = 20_000

/** The reason why a process is paused: a signal, or a suspension of its machine. */
type PauseReason = 'pause' | 'suspend'

/** The parts that all processes of one simulation share. */
export interface SimKernelServices {
  readonly scheduler: VirtualTimeScheduler
  readonly trace: HashedEventTrace
  /**
   * Events that arrive within this time are handled by the same iteration. With 0, each event is a separate
   * iteration, which saves one scheduler event. Default: 20.
   */
  readonly iterationUs?: number
  /** An unexpected error was thrown: a broken invariant or another bug. The process has ended. */
  onBug(process: SimProcess, error: unknown): void
  /** A hook for invariant checks. It is called each time that a process has run an action. */
  afterAction?(process: SimProcess): void
}

/**
 * A process of a simulated cluster. It can crash and restart, pause while its clock keeps running, or be
 * slow, and its clock has its own rate. Its code runs in *actions* (see `run`). Work that an incarnation has
 * scheduled is cancelled when that incarnation ends.
 */
export class SimProcess {
  readonly name: string
  readonly kernel: SimKernelServices
  readonly rng: Rng
  /** Number of this incarnation. Callbacks of earlier incarnations do nothing. */
  incarnation = 0
  /**
   * If true, any action of this process may resolve or reject promises. The scheduler then runs promise
   * callbacks after each action.
   */
  usesPromises = false
  #alive = false
  #crashCallbacks: (() => void)[] = []
  /** The actions that wait for `resume`, or null if the process is not paused. */
  #pausedActions: (() => void)[] | null = null
  readonly #pauseReasons = new Set<PauseReason>()
  #throttle: { readonly runUs: number; readonly everyUs: number } | null = null
  #cpuUs = 0
  /** The true time at which the current suspension began, or null if the machine is awake. */
  #suspendedSinceUs: number | null = null
  /** The length of all suspensions that have ended. */
  #suspendedUs = 0
  /** The time of the monotonic clock at the last suspension, or null if this incarnation has had none. */
  suspendedAtMs: number | null = null
  /** The process is busy or throttled until this time. */
  #busyUntilUs = 0
  #costUs = 0
  #clockRate = 1
  /** The monotonic clock and `awakeUs`, when the rate of the clock last changed. */
  #clockUs = 0
  #clockSinceUs = 0
  #wallSkewMs = 0
  /**
   * The lowest skew of any wall time that this process has used, compared with `unskewedWallMs`. It is
   * negative if such a time was behind, and otherwise 0.
   */
  leastWallSkewMs = 0
  readonly #iterationUs: number
  #iterationEndCallbacks: (() => void)[] = []
  /**
   * True while the process runs an action. If `iterationUs` is 0, the event-loop iteration ends
   * as soon as that action returns.
   */
  #isInAction = false

  constructor(kernel: SimKernelServices, name: string, rng: Rng) {
    this.kernel = kernel
    this.#iterationUs = kernel.iterationUs ?? ITERATION_US
    this.name = name
    this.rng = rng
  }

  get alive(): boolean {
    return this.#alive
  }

  get paused(): boolean {
    return this.#pausedActions !== null
  }

  /** Additional time that it takes the process to handle anything. */
  get costUs(): number {
    return this.#costUs
  }

  /** Whether the process runs, and at its full speed. */
  get isHealthy(): boolean {
    return this.#alive && this.#pausedActions === null && this.#costUs === 0 && this.#throttle === null
  }

  /** The CPU time that the process has used. Work takes no time, except through `slowDown` and `occupy`. */
  cpuMs(): number {
    return this.#cpuUs / 1000
  }

  // Starting and crashing.

  /** Begins an incarnation. `main` builds the process from what the disks hold. */
  start(main: () => void): void {
    if (this.#alive) throw new Error(`${this.name} is running already`)
    this.#alive = true
    this.incarnation++
    this.note('start')
    this.#runGuarded(main)
  }

  /**
   * Ends this incarnation abruptly: the process writes and sends nothing more. Its connections and disks are
   * notified, and behave as the operating system would.
   */
  crash(why = 'crash'): void {
    if (!this.#alive) return
    this.note(why)
    this.#alive = false
    this.#pausedActions = null
    this.#pauseReasons.clear()
    this.wake()
    this.suspendedAtMs = null
    this.#throttle = null
    this.#iterationEndCallbacks = []
    this.#busyUntilUs = 0
    this.#costUs = 0
    for (const callback of this.#crashCallbacks.splice(0)) callback()
  }

  /** Registers a function that is called once, when this incarnation ends. */
  onCrash(callback: () => void): void {
    this.#crashCallbacks.push(callback)
  }

  /** Pauses the process. Events wait until `resume`; the clock runs on. */
  pause(reason: PauseReason = 'pause'): void {
    if (!this.#alive || this.#pauseReasons.has(reason)) return
    this.note(reason)
    this.#pauseReasons.add(reason)
    this.#pausedActions ??= []
  }

  /** Ends one reason for a pause. The process continues if no other reason is left. */
  resume(reason: PauseReason = 'pause'): void {
    const waitingActions = this.#pausedActions
    this.#pauseReasons.delete(reason)
    if (waitingActions === null || this.#pauseReasons.size > 0) return
    this.note('resume')
    this.#pausedActions = null
    for (const action of waitingActions) this.run(action)
  }

  /** Suspends the machine until `wake`. The process and its monotonic clock stop, but not its wall clock. */
  suspend(): void {
    if (!this.#alive || this.#suspendedSinceUs !== null) return
    this.#suspendedSinceUs = this.kernel.scheduler.nowUs
    this.suspendedAtMs = this.nowMs()
    this.pause('suspend')
  }

  /** Ends a suspension, if there is one. */
  wake(): void {
    if (this.#suspendedSinceUs === null) return
    // The clock gains a microsecond, so that observers can tell the times before and after the suspension.
    this.#suspendedUs += this.kernel.scheduler.nowUs - this.#suspendedSinceUs - 1
    this.#suspendedSinceUs = null
    this.resume('suspend')
  }

  /**
   * Lets the process run only in the first `runMs` of every `everyMs`, as a tight CPU quota does. It is then
   * slow although it uses little CPU.
   */
  throttle(runMs: number, everyMs: number): void {
    if (this.#alive) this.#throttle = { runUs: runMs * 1000, everyUs: everyMs * 1000 }
  }

  unthrottle(): void {
    this.#throttle = null
  }

  /** Overloads the process: every event takes this much more CPU time. 0 restores the normal speed. */
  slowDown(costUs: number): void {
    this.#costUs = costUs
    this.note('cost', () => `${costUs} us`)
  }

  /**
   * Keeps the process busy for this long, after the work that it already has. Later events wait.
   * @returns the time at which this work begins.
   */
  occupy(us: number): number {
    this.#cpuUs += us
    const fromUs = Math.max(this.#busyUntilUs, this.kernel.scheduler.nowUs)
    this.#busyUntilUs = fromUs + us
    return fromUs
  }

  /** The time for which the process will still be busy. */
  get busyForUs(): number {
    return Math.max(0, this.#busyUntilUs - this.kernel.scheduler.nowUs)
  }

  /**
   * Runs an action in the middle of long work: after the work that `occupy` has added so far, and before any
   * that it adds later. The action is dropped if the process is paused or has ended by then.
   */
  runDuringWork(action: () => void): void {
    const { incarnation } = this
    this.kernel.scheduler.after(this.busyForUs, () => {
      if (this.incarnation === incarnation && this.#alive && this.#pausedActions === null)
        this.#runGuarded(action)
    })
  }

  /**
   * Does work in a pool thread, which goes on while the process is paused or busy. The process gets the
   * result as soon as it runs. If the incarnation ends first, the promise never settles.
   *
   * @param wait - simulates the duration of the work. When it calls `end`, `work` runs.
   */
  async inPoolThread<Result>(work: () => Result, wait: (end: () => void) => void): Promise<Result> {
    const { incarnation } = this
    const hasEnded = () => this.incarnation !== incarnation || !this.#alive
    const outcome = await new Promise<{ result: Result } | { error: unknown }>((resolve) =>
      wait(() => {
        if (hasEnded()) return
        const workOutcome = attempt(work)
        this.run(() => {
          resolve(workOutcome)
          this.kernel.scheduler.expectPromises(() => hasEnded() || this.kernel.afterAction?.(this))
        })
      }),
    )
    // The event that has resolved the promise may have gone on to crash the process.
    if (hasEnded()) return new Promise(() => {})
    if ('error' in outcome) throw outcome.error
    return outcome.result
  }

  // Running actions.

  /**
   * Runs an action now, or as soon as the process is no longer paused or busy. If the incarnation ends first,
   * the action is dropped. An exception crashes the process and is reported as a bug.
   */
  run(action: () => void): void {
    if (!this.#alive) return
    if (this.#pausedActions !== null) {
      this.#pausedActions.push(action)
      return
    }
    const { nowUs } = this.kernel.scheduler
    if (this.#throttle !== null) {
      const { runUs, everyUs } = this.#throttle
      const phaseUs = nowUs % everyUs
      if (phaseUs >= runUs) this.#busyUntilUs = Math.max(this.#busyUntilUs, nowUs - phaseUs + everyUs)
    }
    if (this.#costUs === 0 && this.#busyUntilUs <= nowUs) {
      this.#runGuarded(action)
      return
    }
    this.#busyUntilUs = Math.max(this.#busyUntilUs, nowUs) + this.#costUs
    const { incarnation, costUs } = this
    this.kernel.scheduler.at(this.#busyUntilUs, () => {
      if (this.incarnation !== incarnation || !this.#alive) return
      this.#cpuUs += costUs
      if (this.#pausedActions !== null) this.#pausedActions.push(action)
      else this.#runGuarded(action)
    })
  }

  #runGuarded(action: () => void): void {
    const outermost = !this.#isInAction
    this.#isInAction = true
    if (this.usesPromises) this.kernel.scheduler.expectPromises()
    try {
      action()
      this.kernel.afterAction?.(this)
      if (outermost && this.#iterationUs === 0 && this.#iterationEndCallbacks.length > 0)
        this.#endIterationsUntilIdle()
    } catch (error) {
      this.bug(error)
    } finally {
      if (outermost) this.#isInAction = false
    }
  }

  /** Ends the process after an unexpected error, as production does. */
  bug(error: unknown): void {
    if (this.#alive) this.crash('bug')
    this.kernel.onBug(this, error)
  }

  /**
   * Calls `run` at the end of the current event-loop iteration, after all events that arrive at about this
   * moment. A function that is passed twice in one iteration is called once.
   */
  atIterationEnd(run: () => void): void {
    if (!this.#alive || this.#iterationEndCallbacks.includes(run)) return
    this.#iterationEndCallbacks.push(run)
    if (this.#iterationEndCallbacks.length > 1 || (this.#isInAction && this.#iterationUs === 0)) return
    const { incarnation } = this
    this.kernel.scheduler.after(this.#iterationUs, () => {
      if (this.incarnation === incarnation) this.run(this.#endIteration)
    })
  }

  readonly #endIteration = (): void => {
    const { incarnation } = this
    const callbacks = this.#iterationEndCallbacks
    this.#iterationEndCallbacks = []
    for (const callback of callbacks) {
      if (this.incarnation !== incarnation || !this.#alive) return
      callback()
    }
  }

  #endIterationsUntilIdle(): void {
    for (let iterations = 0; this.#iterationEndCallbacks.length > 0; iterations++) {
      if (iterations === ITERATIONS_MAX)
        throw new Error(`${this.name}: endless loop, ${iterations} iterations at the same time`)
      this.#endIteration()
      this.kernel.afterAction?.(this)
    }
  }

  // Time.

  /** The true time since the run began, minus the time for which the machine was suspended. */
  get awakeUs(): number {
    return (this.#suspendedSinceUs ?? this.kernel.scheduler.nowUs) - this.#suspendedUs
  }

  /** Time in ms on the process's own monotonic clock. */
  nowMs(): number {
    return (this.#clockUs + (this.awakeUs - this.#clockSinceUs) * this.#clockRate) / 1000
  }

  wallMs(): number {
    return this.unskewedWallMs() + this.#wallSkewMs
  }

  /** Returns the wall clock's time without any injected skew. */
  unskewedWallMs(): number {
    const suspendedMs = (this.kernel.scheduler.nowUs - this.awakeUs) / 1000
    return Math.floor(WALL_START_MS + this.nowMs() + suspendedMs)
  }

  /** Creates the clock with which production code measures leases. It reads `nowMs` and `wallMs`. */
  newClock(): SuspendDetector {
    return new SuspendDetector({ monotonicMs: () => this.nowMs(), wallMs: () => this.wallMs() })
  }

  get clockRate(): number {
    return this.#clockRate
  }

  /** Sets the rate of the process's clock: 1.1 is faster than true time, 0.9 slower. */
  setClockRate(rate: number): void {
    const { awakeUs } = this
    this.#clockUs += (awakeUs - this.#clockSinceUs) * this.#clockRate
    this.#clockSinceUs = awakeUs
    this.#clockRate = rate
    this.note('clock rate', () => `${rate}`)
  }

  /** Records in `leastWallSkewMs` that the process uses a time that is `offsetMs` behind its `wallMs`. */
  noteWallOffset(offsetMs: number): void {
    this.leastWallSkewMs = Math.min(this.leastWallSkewMs, this.#wallSkewMs - Math.ceil(offsetMs))
  }

  /** Makes the wall clock jump forward by `ms`, or back if that is negative. */
  skewWallClock(ms: number): void {
    this.#wallSkewMs += Math.round(ms)
    this.leastWallSkewMs = Math.min(this.leastWallSkewMs, this.#wallSkewMs)
  }

  /**
   * Timers of this incarnation for synchronous code. They end with the incarnation, wait while the process is
   * paused, and run by its own clock.
   */
  readonly timers: Timers = this.#createTimers({ usesPromises: false })

  /** Timers of this incarnation for code that works with promises. */
  readonly promiseTimers: Timers = this.#createTimers({ usesPromises: true })

  #createTimers({ usesPromises }: Pick<TimerOptions, 'usesPromises'>): Timers {
    return {
      nowMs: () => this.nowMs(),
      after: (ms, run) => new ProcessTimer(this, { ms, run, repeats: false, usesPromises }),
      every: (ms, run) => new ProcessTimer(this, { ms, run, repeats: true, usesPromises }),
    }
  }

  /** Adds an event of this process to the trace. */
  note(what: string, details?: () => string): void {
    this.kernel.trace.add(this.kernel.scheduler.nowUs, this.name, what, details)
  }
}

function attempt<Result>(work: () => Result): { result: Result } | { error: unknown } {
  try {
    return { result: work() }
  } catch (error) {
    return { error }
  }
}

interface TimerOptions {
  readonly ms: number
  readonly run: () => void
  readonly repeats: boolean
  /**
   * Whether the timer's callback may resolve or reject promises, so that the scheduler must run their
   * callbacks afterwards.
   */
  readonly usesPromises: boolean
}

/**
 * A timer of one incarnation, which runs by the process's own clock. A repeating timer reuses this object,
 * because timers are the most frequent events of a run.
 */
class ProcessTimer implements TimerHandle {
  readonly #process: SimProcess
  readonly #incarnation: number
  readonly #options: TimerOptions
  #cancelled = false
  #pending: TimerHandle
  /** The time at which the timer is due, by the process's `awakeUs`. */
  #dueUs = 0

  constructor(process: SimProcess, options: TimerOptions) {
    this.#process = process
    this.#incarnation = process.incarnation
    this.#options = options
    this.#pending = this.#schedule()
  }

  cancel(): void {
    this.#cancelled = true
    this.#pending.cancel()
  }

  #schedule(): TimerHandle {
    const { kernel, clockRate, awakeUs } = this.#process
    const us = Math.max(1, (this.#options.ms * 1000) / clockRate)
    this.#dueUs = awakeUs + us
    return kernel.scheduler.after(us, this.#fire)
  }

  readonly #fire = (): void => {
    if (this.#process.incarnation === this.#incarnation) this.#process.run(this.#act)
  }

  readonly #act = (): void => {
    if (this.#cancelled) return
    // A suspension of the machine postpones its timers.
    const leftUs = this.#dueUs - this.#process.awakeUs
    if (leftUs >= 1) {
      this.#pending = this.#process.kernel.scheduler.after(leftUs, this.#fire)
      return
    }
    const { run, repeats, usesPromises } = this.#options
    // If the process was paused, the ticks that it missed are not repeated. The timer fires only once for all
    // of them.
    if (repeats) this.#pending = this.#schedule()
    run()
    if (usesPromises) this.#process.kernel.scheduler.expectPromises()
  }
}
