/**
 * Remembers when each session was last active. Only the leader keeps this clock, and only the leader expires
 * a session, by proposing `expire-session`. The log then orders the expiry with the session's other commands.
 */

/** Returns the session timeout that a coordinator grants: the requested one, clamped to the bounds. */
export const negotiateSessionTimeout = (
  requestedMs: number,
  bounds: { readonly minMs: number; readonly maxMs: number },
) => Math.min(bounds.maxMs, Math.max(bounds.minMs, requestedMs))

interface SessionTimer {
  timeoutMs: number
  lastActiveAtMs: number
}

export class SessionClock {
  readonly #sessions = new Map<bigint, SessionTimer>()

  /**
   * Restarts the timeout of every session. A new leader calls this, because it does not know when the
   * sessions were last active.
   */
  restartAll(sessions: Iterable<{ readonly id: bigint; readonly timeoutMs: number }>, nowMs: number): void {
    this.#sessions.clear()
    for (const { id, timeoutMs } of sessions) this.#sessions.set(id, { timeoutMs, lastActiveAtMs: nowMs })
  }

  /**
   * Extends every deadline by `extraMs`, but to at most one timeout from now. The leader calls this after a
   * stall, in which it could not learn of any activity.
   */
  extendDeadlines(extraMs: number, nowMs: number): void {
    for (const timer of this.#sessions.values())
      timer.lastActiveAtMs = Math.min(nowMs, timer.lastActiveAtMs + extraMs)
  }

  /** Starts the timeout of a session that was created or resumed. */
  open(session: bigint, timeoutMs: number, nowMs: number): void {
    this.#sessions.set(session, { timeoutMs, lastActiveAtMs: nowMs })
  }

  /** Forgets a session that has ended. */
  close(session: bigint): void {
    this.#sessions.delete(session)
  }

  /**
   * Records that a coordinator received a packet of this session. An unknown session is ignored: it has ended
   * meanwhile.
   */
  recordActivity(session: bigint, nowMs: number): void {
    const timer = this.#sessions.get(session)
    if (timer !== undefined && nowMs > timer.lastActiveAtMs) timer.lastActiveAtMs = nowMs
  }

  /**
   * Returns the sessions that have been silent for longer than their timeout, so that the leader can propose
   * to expire them. Their timeouts restart, so a session that still exists after another timeout is returned
   * again. That is needed because the proposal may have been lost.
   */
  takeExpired(nowMs: number): bigint[] {
    const expired: bigint[] = []
    for (const [session, timer] of this.#sessions) {
      // A silence of exactly the timeout does not expire the session, because times are rounded and can be
      // off by almost 1 ms.
      if (nowMs - timer.lastActiveAtMs <= timer.timeoutMs) continue
      expired.push(session)
      timer.lastActiveAtMs = nowMs
    }
    return expired
  }
}
