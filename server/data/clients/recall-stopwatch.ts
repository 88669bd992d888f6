/**
 * Measures how much of a write's wait a client has caused. The rest is the head's own delay.
 *
 * A recall is the head's request that a client return a delegation. While a recall is open, a timer divides
 * the time into short steps. A step counts for at most `COUNTED_STEP_MS_MAX`, so a stall of this server adds
 * only one step, however long it lasts. A step does not count for a client that is waiting for this server.
 */
import { CACHE_DELEGATION_MS_MAX } from '../../../protocol/leases.ts'
import type { DataServerEnvironment } from '../environment.ts'

const STEP_MS = 10
/** The most time that one step counts for. Even an idle process runs its timers a little late. */
const COUNTED_STEP_MS_MAX = STEP_MS + 2
/** The number of steps that are kept. No recall lasts longer than a delegation. */
const STEPS_MAX = CACHE_DELEGATION_MS_MAX / STEP_MS

interface Step {
  readonly fromMs: number
  /** The end of the part of the step that counts. */
  toMs: number
  /** The clients that were waiting for this server when the step ended. Null if not recorded. */
  excused: ReadonlySet<string> | null
}

interface ServerForStopwatch {
  readonly environment: Pick<DataServerEnvironment, 'clock' | 'timers'>
  hasOpenRecalls(): boolean
  /** Returns the clients for which this server has put off work since the given time. */
  unservedClients(sinceMs: number): readonly string[]
}

export class RecallStopwatch {
  readonly #server: ServerForStopwatch
  /** The latest steps, the newest first. */
  readonly #steps: Step[] = []
  #isRunning = false

  constructor(server: ServerForStopwatch) {
    this.#server = server
  }

  /** Starts the stopwatch, unless it is running. It stops by itself when no recall is open. */
  start(): void {
    if (this.#isRunning) return
    this.#isRunning = true
    const { clock, timers } = this.#server.environment
    const fromMs = clock.nowMs()
    const step: Step = { fromMs, toMs: fromMs + COUNTED_STEP_MS_MAX, excused: null }
    if (this.#steps.unshift(step) > STEPS_MAX) this.#steps.pop()
    timers.after(STEP_MS, () => this.#endStep(step)).unref?.()
  }

  #endStep(step: Step): void {
    step.toMs = Math.min(step.toMs, this.#server.environment.clock.nowMs())
    this.#isRunning = false
    if (!this.#server.hasOpenRecalls()) return
    step.excused = new Set(this.#server.unservedClients(step.fromMs))
    this.start()
  }

  /** Returns how much of a wait the client has caused: the time in which this server was ready for it. */
  causedMs(client: string, { fromMs, toMs }: { fromMs: number; toMs: number }): number {
    let ms = 0
    for (const step of this.#steps) {
      if (step.toMs <= fromMs) break
      if (step.excused?.has(client)) continue
      ms += Math.max(0, Math.min(step.toMs, toMs) - Math.max(step.fromMs, fromMs))
    }
    return ms
  }
}
