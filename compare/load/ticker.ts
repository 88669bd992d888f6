import { Worker } from 'node:worker_threads'

/**
 * The source code of the timer thread. We use a thread because event-loop timers have a resolution of only 1
 * ms. A sleeping thread can wake the main thread to within 0.1 ms, and uses no CPU while it sleeps.
 */
const SOURCE = `
const { workerData, parentPort } = require('node:worker_threads')
const { flags, periodNs, originNs } = workerData
let next = originNs
for (;;) {
  const now = Number(process.hrtime.bigint())
  if (next <= now) next = originNs + (Math.floor((now - originNs) / periodNs) + 1) * periodNs
  Atomics.wait(flags, 0, 0, (next - now) / 1e6)
  if (Atomics.load(flags, 0) === 1) break
  if (Atomics.exchange(flags, 1, 1) === 0) parentPort.postMessage(null)
}
`
const STOP = 0
/** Set while a tick is sent but not yet handled, so that ticks do not pile up for a busy main thread. */
const PENDING = 1

/**
 * Calls `onTick` every `periodMs`, as precisely as the system's sleep allows. Ticks are skipped while the
 * main thread is busy.
 */
export class Ticker {
  readonly #flags = new Int32Array(new SharedArrayBuffer(8))
  readonly #worker: Worker

  constructor(periodMs: number, onTick: () => void) {
    const workerData = {
      flags: this.#flags,
      periodNs: periodMs * 1e6,
      originNs: Number(process.hrtime.bigint()),
    }
    this.#worker = new Worker(SOURCE, { eval: true, workerData })
    this.#worker.on('message', () => {
      Atomics.store(this.#flags, PENDING, 0)
      onTick()
    })
  }

  async stop(): Promise<void> {
    Atomics.store(this.#flags, STOP, 1)
    Atomics.notify(this.#flags, STOP)
    await this.#worker.terminate()
  }
}
