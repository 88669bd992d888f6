import type { Millis } from '../../../protocol/ids.ts'
import type { EndedRecall } from './cache-events.ts'

/** Counts how often and how long a replica has waited for clients to stop answering reads by themselves. */
export class RecallLog {
  /** The number of recalls that have begun, including those that have ended. */
  count = 0
  /** The total time during which at least one recall was open. It is updated when the last open one ends. */
  waitedMs = 0
  /** The recalls that have ended since the server was last told. */
  readonly ended: EndedRecall[] = []
  #openCount = 0
  #waitingSinceMs = 0

  get hasOpen(): boolean {
    return this.#openCount > 0
  }

  begin(nowMs: Millis): void {
    this.count++
    if (this.#openCount === 0) this.#waitingSinceMs = nowMs
    this.#openCount++
  }

  end({ client, waitedMs, isAnswered }: Omit<EndedRecall, 'endedAtMs'>, nowMs: Millis): void {
    this.ended.push({ client, waitedMs, endedAtMs: nowMs, isAnswered })
    this.#openCount--
    if (this.#openCount === 0) this.waitedMs += nowMs - this.#waitingSinceMs
  }
}
