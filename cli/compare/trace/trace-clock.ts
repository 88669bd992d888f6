/** Gives the requests of a trace the times of their replay, which begin at 0 and never decrease. */
import type { RecordedRequest } from '../../../workbench/compare/trace/trace-summarizer.ts'
import { LineError } from '../../files/numbered-lines.ts'
import type { RequestEntry } from './trace-entry.ts'

const SECOND_MS = 1000
/** The requests of one whole second are kept until it has ended. */
const REQUESTS_PER_SECOND_MAX = 2_000_000

export class TraceClock {
  /** The requests whose time is over a second before that of an earlier line. */
  readonly late = { count: 0, first: null as LineError | null }
  readonly #emit: (request: RecordedRequest) => void
  #firstMs: number | null = null
  #latestMs = Number.NEGATIVE_INFINITY
  /** Whether all times so far were whole seconds. */
  #hasWholeSeconds = true
  #ofLatestSecond: RequestEntry[] = []

  constructor(emit: (request: RecordedRequest) => void) {
    this.#emit = emit
  }

  /** The order of the file counts, so a late request gets the time of the one before it. */
  add(entry: RequestEntry): void {
    const { recordedMs, line } = entry
    this.#firstMs ??= recordedMs
    if (recordedMs > this.#latestMs) {
      this.flush(Math.min(SECOND_MS, recordedMs - this.#latestMs))
      this.#latestMs = recordedMs
    } else if (recordedMs < this.#latestMs - SECOND_MS) {
      this.late.count++
      this.late.first ??= new LineError(line, 'the time goes back. Sort the trace by time, the oldest first')
    }
    this.#hasWholeSeconds &&= entry.isWholeSecond
    if (!this.#hasWholeSeconds) {
      this.flush(0)
      this.#emitAfter(entry, 0)
    } else if (this.#ofLatestSecond.push(entry) > REQUESTS_PER_SECOND_MAX)
      throw new LineError(
        line,
        `over ${REQUESTS_PER_SECOND_MAX.toLocaleString('en')} requests have the same second`,
      )
  }

  /** Spreads the requests of the latest whole second evenly over `lengthMs`. Call it after the last request. */
  flush(lengthMs = SECOND_MS): void {
    const entries = this.#ofLatestSecond
    if (entries.length === 0) return
    this.#ofLatestSecond = []
    for (const [i, entry] of entries.entries()) this.#emitAfter(entry, (lengthMs * i) / entries.length)
  }

  #emitAfter({ isWrite, key, sender, site, bytes }: RequestEntry, offsetMs: number): void {
    this.#emit({ atMs: this.#latestMs - (this.#firstMs ?? 0) + offsetMs, isWrite, key, sender, site, bytes })
  }
}
