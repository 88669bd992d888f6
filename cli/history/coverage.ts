import type { Key } from '../../protocol/ids.ts'
import { DATE_MS_MAX } from '../../protocol/limits.ts'
import { type LogEvent, timeOfEvent } from './log-reader.ts'

const GAPS = {
  start: 'the log has no earlier record',
  setting: 'the setting `history` did not cover these keys before',
  unrecorded: 'an earlier change has no record',
  'slot-move': 'slots have moved',
} as const

/** Finds since when a chain's records of a prefix are complete. */
export class Coverage {
  /** The first time in the log, or null if it has none. */
  firstWallMs: number | null = null
  /** The first time after the last gap. Null if there is none, so that nothing is covered. */
  sinceWallMs: number | null = null
  #lastGap: keyof typeof GAPS = 'start'
  /** Whether the last mark has covered the prefix. Before the first one, each change shows that by itself. */
  #isRecorded = true
  readonly #prefix: Key

  constructor(prefix: Key) {
    this.#prefix = prefix
  }

  /** Takes the next event of the log. */
  add(event: LogEvent): void {
    if (event.type === 'slot-move') return this.#noteGap('slot-move')
    if (event.type === 'versions-raised') return // it hides only some times: see `HiddenTimes`
    const atWallMs = timeOfEvent(event)
    this.firstWallMs ??= atWallMs
    if (event.type === 'mark') this.#isRecorded = event.prefixes.some((one) => this.#prefix.startsWith(one))
    if (!this.#isRecorded) this.#noteGap('setting')
    else if (atWallMs === null) this.#noteGap('unrecorded')
    else this.sinceWallMs ??= atWallMs
  }

  #noteGap(gap: keyof typeof GAPS): void {
    this.#lastGap = gap
    this.sinceWallMs = null
  }

  /** Says how far the records reach, and why not further. */
  describe(): string {
    if (!this.#isRecorded) return 'these keys are not being recorded; see `catenary settings --history`'
    if (this.sinceWallMs === null)
      return 'these keys have no complete records: the log may be too short, `catenary settings --history` may lack them, or `catenary upgrade finish` has not run'
    return `the records are complete since ${formatTime(this.sinceWallMs)} (${GAPS[this.#lastGap]})`
  }
}

/** The Gregorian calendar repeats after 400 years. */
const CALENDAR_CYCLE = { years: 400, ms: 146_097 * 86_400_000 } as const

/** Formats a time in ISO 8601, also one beyond the range of `Date`, as an expiry may be. */
export function formatTime(wallMs: number): string {
  const beyondMs = Math.max(0, Math.abs(wallMs) - DATE_MS_MAX)
  const cycles = Math.ceil(beyondMs / CALENDAR_CYCLE.ms)
  return new Date(wallMs - Math.sign(wallMs) * cycles * CALENDAR_CYCLE.ms)
    .toISOString()
    .replace(/(?<=^[+-])\d{6}/, (year) =>
      String(Number(year) + cycles * CALENDAR_CYCLE.years).padStart(6, '0'),
    )
}
