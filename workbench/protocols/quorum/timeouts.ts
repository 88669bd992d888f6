/**
 * Derives a Raft group's timeouts from the cluster's *silence timeout*, after which a silent server counts as
 * failed (docs/internals/health.md). So the group notices a failure as fast as a chain does. An operator may
 * change the silence timeout at any moment. Safety does not depend on these timeouts.
 */
import type { RaftNodeState } from '../../../coordinator/raft/state.ts'
import { QUORUM_TIMING, RAFT_TICK_MS } from './limits.ts'

/** The facts on which a member's election timeout depends. */
export interface ElectionTimeoutInputs {
  /** The member has neither heard from a leader nor seen an election since it started. */
  readonly isNew: boolean
  /** The leader's process has ended, and the first elections after that have no winner yet. */
  readonly isLeaderDead: boolean
  /** The leader has said that it is idle, so it may send only every fourth heartbeat. */
  readonly isLeaderIdle: boolean
  /** Heartbeats or their answers may wait behind bulk traffic. */
  readonly hasBulkTraffic: boolean
}

/**
 * The most time, in heartbeat intervals, by which the follower of an idle leader advances its Raft core at
 * once. An idle leader is silent for four intervals at a time, and the fifth is a margin.
 */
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
  electionTicksMin({ isNew, isLeaderDead, isLeaderIdle, hasBulkTraffic }: ElectionTimeoutInputs): number {
    let ms = this.silenceMs
    // Elect quickly after a start, and after the leader has died. If there is a working leader after all, the
    // pre-vote fails, so a short timeout cannot depose it.
    if (isNew || isLeaderDead) ms = Math.min(ms, QUORUM_TIMING.quickElectionMsMax)
    else if (hasBulkTraffic) ms = Math.max(ms, QUORUM_TIMING.bulkElectionMsMin)
    else if (isLeaderIdle) ms = Math.max(ms, QUORUM_TIMING.idleElectionHeartbeatsMin * this.heartbeatMs)
    return Math.ceil(ms / RAFT_TICK_MS)
  }

  /**
   * Returns the most ticks that the Raft core may get at once. After a long pause of the process, the other
   * ticks are skipped, so that the messages which arrived meanwhile are handled before a timeout fires.
   */
  ticksAtOnceMax({ role }: RaftNodeState, { isLeaderIdle }: ElectionTimeoutInputs): number {
    if (role.type === 'leader') return this.heartbeatTicks
    if (isLeaderIdle) return IDLE_HEARTBEATS_AT_ONCE_MAX * this.heartbeatTicks
    // The server's timer is slightly slower than the heartbeats, so sometimes one more tick is due.
    return this.heartbeatTicks + 1
  }

  /**
   * Returns how long a lease must be, so that a renewal that takes `roundTripMs` arrives before it expires.
   * Between nearby members, the lease is as long as that of a chain's member. Between distant members, it may
   * exceed the election timeout, and then delays an election.
   */
  leaseMs(roundTripMs: number): number {
    // Half the silence timeout at most, so that the lease has expired when an election begins.
    const baseMs = Math.min(QUORUM_TIMING.leaseMs, this.silenceMs / 2)
    return Math.ceil(baseMs + QUORUM_TIMING.leaseRoundTrips * roundTripMs)
  }

  /**
   * Returns for how long followers must promise not to vote, so that the leader has a lease of its own. A
   * promise delays elections. So it exceeds the shortest lease only if that lease would last fewer than
   * `promiseRoundTrips` round trips, and it never exceeds `leaseMs(roundTripMs)`.
   */
  promiseMs(roundTripMs: number): number {
    const wantedMs = Math.max(this.leaseMs(0), Math.ceil(QUORUM_TIMING.promiseRoundTrips * roundTripMs))
    return Math.min(wantedMs, this.leaseMs(roundTripMs))
  }
}
