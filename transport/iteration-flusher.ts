/** Something that queues during an iteration of the event loop and writes at its end. */
interface Flushable {
  flush(): void
}

/**
 * Flushes, once per iteration of the event loop, everything that queued something in it. The end of an
 * iteration is `setImmediate`, which runs right after the callbacks of all readable sockets. So a lone
 * request waits for nothing, and a thousand share one write.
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
