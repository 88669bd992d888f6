import type { EventLoop } from '../protocol/timers.ts'

/**
 * Notices that the machine has slept. Sleep stops the monotonic clock and not the wall clock, so afterwards
 * the wall clock has gained time. If somebody sets the wall clock ahead, that looks the same, which is
 * harmless.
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

/** A shorter sleep is covered by the share of a delegation that the client does not use. */
const UNNOTICED_MS = 50
