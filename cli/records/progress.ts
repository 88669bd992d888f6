import cliProgress from 'cli-progress'

const REDRAW_INTERVAL_MS = 100
/** The time that is left is estimated from this many of the latest redraws. */
const ETA_SAMPLE_COUNT = 50

/** Shows the progress of a long command on standard error, if that is a terminal. */
export class ProgressIndicator {
  readonly #bar: cliProgress.SingleBar
  readonly #startMs = performance.now()
  readonly #totalBytes: number | null
  #recordCount = 0
  #bytes = 0
  #redrawnAtMs = 0

  /**
   * @param verb - the first word of the progress line, such as `importing`.
   * @param totalBytes - the size of the whole input, or null if it is unknown. Only a known size gets a bar.
   */
  constructor(verb: string, totalBytes: number | null) {
    this.#totalBytes = totalBytes
    const formatWithTotal = `${verb} |{bar}| {percentage}%  {count} records  {rate}/s  {eta_formatted} left`
    this.#bar = new cliProgress.SingleBar(
      {
        format: totalBytes === null ? `${verb} {count} records  {rate}/s` : formatWithTotal,
        stream: process.stderr,
        noTTYOutput: false,
        hideCursor: true,
        clearOnComplete: true,
        stopOnComplete: false,
        etaBuffer: ETA_SAMPLE_COUNT,
      },
      cliProgress.Presets.shades_classic,
    )
    this.#bar.start(Math.max(totalBytes ?? 1, 1), 0, { count: 0, rate: 0 })
    process.once('exit', this.stop)
  }

  get recordCount(): number {
    return this.#recordCount
  }

  addBytes(count: number): void {
    this.#bytes += count
  }

  addRecords(count: number): void {
    this.setRecordCount(this.#recordCount + count)
  }

  setRecordCount(count: number): void {
    this.#recordCount = count
    const nowMs = performance.now()
    if (nowMs - this.#redrawnAtMs < REDRAW_INTERVAL_MS) return
    this.#redrawnAtMs = nowMs
    this.#redraw()
  }

  /** Ends the progress bar, and shows the cursor again. This also happens when the process exits. */
  readonly stop = (): void => {
    process.off('exit', this.stop)
    this.#redraw()
    this.#bar.stop()
  }

  /** The number of records, the time and the rate, such as `1000 records in 1.5 s (667/s)`. */
  get summary(): string {
    const seconds = (performance.now() - this.#startMs) / 1000
    return `${this.#recordCount} records in ${seconds.toFixed(1)} s (${this.#recordsPerSecond}/s)`
  }

  get #recordsPerSecond(): number {
    return Math.round((this.#recordCount * 1000) / (performance.now() - this.#startMs))
  }

  #redraw(): void {
    const value = this.#totalBytes === null ? 0 : Math.min(this.#bytes, this.#totalBytes)
    this.#bar.update(value, { count: this.#recordCount, rate: this.#recordsPerSecond })
  }
}
