import { PIECE_MS_MAX } from '../server/scheduler.ts'
import type { RedisPorts } from './ports.ts'

/** The CPU time is read this often. Most work ends before it is read for the first time. */
const MS_BETWEEN_READINGS = 10

/** Measures one piece of work that cannot be counted. It measures CPU time, so a busy machine ends none. */
export class PieceClock {
  readonly #ports: Pick<RedisPorts, 'timers' | 'cpuMs'>
  readonly #msMax: number
  #readsAtMs: number
  #firstCpuMs: number | null = null
  #isOver = false

  constructor(ports: Pick<RedisPorts, 'timers' | 'cpuMs'>, msMax = PIECE_MS_MAX - 2 * MS_BETWEEN_READINGS) {
    this.#ports = ports
    this.#msMax = msMax
    this.#readsAtMs = ports.timers.nowMs() + MS_BETWEEN_READINGS
  }

  /** Whether the piece has used up its time. */
  get isOver(): boolean {
    const nowMs = this.#ports.timers.nowMs()
    if (this.#isOver || nowMs < this.#readsAtMs) return this.#isOver
    this.#readsAtMs = nowMs + MS_BETWEEN_READINGS
    const cpuMs = this.#ports.cpuMs()
    this.#firstCpuMs ??= cpuMs
    this.#isOver = cpuMs - this.#firstCpuMs > this.#msMax
    return this.#isOver
  }
}
