/**
 * Lets the leader answer reads without a round of messages (Raft thesis §6.4.1). A follower promises not to
 * vote for a while after each message from the leader. So for that time after a majority has received the
 * leader's heartbeat, no other leader can commit anything.
 *
 * Departs: the length of the promise is not the follower's election timeout. The leader states it in each
 * message, as a chain's member states its lease. So members need not agree on the timeout while an operator
 * changes it, and a leader without readers delays no election. Members keep the promise by the clock alone,
 * whatever the term, because the Raft core forgets its leader when the term changes.
 */
import type { RaftMessage } from '../../../coordinator/raft/messages.ts'
import { highestValueReachedByQuorum, type RaftNodeState } from '../../../coordinator/raft/state.ts'
import type { Millis } from '../../../protocol/ids.ts'
import { UNDETECTED_SUSPEND_MS_MAX } from '../../../protocol/suspend-detector.ts'
import { CLOCK_DRIFT_BOUND } from './limits.ts'

/** A round of heartbeats: when it began, and the promise that all its messages ask for. */
interface Round {
  readonly round: number
  readonly atMs: number
  readonly promiseMs: number
}

/** Computes the leader's lease from the rounds of heartbeats that a majority has confirmed. */
export class LeaderLease {
  /** The rounds of the current term that no majority has confirmed yet, oldest first. */
  #unconfirmedRounds: Round[] = []
  #newestRound: Round | null = null
  #term: number | null = null
  #endsAtMs = 0
  /** When the machine last woke from a suspension. */
  #wokeAtMs = Number.NEGATIVE_INFINITY
  /** The start of the newest round that a majority has confirmed, or null if there is no such round. */
  confirmedAtMs: number | null = null
  /** How long a majority needed to confirm that round. */
  roundTripMs = 0

  /** The time on this process's clock until which no other leader can have committed anything. */
  get endsAtMs(): number {
    return this.#endsAtMs
  }

  /**
   * Notes that a message of a round is about to be sent.
   *
   * @param nowMs - a time before the message is sent.
   * @param wantedMs - the promise to ask for, if this is the round's first message.
   * @returns the promise that the message must ask for.
   */
  onSend({ term, round }: { term: number; round: number }, nowMs: Millis, wantedMs: number): number {
    if (term !== this.#term) {
      this.resign()
      this.#term = term
    }
    if (this.#newestRound === null || this.#newestRound.round < round) {
      this.#newestRound = { round, atMs: nowMs, promiseMs: wantedMs }
      this.#unconfirmedRounds.push(this.#newestRound)
    }
    return this.#newestRound.promiseMs
  }

  /** Extends the lease if a majority has confirmed a newer round. */
  observe(raft: RaftNodeState, nowMs: Millis): void {
    const { role } = raft
    if (role.type !== 'leader') return
    // A leader without followers sends nothing, and nobody can replace it.
    if (raft.voters.length === 1) {
      this.confirmedAtMs = nowMs
      this.#endsAtMs = Number.MAX_SAFE_INTEGER
    }
    if (this.#unconfirmedRounds.length === 0) return
    const confirmedNumber = highestValueReachedByQuorum(raft, (voter) =>
      voter === raft.self ? role.round : (role.progress.get(voter)?.round ?? 0),
    )
    const confirmed = this.#unconfirmedRounds.find(({ round }) => round === confirmedNumber)
    if (confirmed === undefined) return
    this.#unconfirmedRounds = this.#unconfirmedRounds.filter(({ round }) => round > confirmedNumber)
    this.confirmedAtMs = confirmed.atMs
    this.roundTripMs = nowMs - confirmed.atMs
    if (confirmed.atMs <= this.#wokeAtMs) return
    // A member of the majority may have missed this round, and confirmed a later one with a shorter promise.
    const endsAtMs = this.#unconfirmedRounds.reduce(
      (least, round) => Math.min(least, leaseEndOf(round)),
      leaseEndOf(confirmed),
    )
    this.#endsAtMs = Math.max(this.#endsAtMs, endsAtMs)
  }

  /** Ends the lease, because the machine was suspended. Only rounds that begin after `atMs` renew it. */
  onWoke(atMs: Millis): void {
    this.#wokeAtMs = atMs
    this.#endsAtMs = 0
  }

  /** Ends the lease and forgets all rounds, because the term in which this member led has ended. */
  resign(): void {
    this.#unconfirmedRounds = []
    this.#newestRound = null
    this.#endsAtMs = 0
    this.confirmedAtMs = null
  }
}

const leaseEndOf = ({ atMs, promiseMs }: Round): number => atMs + lengthWithin(promiseMs)

/** Returns a time span on one machine that ends no later than `ms` on another, despite drift and suspension. */
export const lengthWithin = (ms: number): number => ms * (1 - CLOCK_DRIFT_BOUND) - UNDETECTED_SUSPEND_MS_MAX

/** Returns a time span on one machine that ends no sooner than `ms` on another. It inverts `lengthWithin`. */
export const lengthThatOutlasts = (ms: number): number =>
  (ms + UNDETECTED_SUSPEND_MS_MAX) / (1 - CLOCK_DRIFT_BOUND)

/** Keeps a member from voting while a leader, or a follower of that leader, may still have a lease. */
export class NoVotePromise {
  #untilMs = 0

  /** Makes the longest possible promise, because the process may have made one just before it restarted. */
  // Mutant: restart-ends-promise
  onStart(nowMs: Millis, longestMs: number): void {
    this.promise(nowMs, longestMs)
  }

  promise(nowMs: Millis, forMs: number): void {
    this.#untilMs = Math.max(this.#untilMs, nowMs + forMs)
  }

  holds(nowMs: Millis): boolean {
    return nowMs < this.#untilMs
  }

  /**
   * Whether a message must be ignored for now, because it could lead to a vote. That includes the answer to
   * our own pre-vote, and the leader's request to take over. After either, we would vote for ourselves.
   */
  // Mutant: votes-under-promise
  forbids({ type }: RaftMessage, nowMs: Millis): boolean {
    const leadsToVote = type === 'vote-request' || type === 'pre-vote-request' || type === 'pre-vote-reply'
    // Mutant: takes-over-under-promise
    if (type === 'timeout-now') return this.holds(nowMs)
    return leadsToVote && this.holds(nowMs)
  }
}
