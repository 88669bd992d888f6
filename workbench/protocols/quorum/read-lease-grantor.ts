/**
 * The leader's side of quorum leases (Moraru et al. 2014; Hu et al. 2025): which follower gets a read lease,
 * and for how long commits must wait for it (docs/internals/other-protocols.md).
 *
 * Departs: in both papers, each member of a majority grants a lease to the holder. Here only the leader
 * does, within its own lease, which rests on a majority. A lease covers all keys.
 */
import type { LogIndex, RaftMemberId } from '../../../coordinator/raft/ids.ts'
import type { RaftNodeState } from '../../../coordinator/raft/state.ts'
import type { Millis } from '../../../protocol/ids.ts'
import { lengthThatOutlasts, lengthWithin, type NoVotePromise } from './leader-lease.ts'
import { NO_VOTE_PROMISE_MS_MAX, QUORUM_TIMING } from './limits.ts'
import type { ReadLeaseGrant, ReadLeaseRequest } from './read-lease.ts'

/** The leader's record of a follower that has asked for a lease. Times are on the leader's clock. */
interface Applicant {
  readonly requestArrivedAtMs: Millis
  readonly wantedMs: number
  /** The time by which every lease of this follower has ended. */
  readonly endsAtMs: number
}

export class ReadLeaseGrantor {
  readonly #noVotePromise: NoVotePromise
  readonly #applicants = new Map<RaftMemberId, Applicant>()
  /** Where the log ended at recent ticks, oldest first. It tells the age of an entry. */
  readonly #logEnds: { readonly index: LogIndex; readonly atMs: Millis }[] = []

  constructor(noVotePromise: NoVotePromise) {
    this.#noVotePromise = noVotePromise
  }

  /**
   * Answers a request. Before it sends the grant, the caller must make commits wait for `holders`.
   *
   * @param leaderLeaseMs - how long the leader's own lease still runs.
   */
  grant(
    raft: RaftNodeState,
    from: RaftMemberId,
    { incarnation, askedAtMs, wantedMs }: ReadLeaseRequest,
    { nowMs, leaderLeaseMs }: { readonly nowMs: Millis; readonly leaderLeaseMs: number },
  ): ReadLeaseGrant {
    // Mutant: grant-outlasts-leader-lease
    const availableMs = Math.max(0, Math.floor(lengthWithin(leaderLeaseMs)))
    // Compare the lag with the offered lease, not with the wanted one. The slower a follower is, the longer
    // the lease that it wants, so it could delay writes for ever.
    const offeredMs = Math.min(wantedMs, availableMs)
    const leaseMs = this.#lags(raft, from, nowMs - offeredMs) ? 0 : offeredMs
    // The request was sent before now, so the lease ends within this time, whatever the follower's clock does.
    // Mutant: grant-ignores-drift
    const waitMs = leaseMs === 0 ? 0 : lengthThatOutlasts(leaseMs)
    const endsAtMs = Math.max(this.#applicants.get(from)?.endsAtMs ?? 0, nowMs + waitMs)
    this.#applicants.set(from, { requestArrivedAtMs: nowMs, wantedMs, endsAtMs })
    // The majority behind the leader's lease includes the leader. Without this promise:
    // 1. n1 leads, under a lease that n2 has confirmed, and grants n2 a read lease.
    // 2. n1 steps down, and votes for n3, which has promised nothing.
    // 3. n3 and n1 commit a write, and n2 still reads the old value.
    // Mutant: grantor-votes
    this.#noVotePromise.promise(nowMs, waitMs)
    const { last: lastIndex, lastTerm } = raft.log
    return { type: 'read-lease-grant', incarnation, askedAtMs, leaseMs, lastIndex, lastTerm }
  }

  /**
   * Whether a follower has not confirmed an entry that the log had at `atMs`. A follower that can ask but
   * cannot confirm, such as one with a hung disk, would otherwise stop all writes for ever.
   */
  // Mutant: renews-lagging-holder
  #lags({ role }: RaftNodeState, follower: RaftMemberId, atMs: number): boolean {
    const match = role.type === 'leader' ? (role.progress.get(follower)?.match ?? 0) : 0
    return this.#logEnds.some((end) => end.atMs <= atMs && end.index > match)
  }

  /** Notes where the log ends. The leader calls it at each tick. */
  onTick(last: LogIndex, nowMs: Millis): void {
    const ends = this.#logEnds
    if (ends.at(-1)?.index !== last) ends.push({ index: last, atMs: nowMs })
    // No lease outlasts the longest promise. Of the records older than that, only the newest matters.
    while (ends[1] !== undefined && ends[1].atMs < nowMs - NO_VOTE_PROMISE_MS_MAX.quorum) ends.shift()
  }

  /** Returns the followers whose leases may still run. */
  holders(nowMs: Millis): RaftMemberId[] {
    const holders: RaftMemberId[] = []
    for (const [follower, { endsAtMs }] of this.#applicants) if (nowMs < endsAtMs) holders.push(follower)
    return holders
  }

  /** Returns how much longer the followers' promises must be, so that our lease covers every wanted one. */
  extraPromiseMs(nowMs: Millis): number {
    let longestMs = 0
    for (const { requestArrivedAtMs, wantedMs } of this.#applicants.values())
      if (nowMs - requestArrivedAtMs < QUORUM_TIMING.idleAfterMs) longestMs = Math.max(longestMs, wantedMs)
    // The margins apply twice: between the holder and the leader, and between the leader and the voters.
    return longestMs === 0 ? 0 : Math.ceil(lengthThatOutlasts(lengthThatOutlasts(longestMs)))
  }

  /** Forgets the grants. They end before anybody leads again, because of the promises not to vote. */
  resign(): void {
    this.#applicants.clear()
    this.#logEnds.length = 0
  }
}
