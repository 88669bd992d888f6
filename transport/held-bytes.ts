/** Keeps data for a remote in this process's memory. */
export interface Holder {
  readonly heldBytes: number
  /** Closes the connection. Its own events come later. */
  giveUp(reason: string): void
}

/**
 * Bounds the memory that all connections of a listener hold together: incomplete payloads, and data that wait
 * to be read. Each connection has its own bound, but ten thousand times that bound is more than a machine
 * has. Above `bytesMax`, the connection that holds most is closed.
 */
export class HeldBytes {
  readonly #bytesMax: number
  /** Bytes at the last look. The kernel may have taken some since. */
  readonly #holders = new Map<Holder, number>()
  #total = 0

  constructor(bytesMax: number) {
    this.#bytesMax = bytesMax
  }

  /** Sum of the last looks at each connection. */
  get total(): number {
    return this.#total
  }

  /** Updates the bytes of one connection. */
  look(holder: Holder): void {
    this.#note(holder)
    if (this.#total > this.#bytesMax) this.#relieve()
  }

  forget(holder: Holder): void {
    this.#total -= this.#holders.get(holder) ?? 0
    this.#holders.delete(holder)
  }

  #note(holder: Holder): void {
    const [before, now] = [this.#holders.get(holder) ?? 0, holder.heldBytes]
    if (now === before) return
    this.#total += now - before
    if (now === 0) this.#holders.delete(holder)
    else this.#holders.set(holder, now)
  }

  #relieve(): void {
    for (const holder of [...this.#holders.keys()]) this.#note(holder)
    while (this.#total > this.#bytesMax) {
      const [most] = [...this.#holders].reduce((a, b) => (b[1] > a[1] ? b : a))
      this.forget(most)
      most.giveUp(`holds most of the ${this.#bytesMax} bytes that may wait on all connections together`)
    }
  }
}
