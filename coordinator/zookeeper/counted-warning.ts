import type { Logger } from '../../runtime/logger.ts'

/** A warning that clients without a login can cause at any rate. It is counted, and logged by `flush`. */
export class CountedWarning {
  readonly #text: string
  #remote = ''
  #count = 0

  constructor(text: string) {
    this.#text = text
  }

  /** Counts one occurrence. `remote` is the `address:port` of the client that has caused it. */
  add(remote: string): void {
    this.#remote = remote
    this.#count += 1
  }

  /** Logs the last occurrence since the previous call. `suppressedLines` counts the others. */
  flush(logger: Logger): void {
    const suppressedLines = this.#count - 1
    this.#count = 0
    if (suppressedLines >= 0)
      logger.warn({ remote: this.#remote, ...(suppressedLines > 0 && { suppressedLines }) }, this.#text)
  }
}
