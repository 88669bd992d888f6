/**
 * Derives a Raft group's timeouts from the cluster's silence timeout, so that it notices a failure as fast as
 * a chain does (docs/internals/health.md). An operator may change that timeout at any moment. Safety does not
 * depend on these timeouts.
 */
import type { RaftNodeState } from '../../../coordinator/raft/state.ts'
import { QUORUM_TIMING, RAFT_TICK_MS } from './limits.ts'

/** The facts on which a member's election timeout depends. */
export interface ElectionTimeoutInputs {
  /** The member has neither heard a leader nor seen an election since its start. */
  readonly isNew: boolean
  /** The leader's process has ended, and the first elections after that have no winner yet. */
  readonly isLeaderDead: boolean
  /** The leader has said that it is idle, so its heartbeats may be four times rarer. */
  readonly isLeaderIdle: boolean
  /** Heartbeats or their answers may wait behind bulk traffic. */
  readonly hasBulkTraffic: boolean
}

/** An idle leader is silent for four heartbeat intervals at a time. The fifth is a margin. */
const IDLE_HEARTBEATS_AT_ONCE_MAX = 5

export class RaftTimeouts {
  /** The cluster's silence timeout, raised to the minimum that Raft's ticks can measure. */
  readonly silenceMs: number
  readonly heartbeatTicks: number

  constructor(silenceMs: number) {
    this.silenceMs = Math.max(silenceMs, QUORUM_TIMING.silenceMsMin)
    const heartbeatMs = Math.min(
      QUORUM_TIMING.heartbeatMsMax,
      this.silenceMs / QUORUM_TIMING.heartbeatsPerTimeout,
    )
    this.heartbeatTicks = Math.max(1, Math.floor(heartbeatMs / RAFT_TICK_MS))
  }

  get heartbeatMs(): number {
    return this.heartbeatTicks * RAFT_TICK_MS
  }

  /** Returns the shortest election timeout, in ticks. A leader resigns after this long without a majority. */
  electionTicks({ isNew, isLeaderDead, isLeaderIdle, hasBulkTraffic }: ElectionTimeoutInputs): number {
    let ms = this.silenceMs
    // Pre-votes protect a leader that is alive, so neither the first election nor a split vote after a death
    // needs a long timeout.
    if (isNew || isLeaderDead) ms = Math.min(ms, QUORUM_TIMING.quickElectionMsMax)
    else if (hasBulkTraffic) ms = Math.max(ms, QUORUM_TIMING.bulkElectionMsMin)
    else if (isLeaderIdle) ms = Math.max(ms, QUORUM_TIMING.idleElectionHeartbeatsMin * this.heartbeatMs)
    return Math.ceil(ms / RAFT_TICK_MS)
  }

  /**
   * Returns how many ticks may pass at once. The other ticks of a long pause are skipped, so that the
   * messages which arrived during the pause are handled before a timeout fires.
   */
  ticksAtOnceMax({ role }: RaftNodeState, { isLeaderIdle }: ElectionTimeoutInputs): number {
    if (role.type === 'leader') return this.heartbeatTicks
    return isLeaderIdle ? IDLE_HEARTBEATS_AT_ONCE_MAX * this.heartbeatTicks : this.heartbeatTicks + 1
  }

  /**
   * Returns the length of a lease that can be renewed without a gap over this round trip. Between nearby
   * members, it is as long as the lease of a chain's member. Between distant ones, it may exceed the election
   * timeout, and then delays an election.
   */
  leaseMs(roundTripMs: number): number {
    const nearMs = Math.min(QUORUM_TIMING.leaseMs, this.silenceMs / 2)
    return Math.ceil(nearMs + QUORUM_TIMING.leaseRoundTrips * roundTripMs)
  }

  /** Returns the promise for the leader's own lease. It delays elections, so only distance extends it. */
  promiseMs(roundTripMs: number): number {
    const enoughMs = Math.max(this.leaseMs(0), Math.ceil(QUORUM_TIMING.promiseRoundTrips * roundTripMs))
    return Math.min(enoughMs, this.leaseMs(roundTripMs))
  }
}
