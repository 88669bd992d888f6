/**
 * Starts a server or a coordinator again after its disk was full to the last byte. A failed write or sync is
 * never retried, so the only safe way on is the usual recovery from the files. This class does it without an
 * operator, as soon as the disk has room.
 */
import { setTimeout as sleep } from 'node:timers/promises'
import type { Logger } from '../../runtime/logger.ts'
import { diskSpaceAt } from '../files/disk-space.ts'
import { isOutOfSpaceError } from './reserve.ts'

const LOOK_EVERY_MS = 1000

interface RestartOptions<Running> {
  /** The data directory. */
  readonly path: string
  readonly logger: Logger
  /** @param onFailure - must be called when a write to the disk has failed. */
  readonly start: (onFailure: (error: Error) => void) => Promise<Running>
  /** Gets the error of a restart that has failed. It must end the process. */
  readonly onFatal: (error: unknown) => void
}

export class RestartWithRoom<Running extends { stop(): Promise<void> }> {
  readonly #options: RestartOptions<Running>
  #running: Promise<Running>
  #isStopped = false

  constructor(options: RestartOptions<Running>) {
    this.#options = options
    this.#running = this.#start()
  }

  /** Resolves when the newest start has succeeded. */
  get running(): Promise<Running> {
    return this.#running
  }

  async stop(): Promise<void> {
    this.#isStopped = true
    await (await this.#running).stop()
  }

  #start(): Promise<Running> {
    return this.#options.start((error) => {
      if (isOutOfSpaceError(error)) this.#restart().catch(this.#options.onFatal)
    })
  }

  async #restart(): Promise<void> {
    do await sleep(LOOK_EVERY_MS, undefined, { ref: false })
    while (!this.#isStopped && !this.#hasRoom)
    if (this.#isStopped) return
    this.#options.logger.warn('the disk has room again: restarting from the files on it')
    this.#running = this.#running.then(async (failed) => {
      await failed.stop()
      return this.#start()
    })
    await this.#running
  }

  /** A quarter of the reserve is enough to write what the log holds into the stores. */
  get #hasRoom(): boolean {
    const { freeBytes, reserveBytes } = diskSpaceAt(this.#options.path)
    return freeBytes >= reserveBytes / 4
  }
}
