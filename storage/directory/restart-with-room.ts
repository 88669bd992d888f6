/**
 * Starts a server or a coordinator again after its disk was full to the last byte. A failed write or sync is
 * never retried, so the only safe way to continue is the usual recovery from the files. `RestartWithRoom` does
 * it without an operator, as soon as the disk has room.
 */
import { setTimeout as sleep } from 'node:timers/promises'
import type { Logger } from '../../runtime/logger.ts'
import { diskSpaceAt, lacksInodes } from '../files/disk-space.ts'
import { isOutOfSpaceError } from './reserve.ts'

const POLL_EVERY_MS = 1000
const NO_INODES_MESSAGE =
  'the disk has too few free inodes: waiting until other files are deleted (see `df -i`)'

/** A start has found the disk full, and has closed all that it had opened. So it can be tried again. */
export class NoRoomToStartError extends Error {}

function nullIfNoRoom(error: unknown): null {
  if (error instanceof NoRoomToStartError) return null
  throw error
}

interface RestartOptions<Running> {
  /** The data directory. */
  readonly path: string
  readonly logger: Logger
  /** @param onFailure - must be called when a disk write has failed. Only a full disk causes a restart. */
  readonly start: (onFailure: (error: Error) => void) => Promise<Running>
  /** Called with any error of a restart, except a `NoRoomToStartError`. It must end the process. */
  readonly onFatal: (error: unknown) => void
}

/** Waits for free inodes. Without them every start would fail, and the service manager would give up. */
export async function waitForInodes({ path, logger }: { path: string; logger: Logger }): Promise<void> {
  if (lacksInodes(path)) logger.error(NO_INODES_MESSAGE)
  while (lacksInodes(path)) await sleep(POLL_EVERY_MS)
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
    await this.#stopNewest()
  }

  async #start(): Promise<Running> {
    await waitForInodes(this.#options)
    return this.#options.start((error) => {
      if (isOutOfSpaceError(error)) this.#restart().catch(this.#options.onFatal)
    })
  }

  async #restart(): Promise<void> {
    const { path, logger } = this.#options
    for (;;) {
      if (lacksInodes(path)) logger.error(NO_INODES_MESSAGE)
      // Between two tries, only this timer keeps the process alive.
      do await sleep(POLL_EVERY_MS)
      while (!this.#isStopped && !this.#hasRoom)
      if (this.#isStopped) return
      logger.warn('the disk has room again: restarting from the files on it')
      this.#running = this.#stopNewest().then(() => this.#start())
      const restarted = await this.#running.catch(nullIfNoRoom)
      if (restarted !== null) return
      logger.error('the disk has filled again during the restart: waiting for room')
    }
  }

  async #stopNewest(): Promise<void> {
    const running = await this.#running.catch(nullIfNoRoom)
    await running?.stop()
  }

  /** A quarter of the reserve is enough to write what the log holds into the stores. */
  get #hasRoom(): boolean {
    const { freeBytes, reserveBytes } = diskSpaceAt(this.#options.path)
    return freeBytes >= reserveBytes / 4
  }
}
