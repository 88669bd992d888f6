/**
 * A follower's side of quorum leases (Moraru et al. 2014; Hu et al. 2025). While a follower holds a read
 * lease, its log has every committed entry. docs/internals/quorum-leases.md shows why.
 */
import type { LogIndex, Term } from '../../../coordinator/raft/ids.ts'
import type { RaftNodeState } from '../../../coordinator/raft/state.ts'
import type { Millis } from '../../../protocol/ids.ts'
import type { RaftTimeouts } from './timeouts.ts'

/** A follower asks the leader for a read lease. A late or repeated request only delays commits. */
export interface ReadLeaseRequest {
  readonly type: 'read-lease-request'
  /** The follower draws this number at each start, because its clock may begin anew. */
  readonly incarnation: number
  /** The follower's clock before it sent the request. The lease runs from this time. */
  readonly askedAtMs: Millis
  /** The length that lets the follower renew the lease without a gap. */
  readonly wantedMs: number
}

/** The leader's answer. A late or repeated grant is harmless, because the lease runs from the request. */
export interface ReadLeaseGrant extends Pick<ReadLeaseRequest, 'incarnation' | 'askedAtMs'> {
  readonly type: 'read-lease-grant'
  /** The length of the lease on the follower's clock. 0 is a refusal, which still measures the round trip. */
  readonly leaseMs: number
  /** The leader's last entry. The leader may have committed up to there without this follower. */
  readonly lastIndex: LogIndex
  readonly lastTerm: Term
}

export class ReadLease {
  /** The grants that have not ended, and whose last entry our log does not have yet. */
  #waitingGrants: ReadLeaseGrant[] = []
  #endsAtMs = 0
  #askedAtMs = Number.NEGATIVE_INFINITY
  #wokeAtMs = Number.NEGATIVE_INFINITY
  #roundTripMs = 0

  /** The time on this process's clock until which its log has every committed entry. */
  get endsAtMs(): number {
    return this.#endsAtMs
  }

  /** Returns the next request, or null if the last one is recent. */
  takeDueRequest(raft: RaftNodeState, nowMs: Millis, timeouts: RaftTimeouts): ReadLeaseRequest | null {
    if (nowMs - this.#askedAtMs < timeouts.heartbeatMs / 2) return null
    this.#askedAtMs = nowMs
    const wantedMs = timeouts.leaseMs(this.#roundTripMs)
    return { type: 'read-lease-request', incarnation: raft.reads.incarnation, askedAtMs: nowMs, wantedMs }
  }

  onGrant(raft: RaftNodeState, grant: ReadLeaseGrant, nowMs: Millis): void {
    // Mutant: grant-survives-restart
    if (grant.incarnation !== raft.reads.incarnation) return
    // Mutant: grant-survives-suspension
    if (grant.askedAtMs <= this.#wokeAtMs) return
    this.#roundTripMs = nowMs - grant.askedAtMs
    this.#waitingGrants.push(grant)
  }

  /** Extends the lease by the grants whose last entry our log has now. */
  observe(raft: RaftNodeState, nowMs: Millis): void {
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

/** Whether our log equals the leader's up to the entry that a grant names (LogMatching). */
// Mutant: grant-counts-at-once
function hasLastEntry({ log, commit }: RaftNodeState, { lastIndex, lastTerm }: ReadLeaseGrant): boolean {
  return commit >= lastIndex || log.termAt(lastIndex) === lastTerm
}
