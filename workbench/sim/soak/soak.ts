import { Worker } from 'node:worker_threads'
import type { SoakRunReport, SoakWorkerTask } from './task.ts'

/**
 * Memory limits of a worker thread. Almost all objects of a run are short-lived, so with a larger young
 * generation the garbage collector copies fewer of them.
 */
const MEMORY_LIMITS = { maxYoungGenerationSizeMb: 64 }

interface SoakOptions {
  /** Options of every run. */
  readonly options: SoakWorkerTask['options']
  readonly fromSeed: number
  /** Number of seeds, or `Infinity` to run until the time is up. */
  readonly seeds: number
  /** No run begins after this time, which is a value of `performance.now()`. */
  readonly untilMs: number
  /** Number of worker threads. */
  readonly workers: number
  /** Whether to continue after the first failure. */
  readonly goOn: boolean
  readonly onReport: (report: SoakRunReport) => void
}

/**
 * Runs one simulation for each seed on several threads, until the seeds or the time are used up or something
 * fails. `stop` ends it early.
 */
export class SoakRunner {
  readonly #options: SoakOptions
  #nextSeed: number
  #stopped = false
  readonly #workers = new Set<Worker>()

  constructor(options: SoakOptions) {
    this.#options = options
    this.#nextSeed = options.fromSeed
  }

  /** Resolves when the last thread has ended. */
  async run(): Promise<void> {
    const { workers } = this.#options
    await Promise.all(Array.from({ length: workers }, () => this.#runWorker()))
  }

  stop(): void {
    this.#stopped = true
    for (const worker of this.#workers) void worker.terminate()
  }

  #nextTask(): SoakWorkerTask | null {
    const { fromSeed, seeds, untilMs, options } = this.#options
    if (this.#stopped || this.#nextSeed >= fromSeed + seeds || performance.now() >= untilMs) return null
    return { seed: this.#nextSeed++, options }
  }

  #runWorker(): Promise<void> {
    return new Promise((resolve, reject) => {
      const worker = new Worker(new URL('./worker.js', import.meta.url), { resourceLimits: MEMORY_LIMITS })
      this.#workers.add(worker)
      const sendNextTask = () => {
        const task = this.#nextTask()
        if (task === null) void worker.terminate()
        else worker.postMessage(task)
      }
      worker.on('message', (report: SoakRunReport) => {
        if (this.#stopped) return
        this.#options.onReport(report)
        if (report.failure !== null && !this.#options.goOn) this.stop()
        else sendNextTask()
      })
      worker.on('error', reject)
      worker.on('exit', () => {
        this.#workers.delete(worker)
        resolve()
      })
      sendNextTask()
    })
  }
}
