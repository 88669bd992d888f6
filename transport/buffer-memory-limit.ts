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
  readonly #bytesByConnection = new Map<BufferingConnection, number>()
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
  measure(connection: BufferingConnection): void {
    this.#updateTotal(connection)
    if (this.#total > this.#bytesMax) this.#closeLargest()
  }

  forget(connection: BufferingConnection): void {
    this.#total -= this.#bytesByConnection.get(connection) ?? 0
    this.#bytesByConnection.delete(connection)
  }

  #updateTotal(connection: BufferingConnection): void {
    const before = this.#bytesByConnection.get(connection) ?? 0
    const after = connection.heldBytes
    if (after === before) return
    this.#total += after - before
    if (after === 0) this.#bytesByConnection.delete(connection)
    else this.#bytesByConnection.set(connection, after)
  }

  #closeLargest(): void {
    for (const connection of [...this.#bytesByConnection.keys()]) this.#updateTotal(connection)
    const bytesOf = (connection: BufferingConnection) => this.#bytesByConnection.get(connection) ?? 0
    while (this.#total > this.#bytesMax) {
      const largest = [...this.#bytesByConnection.keys()].reduce((a, b) => (bytesOf(b) > bytesOf(a) ? b : a))
      this.forget(largest)
      largest.giveUp(
        `has the largest buffer, and all connections together may buffer only ${this.#bytesMax} bytes`,
      )
    }
  }
}
