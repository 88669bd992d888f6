/**
 * A timer that is accurate to about a tenth of a millisecond; those of Node.js count whole milliseconds. A
 * thread sleeps until the time has come, and then wakes the event loop, so no core spins.
 */
import { once } from 'node:events'
import { Worker } from 'node:worker_threads'

/**
 * The program of the thread. It is a string, so that a bundled program needs no second file. The shared
 * `cell` holds the time to fire, in nanoseconds of `process.hrtime`, or 0 for never. The first message says
 * that the thread runs.
 */
const TIMER_THREAD_SOURCE = `
  const { parentPort, workerData: cell } = require('node:worker_threads')
  parentPort.postMessage(null)
  for (;;) {
    const atNs = Atomics.load(cell, 0)
    const waitMs = atNs === 0n ? Infinity : Number(atNs - process.hrtime.bigint()) / 1e6
    if (waitMs > 0) Atomics.wait(cell, 0, atNs, waitMs)
    else if (Atomics.compareExchange(cell, 0, atNs, 0n) === atNs) parentPort.postMessage(null)
  }`

/** A CPU core wakes slowly from a sleep that is longer than this. */
const LONG_SLEEP_MS = 1.5
/** A long sleep ends this much early, to make up for the slow wake-up. */
const WAKE_UP_MARGIN_MS = 0.6

/** Returns the time on the clock that a `PreciseTimer` uses. */
export const preciseNowMs = (): number => Number(process.hrtime.bigint()) / 1e6

export class PreciseTimer {
  /** Resolves when the thread runs. Until then the timer is late, and keeps the process alive. */
  readonly started: Promise<void>
  readonly #cell = new BigInt64Array(new SharedArrayBuffer(8))
  #atMs = Number.POSITIVE_INFINITY

  constructor(onFire: () => void) {
    const worker = new Worker(TIMER_THREAD_SOURCE, { eval: true, workerData: this.#cell })
    worker.on('message', () => {
      this.#atMs = Number.POSITIVE_INFINITY
      onFire()
    })
    this.started = once(worker, 'message').then(() => worker.unref())
  }

  /** Makes the timer fire once, at `dueMs` or earlier. If it fires early, the caller must set it again. */
  fireBy(dueMs: number): void {
    const atMs = dueMs - preciseNowMs() > LONG_SLEEP_MS ? dueMs - WAKE_UP_MARGIN_MS : dueMs
    if (atMs >= this.#atMs) return
    this.#atMs = atMs
    Atomics.store(this.#cell, 0, BigInt(Math.ceil(atMs * 1e6)))
    Atomics.notify(this.#cell, 0)
  }
}
