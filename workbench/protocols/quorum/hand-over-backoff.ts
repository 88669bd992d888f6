import { NO_VOTE_PROMISE_MS_MAX } from './limits.ts'

/** A member that has restarted cannot take over until its promise not to vote has ended. */
const WAIT_MS_MIN = Math.max(...Object.values(NO_VOTE_PROMISE_MS_MAX))
const WAIT_MS_MAX = 300_000

/**
 * Decides when a leader may try to hand its leadership over (Raft thesis §3.10). The wait doubles with each
 * try. Otherwise a member that reaches the leader, but no majority, would depose that leader again and again.
 */
export class HandOverBackoff {
  #nextTryAtMs = 0
  #waitMs = WAIT_MS_MIN

  /** Delays the next try. Called when the leader changes, and while the member that should lead is silent. */
  postpone(nowMs: number): void {
    this.#nextTryAtMs = Math.max(this.#nextTryAtMs, nowMs + WAIT_MS_MIN)
  }

  /** Whether a try may begin now. If so, it is counted. */
  tryBegin(nowMs: number): boolean {
    if (nowMs < this.#nextTryAtMs) return false
    this.#waitMs = Math.min(2 * this.#waitMs, WAIT_MS_MAX)
    this.#nextTryAtMs = nowMs + this.#waitMs
    return true
  }
}
