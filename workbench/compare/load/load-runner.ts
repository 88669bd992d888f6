/** What a generated load (slice-load.ts) and a replayed one (trace-replay.ts) have in common. */
import type { WorkloadOperationGenerator } from '../workload/operation-generator.ts'
import type { LoadSpec } from './load-spec.ts'
import type { SliceFigures } from './tally.ts'

/** Sends the requests of one slice, and counts them. */
export interface LoadRunner {
  start(): void
  /**
   * The time at which the next request of an open loop is due, or infinity if none is left. The caller must
   * call `issueDue` at that time.
   */
  readonly nextDueMs: number
  /** Sends the requests of an open loop that are due, as far as their clients have room. */
  issueDue(): void
  /** Whether the measurement is over, and all requests have ended or have been given up. */
  readonly isDrained: boolean
  /** The number of requests that have no answer yet. */
  readonly inFlight: number
  /** The number of requests that have succeeded, also before and after the measurement. */
  readonly succeeded: number
  readonly firstError: string | null
  /** Ends the load, if it has not ended by itself, and returns its figures. */
  finish(): SliceFigures
}

export interface LoadClock {
  now(): number
  after(ms: number, callback: () => void): void
}

export interface LoadRunnerOptions {
  /** The source of the operations. Default: a new one from the load's workload and seed. */
  readonly generator?: WorkloadOperationGenerator
  /** Called when the lead-in ends. */
  readonly onBegin?: () => void
  /** Called when the measurement ends. Some requests are still in flight then. */
  readonly onEnd?: () => void
  /** Called when `isDrained` becomes true. */
  readonly onDrained?: () => void
}

/** A real timer cannot wait for less than this. */
export const TIMER_RESOLUTION_MS = 1
/** The limit for the values that one client of an open loop has in flight. A client accepts 48 MiB. */
export const WRITTEN_BYTES_MAX = 32e6
/** The wait for the last answers ends when none has come for this long, plus the lead-in. */
const DRAIN_TIMEOUT_MS = 2000

/** Calls `giveUp` once no answer has come for a long time. That also happens after the last answer. */
export function whenAnswersStop(
  load: LoadSpec,
  clock: LoadClock,
  runner: { lastAnswerMs(): number; giveUp(): void },
): void {
  const leftMs = runner.lastAnswerMs() + DRAIN_TIMEOUT_MS + load.leadInMs - clock.now()
  if (leftMs < TIMER_RESOLUTION_MS) runner.giveUp()
  else clock.after(leftMs, () => whenAnswersStop(load, clock, runner))
}
