/**
 * Decides at the leader that a session is over, from what every member tells it of the sessions that are
 * alive. Times come from this process's monotonic clock.
 */
import type { ApplyResult } from '../znodes/apply.ts'
import type { Command } from '../znodes/command.ts'
import { SessionClock } from '../znodes/session-clock.ts'
import type { Session } from '../znodes/tree.ts'

/**
 * A leader that stood still for this long cannot tell a silent session from its own deafness. That time does
 * not count for any session, and each session gets as much again, because messages may still lie unread.
 * Sessions do not start anew: otherwise, on a machine that stalls every half minute, sessions of 40 s would
 * never end.
 */
const STALL_MS = 500

export class SessionKeeper {
  readonly #clock = new SessionClock()
  readonly #sessions: () => Iterable<Session>
  #leads = false
  #lookedMs = 0

  constructor(sessions: () => Iterable<Session>) {
    this.#sessions = sessions
  }

  becomeLeader(nowMs: number): void {
    this.#leads = true
    this.#lookedMs = nowMs
    // Rule: new-leader-keeps-no-clocks
    this.#clock.restartAll(this.#sessions(), nowMs)
  }

  stopLeading(): void {
    this.#leads = false
  }

  heard(session: bigint, nowMs: number): void {
    if (this.#leads) this.#clock.touch(session, nowMs)
  }

  onApplied({ op }: Command, { opened, closed }: ApplyResult, nowMs: number): void {
    if (!this.#leads) return
    if (opened !== 0n && 'timeoutMs' in op) this.#clock.open(opened, op.timeoutMs, nowMs)
    for (const session of closed) this.#clock.close(session)
  }

  /**
   * Returns the sessions whose end is to be proposed now. Call it often, and after the sockets have been
   * read.
   */
  expired(nowMs: number): readonly bigint[] {
    if (!this.#leads) return []
    const stoodMs = nowMs - this.#lookedMs
    this.#lookedMs = nowMs
    if (stoodMs > STALL_MS) this.#clock.stoodStill(2 * stoodMs, nowMs)
    return this.#clock.expired(nowMs)
  }
}
