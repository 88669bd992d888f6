import type { LinearizabilityCheckProgress } from '../../workbench/sim/checker/limits.ts'

const SHOW_EVERY_MS = 200
const DEFAULT_COLUMNS = 80
const CLEAR_LINE = '\r\x1b[K'

/** Shows the progress of a long search in one line of standard error, if that is a terminal. */
export class SearchProgress {
  #shownAtMs = performance.now()
  #isShown = false

  show({ part, explained, operations, configurations }: LinearizabilityCheckProgress): void {
    const nowMs = performance.now()
    if (!process.stderr.isTTY || nowMs - this.#shownAtMs < SHOW_EVERY_MS) return
    this.#shownAtMs = nowMs
    this.#isShown = true
    const line = `${part}: ${explained} of ${operations} operations in order, ${configurations.toLocaleString('en')} configurations`
    process.stderr.write(`${CLEAR_LINE}${line.slice(0, (process.stderr.columns ?? DEFAULT_COLUMNS) - 1)}`)
  }

  clear(): void {
    if (this.#isShown) process.stderr.write(CLEAR_LINE)
  }
}
