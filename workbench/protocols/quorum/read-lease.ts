/**
 * A follower's side of quorum leases (Moraru et al. 2014; Hu et al. 2025). While a follower holds a read
 * lease, its log has every committed entry. docs/internals/other-protocols.md shows why.
 */
import type { LogIndex, Term } from '../../../coordinator/raft/ids.ts'
import type { RaftNodeState } from '../../../coordinator/raft/state.ts'
import type { Millis } from '../../../protocol/ids.ts'
import type { RaftTimeouts } from './timeouts.ts'

/** A follower asks the leader for a read lease. A late or repeated request only delays commits. */
export interface ReadLeaseRequest {
  readonly type: 'read-lease-request'
  /** A random number that identifies this run of the follower. Its clock may restart with each run. */
  readonly incarnation: number
  /** The follower's clock before it sent the request. The lease runs from this time. */
  readonly askedAtMs: Millis
  /** The lease length that the follower asks for: long enough to renew the lease before it ends. */
  readonly wantedMs: number
}

/** The leader's answer. A late or repeated grant is harmless, because the lease runs from the request. */
export interface ReadLeaseGrant extends Pick<ReadLeaseRequest, 'incarnation' | 'askedAtMs'> {
  readonly type: 'read-lease-grant'
  /**
   * The length of the lease on the follower's clock, or 0 if the leader refuses. The follower uses a refusal
   * only to measure the round trip.
   */
  readonly leaseMs: number
  /**
   * The leader's last entry. The leader may have committed the entries up to it without this follower. So the
   * grant counts only once the follower's log has that entry.
   */
  readonly lastIndex: LogIndex
  readonly lastTerm: Term
}

/** A follower's read lease. It creates the requests, and extends the lease when a grant counts. */
export class ReadLease {
  /** The grants that have not ended, and whose last entry our log does not have yet. */
  #waitingGrants: ReadLeaseGrant[] = []
  #endsAtMs = 0
  #lastAskedAtMs = Number.NEGATIVE_INFINITY
  /** When the machine last woke from a suspension. Requests up to that time give no lease. */
  #wokeAtMs = Number.NEGATIVE_INFINITY
  /** The time between the request and the arrival of the last grant. */
  #roundTripMs = 0

  /** The end of the lease on our clock. Until then, our log has every committed entry. */
  get endsAtMs(): number {
    return this.#endsAtMs
  }

  /** Returns a request that the caller must send, or null within half a heartbeat of the last one. */
  takeDueRequest(raft: RaftNodeState, nowMs: Millis, timeouts: RaftTimeouts): ReadLeaseRequest | null {
    if (nowMs - this.#lastAskedAtMs < timeouts.heartbeatMs / 2) return null
    this.#lastAskedAtMs = nowMs
    const wantedMs = timeouts.leaseMs(this.#roundTripMs)
    return { type: 'read-lease-request', incarnation: raft.reads.incarnation, askedAtMs: nowMs, wantedMs }
  }

  /** Keeps a grant for `applyWaitingGrants`, unless its request is from before a restart or a suspension. */
  onGrant(raft: RaftNodeState, grant: ReadLeaseGrant, nowMs: Millis): void {
    // Mutant: grant-survives-restart
    if (grant.incarnation !== raft.reads.incarnation) return
    // Mutant: grant-survives-suspension
    if (grant.askedAtMs <= this.#wokeAtMs) return
    this.#roundTripMs = nowMs - grant.askedAtMs
    this.#waitingGrants.push(grant)
  }

  /** Extends the lease by the grants whose last entry our log has now. Drops the grants that have ended. */
  applyWaitingGrants(raft: RaftNodeState, nowMs: Millis): void {
    if (this.#waitingGrants.length === 0) return
    const waiting: ReadLeaseGrant[] = []
    for (const grant of this.#waitingGrants) {
      // Mutant: lease-runs-from-grant
      const endsAtMs = grant.askedAtMs + grant.leaseMs
      if (hasLastEntry(raft, grant)) this.#endsAtMs = Math.max(this.#endsAtMs, endsAtMs)
      else if (nowMs < endsAtMs) waiting.push(grant)
    }
    this.#waitingGrants = waiting
  }

  /** Ends the lease, because the machine was suspended. Only requests sent after `atMs` renew it. */
  // Mutant: read-lease-survives-suspension
  onWoke(atMs: Millis): void {
    this.#wokeAtMs = atMs
    this.#endsAtMs = 0
    this.#waitingGrants = []
  }
}

/**
 * Whether our log has the entry that a grant names, and so all earlier ones (LogMatching). The term of a
 * committed entry is not compared, because a snapshot may have replaced that entry.
 */
// Mutant: grant-counts-at-once
function hasLastEntry({ log, commit }: RaftNodeState, { lastIndex, lastTerm }: ReadLeaseGrant): boolean {
  return commit >= lastIndex || log.termAt(lastIndex) === lastTerm
}
