/** The log of a `catenary dev` that was started without `--log-level`. */
import { serverOutput } from '../../runtime/server-output.ts'
import { createPrettyLogStream, isWarningLine } from '../output/pretty-log.ts'

/** If the start takes longer than this, the held warnings are printed, because they explain the delay. */
const SLOW_START_MS = 10_000

/**
 * A destination for pino that prints short lines on standard error. It holds back warnings while the store
 * starts, for example that the members of a chain have not joined yet, and drops them once the store is
 * ready. It also drops the warnings of a shutdown, during which the servers lose their connections.
 */
export class QuietLog {
  readonly #output = serverOutput().stderr
  /** The warnings that are held back, or null while warnings are printed at once. */
  #heldWarnings: string[] | null = []
  readonly #slowStartTimer = setTimeout(() => {
    this.#output.write(this.#heldWarnings?.join('') ?? '')
    this.#heldWarnings = null
  }, SLOW_START_MS).unref()
  readonly #prettyLog = createPrettyLogStream((line) => {
    if (this.#heldWarnings !== null && isWarningLine(line)) this.#heldWarnings.push(line)
    else this.#output.write(line)
  })

  write(json: string): void {
    this.#prettyLog.write(json)
  }

  /** Drops the held warnings, and prints further ones at once. */
  onReady(): void {
    clearTimeout(this.#slowStartTimer)
    this.#prettyLog.flush()
    this.#heldWarnings = null
  }

  /** Holds back all further warnings. They are never printed. */
  onStop(): void {
    this.#prettyLog.flush()
    this.#heldWarnings = []
  }
}
