import type { DataDirectory } from '../../storage/directory/directory-identity.ts'

/**
 * Connection numbers are reserved on disk in blocks of this size, so that few connections need a disk write.
 */
const NUMBERS_PER_BLOCK = 1000

/**
 * Assigns numbers to client connections. The numbers always increase, also across restarts, because they show
 * which of a session's connections is older. They are reserved in blocks. Each block takes the next value of
 * a durable counter in the data directory (`nextIncarnation`).
 */
export class ConnectionNumberAllocator {
  readonly #directory: Pick<DataDirectory, 'nextIncarnation'>
  #next = 0
  /** The first number after the reserved block. */
  #blockEnd = 0

  constructor(directory: Pick<DataDirectory, 'nextIncarnation'>) {
    this.#directory = directory
  }

  next(): number {
    if (this.#next === this.#blockEnd) {
      this.#next = this.#directory.nextIncarnation() * NUMBERS_PER_BLOCK
      this.#blockEnd = this.#next + NUMBERS_PER_BLOCK
    }
    const number = this.#next
    this.#next += 1
    return number
  }
}
