/** Prints the log of `catenary dev` for people, on standard error. */
import { note } from '../output.ts'

const [WARN, ERROR] = [40, 50]
/** A start that takes longer than this prints its warnings, because they say what it waits for. */
const SLOW_START_MS = 5000

/**
 * A destination for pino. It holds back the warnings of a start, such as that of a chain whose members have
 * not joined yet. They are no longer true when the store is ready. It also drops those of a stop, when the
 * servers lose their links to each other.
 */
export class PlainLog {
  #held: string[] | null = []
  readonly #slowStart = setTimeout(() => {
    for (const text of this.#held ?? []) note(text)
    this.#held = null
  }, SLOW_START_MS).unref()

  write(json: string): void {
    const { level, time, part, msg, err } = JSON.parse(json)
    const kind = level >= ERROR ? 'error: ' : level === WARN ? 'warning: ' : ''
    const cause = err === undefined ? '' : `: ${level > ERROR ? err.stack : err.message}`
    const text = `${new Date(time).toTimeString().slice(0, 8)} ${part ?? 'catenary'}: ${kind}${msg}${cause}`
    if (level === WARN && this.#held !== null) this.#held.push(text)
    else note(text)
  }

  onReady(): void {
    clearTimeout(this.#slowStart)
    this.#held = null
  }

  onStop(): void {
    this.#held = []
  }
}
