import type { Failure, ReadResult } from '../../../protocol/commands.ts'

/**
 * Counts the memory of the values that were read and whose replies are not written yet, for all connections
 * together. Replies that were sent but not yet read by the client are counted by `BufferMemoryLimit` instead.
 */
export class PendingReplyMemory {
  readonly #bytesMax: number
  #bytes = 0

  constructor(bytesMax: number) {
    this.#bytesMax = bytesMax
  }

  get bytes(): number {
    return this.#bytes
  }

  createReservation(): ReplyMemoryReservation {
    return new ReplyMemoryReservation(this)
  }

  /**
   * Adds `bytes`, which may be negative.
   * @returns a failure if that would exceed the limit. The count then stays unchanged.
   */
  add(bytes: number): Failure | null {
    if (this.#bytes + bytes > this.#bytesMax) {
      const message = `OOM the replies of all clients together have more than ${this.#bytesMax} bytes; try again later`
      return { type: 'failure', code: 'OVERLOADED', message }
    }
    this.#bytes += bytes
    return null
  }
}

/** Tracks the memory of one batch of reads until its replies are written. */
export class ReplyMemoryReservation {
  readonly #memory: PendingReplyMemory
  #bytes = 0

  constructor(memory: PendingReplyMemory) {
    this.#memory = memory
  }

  /**
   * Sets this reservation to the size of the values in a read result. The total of all reservations is
   * limited, because many reads may complete at once.
   * @returns the result, or a failure if the limit is exceeded.
   */
  reserveFor(result: ReadResult | Failure): ReadResult | Failure {
    if (result.type !== 'values') return result
    const bytes = result.values.reduce((sum, value) => sum + (value?.value.length ?? 0), 0)
    const failure = this.#memory.add(bytes - this.#bytes)
    if (failure === null) this.#bytes = bytes
    return failure ?? result
  }

  release(): void {
    this.#memory.add(-this.#bytes)
    this.#bytes = 0
  }
}
