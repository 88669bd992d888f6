import { Latencies } from './latencies.ts'
import type { OperationType } from './target.ts'
import type { LatencySummary, LoadResult, LoadTask } from './task.ts'

/**
 * Counts the operations that complete during the measurement, which follows the warm-up. Times come from
 * `performance.now()`.
 */
export class Tally {
  readonly #beganMs: number
  readonly #task: Pick<LoadTask, 'measureMs' | 'bucketMs'>
  readonly #latencies = new Map<OperationType, Latencies>()
  readonly #timeline: { done: number; errors: number }[]
  readonly #counts = { done: 0, errors: 0 }
  #firstError: string | null = null

  constructor(beganMs: number, task: Pick<LoadTask, 'measureMs' | 'bucketMs'>) {
    const { measureMs, bucketMs } = task
    this.#beganMs = beganMs
    this.#task = task
    const buckets = bucketMs === null ? 0 : Math.ceil(measureMs / bucketMs)
    this.#timeline = Array.from({ length: buckets }, () => ({ done: 0, errors: 0 }))
  }

  get done(): number {
    return this.#counts.done
  }

  isPast(nowMs: number): boolean {
    return nowMs >= this.#beganMs + this.#task.measureMs
  }

  isIn(nowMs: number): boolean {
    return nowMs >= this.#beganMs && !this.isPast(nowMs)
  }

  completed(nowMs: number): void {
    if (this.isIn(nowMs)) this.#count(nowMs, 'done')
  }

  failed(nowMs: number, error: string): void {
    this.#firstError ??= error
    if (this.isIn(nowMs)) this.#count(nowMs, 'errors')
  }

  latency(type: OperationType, ms: number): void {
    let latencies = this.#latencies.get(type)
    if (latencies === undefined) {
      latencies = new Latencies()
      this.#latencies.set(type, latencies)
    }
    latencies.record(ms)
  }

  result(clientCpuSeconds: number, open: LoadResult['open'] = null): LoadResult {
    const all = new Latencies()
    for (const latencies of this.#latencies.values()) all.add(latencies)
    const byType = [...this.#latencies].map(([type, found]): [OperationType, LatencySummary] => [
      type,
      found.summary(),
    ])
    const seconds = this.#task.measureMs / 1000
    return {
      seconds,
      perSecond: this.#counts.done / seconds,
      errors: this.#counts.errors,
      firstError: this.#firstError,
      all: all.summary(),
      byType: Object.fromEntries(byType),
      clientCpuSeconds,
      timeline: this.#task.bucketMs === null ? null : this.#timeline,
      open,
    }
  }

  #count(nowMs: number, what: 'done' | 'errors'): void {
    this.#counts[what]++
    const bucket = this.#timeline[Math.floor((nowMs - this.#beganMs) / (this.#task.bucketMs ?? 1))]
    if (bucket !== undefined) bucket[what]++
  }
}
