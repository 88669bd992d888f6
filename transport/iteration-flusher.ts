import { clearImmediate, setImmediate } from 'node:timers'

/**
 * An object that queues output during an iteration of the event loop, and writes it when the iteration ends.
 */
interface Flushable {
  flush(): void
}

/**
 * Flushes all queued output once per iteration of the event loop. It uses `setImmediate`, which runs right
 * after the callbacks of all readable sockets. So a single request is not delayed, and a thousand requests
 * share one write.
 */
export class IterationFlusher {
  #waiting: Flushable[] = []
  #scheduled: NodeJS.Immediate | null = null

  add(flushable: Flushable): void {
    this.#waiting.push(flushable)
    this.#scheduled ??= setImmediate(() => this.flush())
  }

  flush(): void {
    if (this.#scheduled !== null) clearImmediate(this.#scheduled)
    this.#scheduled = null
    const waiting = this.#waiting
    if (waiting.length === 0) return
    this.#waiting = []
    for (const flushable of waiting) flushable.flush()
  }
}
