import type { Failure, ReadResult } from '../protocol/commands.ts'

/**
 * Counts the memory for replies that cannot be sent yet, of all connections together: values that were read,
 * and replies of transactions that wait for their commit. `HeldBytes` counts sent replies that clients do not
 * read.
 */
export class HeldReplies {
  readonly #bytesMax: number
  #bytes = 0

  constructor(bytesMax: number) {
    this.#bytesMax = bytesMax
  }

  get bytes(): number {
    return this.#bytes
  }

  begin(): Holding {
    return new Holding(this)
  }

  /** Counts more bytes, or fewer. @returns a failure if that would exceed the limit; then nothing changes. */
  add(bytes: number): Failure | null {
    if (this.#bytes + bytes > this.#bytesMax) {
      const message = `OOM the replies of all clients together have more than ${this.#bytesMax} bytes; try again later`
      return { type: 'failure', code: 'OVERLOADED', message }
    }
    this.#bytes += bytes
    return null
  }
}

/** The memory that one request holds. */
export class Holding {
  readonly #all: HeldReplies
  #bytes = 0

  constructor(all: HeldReplies) {
    this.#all = all
  }

  /** Holds the values of a read. Many reads may be answered at once. @returns a failure if it is too much. */
  values(result: ReadResult | Failure): ReadResult | Failure {
    if (result.type !== 'values') return result
    const bytes = result.values.reduce((sum, value) => sum + (value?.value.length ?? 0), 0)
    const failure = this.#all.add(bytes - this.#bytes)
    if (failure === null) this.#bytes = bytes
    return failure ?? result
  }

  end(): void {
    this.#all.add(-this.#bytes)
    this.#bytes = 0
  }
}
