import cliProgress from 'cli-progress'

const REDRAW_INTERVAL_MS = 100

/** Shows the progress of a long command on standard error, if that is a terminal. */
export class ProgressIndicator {
  readonly #bar: cliProgress.SingleBar
  readonly #startMs = performance.now()
  readonly #totalBytes: number | null
  #count = 0
  #bytes = 0
  #shownAtMs = 0

  /** @param total - size of the whole input; null if it is unknown. */
  constructor(verb: string, total: number | null) {
    this.#totalBytes = total
    const formatWithTotal = `${verb} |{bar}| {percentage}%  {count} records  {rate}/s  {eta_formatted} left`
    this.#bar = new cliProgress.SingleBar(
      {
        format: total === null ? `${verb} {count} records  {rate}/s` : formatWithTotal,
        stream: process.stderr,
        noTTYOutput: false,
        hideCursor: true,
        clearOnComplete: true,
        stopOnComplete: false,
        etaBuffer: 50,
      },
      cliProgress.Presets.shades_classic,
    )
    this.#bar.start(Math.max(total ?? 1, 1), 0, { count: 0, rate: 0 })
    process.once('exit', this.stop)
  }

  get count(): number {
    return this.#count
  }

  addBytes(count: number): void {
    this.#bytes += count
  }

  addRecords(count: number): void {
    this.records(this.#count + count)
  }

  /** Sets the number of records that are done. */
  records(count: number): void {
    this.#count = count
    const now = performance.now()
    if (now - this.#shownAtMs < REDRAW_INTERVAL_MS) return
    this.#shownAtMs = now
    this.#show()
  }

  /** Ends the progress bar, and shows the cursor again. This also happens when the process exits. */
  readonly stop = (): void => {
    process.off('exit', this.stop)
    this.#show()
    this.#bar.stop()
  }

  /** Number of records, time and rate: `1000 records in 1.5 s (667/s)`. */
  get summary(): string {
    const seconds = (performance.now() - this.#startMs) / 1000
    return `${this.#count} records in ${seconds.toFixed(1)} s (${this.#rate}/s)`
  }

  get #rate(): number {
    return Math.round((this.#count * 1000) / (performance.now() - this.#startMs))
  }

  #show(): void {
    const value = this.#totalBytes === null ? 0 : Math.min(this.#bytes, this.#totalBytes)
    this.#bar.update(value, { count: this.#count, rate: this.#rate })
  }
}
