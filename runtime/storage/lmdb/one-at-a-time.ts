/**
 * Runs the work of all stores of this process one after another. A batch occupies one of libuv's four threads
 * through its commit and its fsync. Without this, the stores of many chains, whose timers end together, would
 * take them all, and the log's fdatasync would wait for the slowest.
 */
export class OneAtATime {
  #last: Promise<unknown> = Promise.resolve()
  #count = 0

  get isBusy(): boolean {
    return this.#count > 0
  }

  /** Begins when all earlier work has settled, and settles as `work` does. */
  run<Result>(work: () => Promise<Result>): Promise<Result> {
    this.#count++
    const result = this.#last.then(work).finally(() => this.#count--)
    this.#last = result.catch(() => {}) // its caller hears of it
    return result
  }
}
