import type { DataDirectory } from '../../runtime/storage/data-directory.ts'

/** Number of connections for each durable number of the directory. */
const BLOCK = 1000

/**
 * Gives numbers to client connections. They grow for ever, also across restarts: the state machine tells by
 * them which of two connections of one session is older. Each incarnation of the data directory stands for a
 * block of numbers.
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
