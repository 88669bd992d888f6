import { once } from 'node:events'
import { Worker } from 'node:worker_threads'

/**
 * The source code of the timer thread. It waits until `cells[0]` holds a duration in microseconds, sleeps for
 * that long, and then wakes the main thread. `cells[1]` never changes, so a wait on it is a plain sleep.
 */
const TIMER_THREAD_SOURCE = `
const { workerData: cells, parentPort } = require('node:worker_threads')
for (;;) {
  parentPort.postMessage(null)
  Atomics.wait(cells, 0, 0)
  Atomics.wait(cells, 1, 0, Atomics.exchange(cells, 0, 0) / 1000)
}
`
/** Shorter sleeps would cost more CPU time than the requests that are sent after them. */
const SLEEP_MS_MIN = 0.1
/** A longer wait is divided, so that the thread is soon free for the next load. */
const SLEEP_MS_MAX = 5

/**
 * A timer for an open loop. The timers of the event loop have a resolution of 1 ms, which would be added to
 * the latencies. A sleeping thread wakes the main thread within about 0.1 ms.
 */
export class OpenLoopTicker {
  readonly #cells = new Int32Array(new SharedArrayBuffer(2 * Int32Array.BYTES_PER_ELEMENT))
  readonly #worker = new Worker(TIMER_THREAD_SOURCE, { eval: true, workerData: this.#cells })
  #onTick: (() => number) | null = null
  #isSleeping = false

  /** Starts the thread. It does not keep the process alive. */
  static async open(): Promise<OpenLoopTicker> {
    const ticker = new OpenLoopTicker()
    await once(ticker.#worker, 'message') // the first message says that the thread runs
    ticker.#worker.on('message', () => {
      ticker.#isSleeping = false
      ticker.#tick()
    })
    ticker.#worker.unref()
    return ticker
  }

  /** @param onTick - returns the time of `performance.now()` at which it must be called again. */
  start(onTick: () => number): void {
    this.#onTick = onTick
    if (!this.#isSleeping) this.#tick()
  }

  stop(): void {
    this.#onTick = null
  }

  #tick(): void {
    if (this.#onTick === null) return
    const sleepMs = Math.min(SLEEP_MS_MAX, Math.max(SLEEP_MS_MIN, this.#onTick() - performance.now()))
    this.#isSleeping = true
    Atomics.store(this.#cells, 0, Math.round(sleepMs * 1000))
    Atomics.notify(this.#cells, 0)
  }
}
