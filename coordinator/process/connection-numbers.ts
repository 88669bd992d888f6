import type { DataDirectory } from '../../runtime/storage/data-directory.ts'

/** How many connection numbers each incarnation number of the data directory reserves. */
const BLOCK = 1000

/**
 * Assigns numbers to client connections. The numbers always increase, also across restarts, because the state
 * machine uses them to tell which of a session's connections is older. They are reserved in blocks, one per
 * durable incarnation number of the data directory.
 */
export class ConnectionNumbers {
  readonly #data: Pick<DataDirectory, 'nextIncarnation'>
  #next = 0
  #end = 0

  constructor(data: Pick<DataDirectory, 'nextIncarnation'>) {
    this.#data = data
  }

  next(): number {
    if (this.#next === this.#end) {
      this.#next = this.#data.nextIncarnation() * BLOCK
      this.#end = this.#next + BLOCK
    }
    const number = this.#next
    this.#next += 1
    return number
  }
}
