/**
 * Lets the leader answer reads without a round of messages (Raft thesis §6.4.1). A member does not vote for a
 * while after it has received a message from the leader. So for that time after a quorum has received the
 * leader's heartbeat, no other leader can commit anything.
 *
 * Departs: the Raft core forgets its leader when the term changes, for example after a late message from a
 * candidate, and a restart forgets everything. So members refuse votes by the clock alone, whatever the term,
 * and also for the same time after each start.
 */
import type { MemberId } from '../../coordinator/raft/ids.ts'
import type { RaftMessage } from '../../coordinator/raft/messages.ts'
import { type Raft, reachedByQuorum } from '../../coordinator/raft/state.ts'
import type { Millis } from '../../protocol/ids.ts'
import { UNNOTICED_SLEEP_MS } from '../../protocol/sleep-watch.ts'
import { DRIFT_BOUND, ELECTION_MIN_MS } from './limits.ts'

/**
 * Computes the leader's lease from the start time of the newest heartbeat round that a quorum has confirmed.
 */
export class LeaderLease {
  /**
   * When each round of heartbeats of the current term began, oldest first. Once a majority has answered a
   * round, the earlier rounds are dropped.
   */
  #rounds: { readonly round: number; readonly atMs: number }[] = []
  #term = -1
  #confirmed = 0
  /** When the last suspension of the machine was noticed. Rounds that began until then give no lease. */
  wokeAtMs = Number.NEGATIVE_INFINITY

  /** Called after each step of the core. `nowMs` was read before any message of that step was sent. */
  observe(raft: Raft, nowMs: Millis): void {
    const { role, term } = raft
    if (role.type !== 'leader') return
    if (term !== this.#term) {
      this.#term = term
      this.#rounds = []
      this.#confirmed = 0
    }
    if ((this.#rounds.at(-1)?.round ?? 0) < role.round) this.#rounds.push({ round: role.round, atMs: nowMs })
    const confirmed = reachedByQuorum(raft, (voter) =>
      voter === raft.self ? role.round : (role.progress.get(voter)?.round ?? 0),
    )
    if (confirmed <= this.#confirmed) return
    this.#confirmed = confirmed
    let known = 0
    while ((this.#rounds[known + 1]?.round ?? Number.POSITIVE_INFINITY) <= confirmed) known++
    if (known > 0) this.#rounds = this.#rounds.slice(known)
  }

  /**
   * Returns the start time of the newest round of heartbeats that a majority has answered, or null if there
   * is none.
   */
  confirmedAtMs(raft: Raft): number | null {
    const [oldest] = this.#rounds
    if (raft.role.type !== 'leader' || raft.term !== this.#term || oldest === undefined) return null
    return oldest.round <= this.#confirmed ? oldest.atMs : null
  }

  /** Time on this process's clock until which no other leader can have committed anything. */
  endsAtMs(raft: Raft): number {
    const confirmedAtMs = this.confirmedAtMs(raft)
    if (confirmedAtMs === null || confirmedAtMs <= this.wokeAtMs) return 0
    return confirmedAtMs + ELECTION_MIN_MS * (1 - DRIFT_BOUND) - UNNOTICED_SLEEP_MS
  }
}

/** Keeps a member from voting while a leader may still have a lease. */
export class Loyalty {
  /** Time of the leader's last message, or of this process's start. */
  #heardAtMs: number
  #leaderHeard = false

  /**
   * A new process refuses to vote at first, as if a leader's message had just arrived. It may really have
   * received one just before it restarted.
   */
  constructor(nowMs: Millis) {
    this.#heardAtMs = nowMs
  }

  /** When this process last received a message from the leader, or null if it never has. */
  get leaderHeardAtMs(): number | null {
    return this.#leaderHeard ? this.#heardAtMs : null
  }

  /**
   * Called after the Raft core has handled a message. If it came from the current leader, the period in which
   * this member refuses to vote starts again.
   */
  took(raft: Raft, from: MemberId, message: RaftMessage, nowMs: Millis): void {
    const leads = message.type === 'append-entries' || message.type === 'snapshot-chunk'
    if (!leads || raft.leader !== from || raft.term !== message.term) return
    this.#heardAtMs = nowMs
    this.#leaderHeard = true
  }

  /**
   * Whether a message must be ignored for now, because it requests a vote while the leader may still have a
   * lease.
   */
  forbids(message: RaftMessage, nowMs: Millis): boolean {
    const asks = message.type === 'vote-request' || message.type === 'pre-vote-request'
    return asks && nowMs - this.#heardAtMs < ELECTION_MIN_MS
  }
}
