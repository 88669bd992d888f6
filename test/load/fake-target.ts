import type { Done, Operation, Target } from '../../compare/load/target.ts'
import type { LoadTask, Loop } from '../../compare/load/task.ts'
import { ycsb } from '../../compare/workload/workloads.ts'

/**
 * Answers the operations of each iteration after `delayMs`. During a stall, it answers when the stall ends.
 */
export class FakeTarget implements Target {
  readonly submitted: Operation[] = []
  inFlight = 0
  inFlightMax = 0
  closed = false
  /** Decides the outcome of an operation: an error, null for success, or no answer at all. */
  outcome: (operation: Operation) => string | null | 'never' = () => null
  readonly #delayMs: number
  #queue: { operation: Operation; done: Done }[] = []
  #stalledUntilMs = 0

  constructor(delayMs = 0) {
    this.#delayMs = delayMs
  }

  stall(ms: number): void {
    this.#stalledUntilMs = performance.now() + ms
  }

  submit(operation: Operation, done: Done): void {
    this.submitted.push(operation)
    if (this.#queue.length === 0) setImmediate(() => this.#flush())
    this.#queue.push({ operation, done })
    this.inFlight++
    this.inFlightMax = Math.max(this.inFlightMax, this.inFlight)
  }

  #flush(): void {
    const batch = this.#queue
    this.#queue = []
    const answer = () => {
      const leftMs = this.#stalledUntilMs - performance.now()
      if (leftMs > 0) {
        setTimeout(answer, Math.ceil(leftMs))
        return
      }
      for (const { operation, done } of batch) {
        const outcome = this.outcome(operation)
        if (outcome === 'never') continue
        this.inFlight--
        done(outcome)
      }
    }
    if (this.#delayMs === 0) setImmediate(answer)
    else setTimeout(answer, this.#delayMs)
  }

  async close(): Promise<void> {
    this.closed = true
  }
}

/** Builds a short closed loop of reads. `change` overrides its fields. */
export function loadTask(change: Partial<LoadTask> & { loop?: Loop } = {}): LoadTask {
  return {
    target: { kind: 'redis', endpoint: '127.0.0.1:1', wait: 0 },
    workload: ycsb('C', { recordCount: 100, valueBytes: 10 }),
    loop: { type: 'closed', outstanding: 4 },
    warmUpMs: 50,
    measureMs: 200,
    seed: 1,
    bucketMs: null,
    tolerateErrors: false,
    ...change,
  }
}
