/**
 * Notices that this process has not run for so long that clients may have given up on it
 * (docs/internals/health.md#a-server-that-was-paused). A busy process is late too, but it uses CPU time.
 */
import type { DataServerEnvironment } from '../environment.ts'
import { HEALTH_LIMITS } from './limits.ts'

/** Reading the CPU time is a system call, so a sample is kept for this long. */
const SAMPLE_EVERY_MS = 10

export class PauseDetector {
  readonly #environment: Pick<DataServerEnvironment, 'clock' | 'cpuMs'>
  #sample: { readonly nowMs: number; readonly wallMs: number; readonly cpuMs: number } | null = null

  constructor(environment: Pick<DataServerEnvironment, 'clock' | 'cpuMs'>) {
    this.#environment = environment
  }

  /**
   * Call it at least at each tick.
   *
   * @param nowMs - the time that `clock.nowMs` has just returned.
   * @returns the length of the pause since the last call, or null if there was none.
   */
  measure(nowMs: number): number | null {
    const { wallMs } = this.#environment.clock
    const last = this.#sample
    // A suspension of the machine stops the monotonic clock, but not the wall clock.
    const gapMs = last === null ? 0 : Math.max(nowMs - last.nowMs, wallMs - last.wallMs)
    if (last !== null && gapMs < SAMPLE_EVERY_MS) return null
    const cpuMs = this.#environment.cpuMs?.() ?? 0
    this.#sample = { nowMs, wallMs, cpuMs }
    const { longPauseMs, pausedCpuShare } = HEALTH_LIMITS
    if (last === null || gapMs < longPauseMs) return null
    const suspendedMs = gapMs - (nowMs - last.nowMs)
    // Mutant: busy-counts-as-paused
    const wasIdle = cpuMs - last.cpuMs < pausedCpuShare * gapMs
    return wasIdle || suspendedMs >= longPauseMs ? gapMs : null
  }
}
