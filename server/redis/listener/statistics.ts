/** The listener's counters: those for INFO, and those of requests that were too large. */
import type { Timers } from '../../../protocol/timers.ts'

/** These limits bound the memory of `errorCodes`. */
const ERROR_CODES_MAX = 128
const ERROR_CODE_LENGTH_MAX = 32

/** The counters that INFO shows. */
export class RedisStatistics {
  connectionsReceived = 0
  connectionsRejected = 0
  commands = 0
  errors = 0
  inputBytes = 0
  outputBytes = 0
  /** The reads that have found their key (`hits`), and those that have not (`misses`). */
  hits = 0
  misses = 0
  redirections = 0
  protocolErrors = 0
  /** The number of error replies by their code, which is their first word. */
  readonly errorCodes = new Map<string, number>()

  countError(text: string): void {
    this.errors++
    const space = text.indexOf(' ')
    const code = (space < 0 ? text : text.slice(0, space)).slice(0, ERROR_CODE_LENGTH_MAX)
    if (this.errorCodes.size < ERROR_CODES_MAX || this.errorCodes.has(code))
      this.errorCodes.set(code, (this.errorCodes.get(code) ?? 0) + 1)
  }

  reset(): void {
    Object.assign(this, new RedisStatistics())
  }
}

/** A refusal counts as recent for this long. */
const RECENT_REFUSAL_MS = 3_600_000

/**
 * Counts, for each user, the requests that were refused as too large. The server's status shows the counts,
 * because applications often hide that error.
 */
export class RefusedWork {
  readonly #timers: Pick<Timers, 'nowMs'>
  readonly #byUser = new Map<string, { readonly count: number; readonly lastAtMs: number }>()

  constructor(timers: Pick<Timers, 'nowMs'>) {
    this.#timers = timers
  }

  note(user: string): void {
    this.#byUser.set(user, {
      count: (this.#byUser.get(user)?.count ?? 0) + 1,
      lastAtMs: this.#timers.nowMs(),
    })
  }

  /** The counts since the start of the process, and whether each user's last refusal is recent. */
  get byUser(): { user: string; count: number; isRecent: boolean }[] {
    return Array.from(this.#byUser, ([user, { count, lastAtMs }]) => ({
      user,
      count,
      isRecent: this.#timers.nowMs() - lastAtMs < RECENT_REFUSAL_MS,
    }))
  }
}
