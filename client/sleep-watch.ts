import type { EventLoop } from '../protocol/timers.ts'

/**
 * Detects that the machine was suspended. A suspension stops the monotonic clock but not the wall clock, so
 * the wall clock gets ahead of the monotonic one. Setting the wall clock forward is mistaken for a
 * suspension, which is harmless.
 */
export class SleepWatch {
  readonly #loop: EventLoop
  #monotonicMs: number
  #wallMs: number

  constructor(loop: EventLoop) {
    this.#loop = loop
    this.#monotonicMs = loop.timers.nowMs()
    this.#wallMs = loop.wallMs()
  }

  /** @returns whether the machine has slept since the last call. */
  hasSlept(monotonicMs: number): boolean {
    const wallMs = this.#loop.wallMs()
    const gainedMs = wallMs - this.#wallMs - (monotonicMs - this.#monotonicMs)
    this.#monotonicMs = monotonicMs
    this.#wallMs = wallMs
    return gainedMs > UNNOTICED_MS
  }
}

/**
 * A suspension of the machine is ignored if it is shorter than this. That is safe for the read cache, because
 * the client ends each lease on a cached key early, by more than this time.
 */
const UNNOTICED_MS = 50
