import { fdatasync, openSync, writeSync } from 'node:fs'

/**
 * An append-only file with group commit: one fdatasync covers all appends that arrived while the previous
 * fdatasync was running. The class reports how many appends are durable.
 */
export class GroupCommit {
  readonly #fd: number
  readonly #onDurable: (appended: number) => void
  #appended = 0
  #running = false

  /** @param onDurable - gets the number of appends that are on the disk. */
  constructor(file: string, onDurable: (appended: number) => void) {
    this.#fd = openSync(file, 'w')
    this.#onDurable = onDurable
  }

  append(bytes: Uint8Array): void {
    writeSync(this.#fd, bytes)
    this.#appended++
    if (!this.#running) this.#sync()
  }

  #sync(): void {
    const upTo = this.#appended
    this.#running = true
    fdatasync(this.#fd, (error) => {
      if (error) throw error
      this.#running = false
      this.#onDurable(upTo)
      if (this.#appended > upTo) this.#sync()
    })
  }
}
