/** The log of a `catenary dev` that was started without `--log-level`. */
import { serverOutput } from '../../runtime/server-output.ts'
import { createPrettyLogStream } from '../output/pretty-log.ts'

/** A start that takes longer than this prints its warnings, because they say what it waits for. */
const SLOW_START_MS = 10_000

/**
 * A destination for pino that prints short lines on standard error. It holds back the warnings of a start,
 * such as that of a chain whose members have not joined yet. They are no longer true when the store is ready.
 * It also drops the warnings of a shutdown, during which the servers lose their connections to each other.
 */
export class QuietLog {
  readonly #output = serverOutput().stderr
  /** Null while warnings are printed at once. */
  #heldWarnings: string[] | null = []
  readonly #slowStartTimer = setTimeout(() => {
    this.#output.write(this.#heldWarnings?.join('') ?? '')
    this.#heldWarnings = null
  }, SLOW_START_MS).unref()
  readonly #prettyLog = createPrettyLogStream((line) => {
    if (this.#heldWarnings !== null && line.startsWith('warning')) this.#heldWarnings.push(line)
    else this.#output.write(line)
  })

  write(json: string): void {
    this.#prettyLog.write(json)
  }

  onReady(): void {
    clearTimeout(this.#slowStartTimer)
    this.#prettyLog.flush()
    this.#heldWarnings = null
  }

  onStop(): void {
    this.#prettyLog.flush()
    this.#heldWarnings = []
  }
}
