import type { Loop, OpenLoopSummary } from './task.ts'

/** Tolerance, in operations, so that floating-point rounding neither loses nor adds an operation. */
const ROUNDING = 5e-4

/**
 * The schedule of an open loop: one operation is due every `1 / perSecond` seconds, whether or not earlier
 * ones have completed. All times are milliseconds on the same clock.
 */
export class OpenSchedule {
  readonly #startMs: number
  readonly #periodMs: number
  readonly #outstandingMax: number
  /**
   * Operations are numbered from 0. `#first` is the first one that is measured, after the warm-up. `#end` is
   * one more than the last one that is measured.
   */
  readonly #first: number
  readonly #end: number
  /** Number of the operation that begins next. */
  #next = 0
  /** Operations numbered below this value had to wait, because too many operations were in flight. */
  #heldBelow = 0
  #overrun = 0
  /** The number of measured operations (those after the warm-up) that have been answered or have failed. */
  ended = 0

  constructor(loop: Loop & { type: 'open' }, startMs: number, span: { warmUpMs: number; measureMs: number }) {
    this.#startMs = startMs
    this.#periodMs = 1000 / loop.perSecond
    this.#outstandingMax = loop.outstandingMax
    this.#first = Math.ceil(span.warmUpMs / this.#periodMs - ROUNDING)
    this.#end = Math.ceil((span.warmUpMs + span.measureMs) / this.#periodMs - ROUNDING)
  }

  /** True if the operation that was due at `dueMs` is measured, and false if it belongs to the warm-up. */
  isIn(dueMs: number): boolean {
    return Math.round((dueMs - this.#startMs) / this.#periodMs) >= this.#first
  }

  /** True once all operations that were due before the end of the measurement have begun. */
  get isExhausted(): boolean {
    return this.#next >= this.#end
  }

  /**
   * Takes the next operation and returns its due time. Returns null if none is due or too many are in flight.
   */
  take(nowMs: number, inFlight: number): number | null {
    if (this.#startMs + this.#next * this.#periodMs > nowMs) return null
    if (inFlight < this.#outstandingMax) return this.skip()
    this.#heldBelow = Math.floor((nowMs - this.#startMs) / this.#periodMs) + 1
    return null
  }

  /** Takes the next operation even if it is not due yet. Returns its due time, or null if none is left. */
  skip(): number | null {
    if (this.isExhausted) return null
    if (this.#next >= this.#first && this.#next < this.#heldBelow) this.#overrun++
    return this.#startMs + this.#next++ * this.#periodMs
  }

  summary(): OpenLoopSummary {
    const due = this.#end - this.#first
    return { due, overrun: this.#overrun, unanswered: due - this.ended }
  }
}
