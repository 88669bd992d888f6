/**
 * Runs at the leader, and decides when a session expires. All members report their active sessions to the
 * leader. Times come from this process's monotonic clock.
 */
import type { ZnodeCommandResult } from '../znodes/apply.ts'
import { NO_SESSION, type ZnodeCommand } from '../znodes/command.ts'
import { SessionClock } from '../znodes/session-clock.ts'
import type { Session } from '../znodes/tree.ts'

/**
 * A pause of the leader's process that is longer than this counts as a stall. During a stall the leader reads
 * no messages, so live sessions seem silent. Every session's deadline is therefore extended by twice the
 * stall: once for the stall itself, and once to read the waiting messages. We do not simply restart all
 * timeouts, because a 40 s session would then never expire on a machine that stalls every 30 s.
 */
const STALL_MS = 500

export class LeaderSessionExpirer {
  readonly #clock = new SessionClock()
  readonly #listSessions: () => Iterable<Session>
  #isLeader = false
  #checkedAtMs = 0

  constructor(listSessions: () => Iterable<Session>) {
    this.#listSessions = listSessions
  }

  /** Restarts every session's timeout, because a new leader does not know when each was last active. */
  becomeLeader(nowMs: number): void {
    this.#isLeader = true
    this.#checkedAtMs = nowMs
    // Mutant: new-leader-keeps-no-clocks
    this.#clock.restartAll(this.#listSessions(), nowMs)
  }

  stopLeading(): void {
    this.#isLeader = false
  }

  /** Restarts the timeout of a session whose client has sent a packet to some member. */
  recordActivity(session: bigint, nowMs: number): void {
    if (this.#isLeader) this.#clock.recordActivity(session, nowMs)
  }

  /** Starts the timeout of a session that the command has created or resumed, and forgets closed sessions. */
  onApplied({ op }: ZnodeCommand, { opened, closed }: ZnodeCommandResult, nowMs: number): void {
    if (!this.#isLeader) return
    if (opened !== NO_SESSION && 'timeoutMs' in op) this.#clock.open(opened, op.timeoutMs, nowMs)
    for (const session of closed) this.#clock.close(session)
  }

  /**
   * Returns the sessions that should be expired now, each once per timeout. Call it after the sockets have
   * been read, and often: a gap of more than `STALL_MS` between two calls extends all deadlines.
   */
  takeExpired(nowMs: number): readonly bigint[] {
    if (!this.#isLeader) return []
    const sinceLastCheckMs = nowMs - this.#checkedAtMs
    this.#checkedAtMs = nowMs
    if (sinceLastCheckMs > STALL_MS) this.#clock.extendDeadlines(2 * sinceLastCheckMs, nowMs)
    return this.#clock.takeExpired(nowMs)
  }
}
