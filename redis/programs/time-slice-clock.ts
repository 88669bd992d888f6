import { WORK_UNIT_MS_MAX } from '../../server/scheduler.ts'
import type { RedisListenerRuntime } from '../listener/ports.ts'

/** The CPU time is read this often. Most work ends before it is read for the first time. */
const MS_BETWEEN_READINGS = 10
/**
 * Work must stop once it has used this much CPU time. That is a little less than its time slice
 * (`WORK_UNIT_MS_MAX`), because the clock is read only at intervals, and the work continues between two
 * readings.
 */
export const TIME_SLICE_CPU_MS_MAX = WORK_UNIT_MS_MAX - MS_BETWEEN_READINGS

/**
 * Measures the time of work that runs without yielding to the event loop, so that the work can stop before it
 * blocks other clients for too long. It measures CPU time, so a busy machine does not abort the work.
 */
export class TimeSliceClock {
  readonly #ports: Pick<RedisListenerRuntime, 'timers' | 'cpuMs'>
  #readsAtMs: number
  #firstCpuMs: number | null = null
  #usedMs = 0

  constructor(ports: Pick<RedisListenerRuntime, 'timers' | 'cpuMs'>) {
    this.#ports = ports
    this.#readsAtMs = ports.timers.nowMs() + MS_BETWEEN_READINGS
  }

  /**
   * Returns the CPU time that the work had used when it was last measured. The time before the first
   * measurement counts as `MS_BETWEEN_READINGS`.
   */
  usedMs(): number {
    const nowMs = this.#ports.timers.nowMs()
    if (nowMs < this.#readsAtMs) return this.#usedMs
    this.#readsAtMs = nowMs + MS_BETWEEN_READINGS
    const cpuMs = this.#ports.cpuMs()
    this.#firstCpuMs ??= cpuMs
    this.#usedMs = MS_BETWEEN_READINGS + cpuMs - this.#firstCpuMs
    return this.#usedMs
  }

  /** Whether the work has used up its time slice, and must stop. */
  get isOver(): boolean {
    return this.usedMs() > TIME_SLICE_CPU_MS_MAX
  }
}
