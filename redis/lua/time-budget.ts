import { BatchAbortedError } from '../resp/reply-error.ts'
import type { ScriptTimer } from './script-timer.ts'

/** The interpreter has stopped a script, which has used up its time or its memory. */
export class ScriptLimitError extends BatchAbortedError {}

/** A script was interrupted because the machine gave it little CPU time. Another run may succeed. */
export class ScriptCpuStarvedError extends ScriptLimitError {}

/**
 * The CPU time limit for all scripts of one request, including the Redis commands that they call. Other
 * clients wait while the scripts run.
 */
const SCRIPT_MS_MAX = 90
/** The CPU time is read this often. Most scripts end before it is read for the first time. */
const MS_BETWEEN_READINGS = 2
const TOO_LONG = `ERR the script has run for more than ${SCRIPT_MS_MAX} ms and was stopped; it has changed nothing`

/**
 * The remaining time for the scripts of one request. It counts CPU time, so a busy machine does not stop a
 * script.
 */
export class ScriptCpuTimeBudget {
  readonly #timer: ScriptTimer
  readonly #onUsed: (ms: number) => void
  #usedMs = 0
  /** The thread's CPU time when it was last measured, or null if it has not been measured yet. */
  #cpuMs: number | null = null
  /** When the CPU time must be measured next, or null before the first call of `check`. */
  #readsAtMs: number | null = null

  /**
   * @param onUsed - is called repeatedly with the milliseconds used since its last call. An exception from it
   * ends the script.
   */
  constructor(timer: ScriptTimer, onUsed: (ms: number) => void = () => {}) {
    this.#timer = timer
    this.#onUsed = onUsed
  }

  /** @throws {ScriptLimitError} no time is left. */
  check(): void {
    const nowMs = this.#timer.nowMs()
    this.#readsAtMs ??= nowMs + MS_BETWEEN_READINGS
    if (nowMs < this.#readsAtMs && this.#usedMs <= SCRIPT_MS_MAX) return
    this.#readsAtMs = nowMs + MS_BETWEEN_READINGS
    this.#read()
  }

  /**
   * Runs work that never calls `check`, and interrupts it when the time is up. The interruption can come
   * between any two statements, so the work must change nothing that outlives the interpreter.
   *
   * @throws {ScriptLimitError} it was interrupted.
   */
  interruptible(work: () => number): number {
    this.#read()
    const result = this.#timer.runFor(SCRIPT_MS_MAX + 1 - this.#usedMs, work)
    if (result !== null) return result
    this.#read()
    throw new (this.#usedMs < SCRIPT_MS_MAX / 2 ? ScriptCpuStarvedError : ScriptLimitError)(TOO_LONG)
  }

  #read(): void {
    const cpuMs = this.#timer.cpuMs()
    const ms = cpuMs - (this.#cpuMs ?? cpuMs)
    this.#cpuMs = cpuMs
    this.#usedMs += ms
    if (this.#usedMs > SCRIPT_MS_MAX) throw new ScriptLimitError(TOO_LONG)
    this.#onUsed(ms)
  }
}
