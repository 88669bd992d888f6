/** A connection that buffers data in this process's memory. */
export interface BufferingConnection {
  readonly heldBytes: number
  /** Closes the connection. The resulting events are emitted later, not from inside this call. */
  giveUp(reason: string): void
}

/**
 * Limits the memory that all connections of a listener use together, for incomplete payloads and for output
 * that the peer has not read. The limit of each single connection is not enough, because ten thousand
 * connections at that limit would exhaust the machine's memory. When the total exceeds `bytesMax`, the
 * connection that uses the most memory is closed.
 */
export class BufferMemoryLimit {
  readonly #bytesMax: number
  /** The bytes that each connection buffered when it was last measured. Some may have been sent since. */
  readonly #holders = new Map<BufferingConnection, number>()
  #total = 0

  constructor(bytesMax: number) {
    this.#bytesMax = bytesMax
  }

  /** The buffered bytes of all connections, as last measured. */
  get total(): number {
    return this.#total
  }

  /**
   * Measures one connection again. If the total exceeds the limit, closes the connections that buffer the
   * most.
   */
  look(holder: BufferingConnection): void {
    this.#note(holder)
    if (this.#total > this.#bytesMax) this.#relieve()
  }

  forget(holder: BufferingConnection): void {
    this.#total -= this.#holders.get(holder) ?? 0
    this.#holders.delete(holder)
  }

  #note(holder: BufferingConnection): void {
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
      most.giveUp(
        `has the largest buffer, and all connections together may buffer only ${this.#bytesMax} bytes`,
      )
    }
  }
}
