/**
 * Turns the time into ticks of the Raft core, and decides how long a member waits for its leader. It also
 * tells the server how often to wake up: rarely while the group is idle, and often during an election.
 */

import type { RaftHost } from '../../../coordinator/process/raft-host.ts'
import { setRaftTimeouts } from '../../../coordinator/raft/election.ts'
import type { RaftNodeState } from '../../../coordinator/raft/state.ts'
import { serverSilenceTimeoutMs } from '../../../protocol/cluster.ts'
import { asServerId, type Millis } from '../../../protocol/ids.ts'
import type { DataServerForHost } from '../../../server/data/hosting/host-options.ts'
import { QUORUM_TIMING, RAFT_TICK_MS } from './limits.ts'
import { type ElectionTimeoutInputs, RaftTimeouts } from './timeouts.ts'

/** A follower misses its leader after this many heartbeat intervals without a message. */
const SILENT_HEARTBEATS_MAX = { idleLeader: 10, busyLeader: 3 }

export class RaftTicker {
  timeouts: RaftTimeouts
  /** When this process last received a message from the leader, or null if it never has. */
  leaderHeardAtMs: number | null = null
  readonly #server: DataServerForHost
  readonly #raftHost: RaftHost
  readonly #firstTerm: number
  /** The ticks of the clock that have been passed to the core, or skipped. */
  #ticks: number
  /** The term of the last leader whose process was found to have ended. */
  #deadLeaderTerm = Number.NEGATIVE_INFINITY
  #isLeaderIdle = false
  #hasBulkTraffic = false
  /** How many bytes the transport had received from `#countedLeader` when the server's timer last fired. */
  #receivedBytes = 0
  #countedLeader: RaftNodeState['leader'] = null

  constructor(server: DataServerForHost, raftHost: RaftHost, nowMs: Millis) {
    this.#server = server
    this.#raftHost = raftHost
    this.#firstTerm = raftHost.raft.term
    this.#ticks = Math.floor(nowMs / RAFT_TICK_MS)
    this.timeouts = this.#currentTimeouts()
  }

  #currentTimeouts(): RaftTimeouts {
    return new RaftTimeouts(serverSilenceTimeoutMs(this.#server.environment.savedState?.options ?? {}))
  }

  onLeaderHeard(nowMs: Millis, isIdle: boolean): void {
    this.leaderHeardAtMs = nowMs
    this.#isLeaderIdle = isIdle
  }

  /** Handles a firing of the server's timer. */
  onTimer(nowMs: Millis): void {
    this.timeouts = this.#currentTimeouts()
    this.#hasBulkTraffic = this.#detectBulkTraffic(this.#raftHost.raft)
    this.catchUp(nowMs)
    this.checkLeader(nowMs)
  }

  /**
   * Updates the core's timeouts, and gives it the ticks that are due. The server's timer is coarser than the
   * ticks, and may be early or late.
   */
  catchUp(nowMs: Millis): void {
    const ticks = Math.floor(nowMs / RAFT_TICK_MS)
    if (ticks === this.#ticks) return
    const { timeouts } = this
    const { raft } = this.#raftHost
    const timeoutInputs: ElectionTimeoutInputs = {
      isNew: this.leaderHeardAtMs === null && raft.term === this.#firstTerm,
      isLeaderDead:
        raft.leader === null && raft.term <= this.#deadLeaderTerm + QUORUM_TIMING.quickElectionCount,
      isLeaderIdle: this.#isLeaderIdle && raft.role.type === 'follower' && raft.leader !== null,
      hasBulkTraffic: this.#hasBulkTraffic,
    }
    const electionTicksMin = timeouts.electionTicksMin(timeoutInputs)
    const electionTicksMax = Math.ceil(electionTicksMin * QUORUM_TIMING.electionSpread)
    setRaftTimeouts(raft, { electionTicksMin, electionTicksMax, heartbeatTicks: timeouts.heartbeatTicks })
    const due = Math.min(ticks - this.#ticks, timeouts.ticksAtOnceMax(raft, timeoutInputs))
    this.#ticks = ticks
    for (let i = 0; i < due; i++) this.#raftHost.step({ type: 'tick' })
  }

  /** Begins an election at once if the leader's address refuses connections, as a chain's failover does. */
  checkLeader(nowMs: Millis): void {
    const { leader, role, term } = this.#raftHost.raft
    if (role.type !== 'follower' || leader === null || !this.#server.health.refuses(asServerId(leader)))
      return
    // Followers become candidates some ticks apart. Overdue ticks would make all of them start at once.
    this.catchUp(nowMs)
    this.#deadLeaderTerm = term
    this.#raftHost.step({ type: 'member-gone', member: leader })
  }

  /**
   * Whether much data is on its way from the leader to its followers. On a narrow link, one message may take
   * longer than the election timeout.
   */
  #detectBulkTraffic({ role, leader, log, commit }: RaftNodeState): boolean {
    const isSameLeader = leader === this.#countedLeader
    this.#countedLeader = leader
    if (role.type === 'leader')
      return log.bytesBetween(commit, log.last) >= QUORUM_TIMING.bulkUncommittedBytesMin
    const before = this.#receivedBytes
    this.#receivedBytes =
      leader === null ? 0 : (this.#server.outgoing.sender.receivedBytes?.(asServerId(leader)) ?? 0)
    // The transport counts for each sender, so the counts of two leaders cannot be compared.
    return isSameLeader && this.#receivedBytes - before >= QUORUM_TIMING.bulkBytesPerTickMin
  }

  /** Whether this member follows a leader that is idle, and whose heartbeats arrive. */
  followsIdleLeader(nowMs: Millis): boolean {
    return this.#isLeaderIdle && !this.#missesLeader(nowMs)
  }

  /** Returns the longest interval that the server's timer may have while the server is not idle. */
  timerIntervalMs(nowMs: Millis): number {
    const hasLeader = this.#raftHost.raft.role.type === 'leader' || !this.#missesLeader(nowMs)
    // The timer is a little slower than the heartbeats, so that each firing sends a heartbeat.
    return hasLeader ? this.timeouts.heartbeatMs + QUORUM_TIMING.timerSlackMs : RAFT_TICK_MS
  }

  #missesLeader(nowMs: Millis): boolean {
    if (this.#raftHost.raft.leader === null || this.leaderHeardAtMs === null) return true
    const heartbeats = this.#isLeaderIdle
      ? SILENT_HEARTBEATS_MAX.idleLeader
      : SILENT_HEARTBEATS_MAX.busyLeader
    return nowMs - this.leaderHeardAtMs > heartbeats * this.timeouts.heartbeatMs
  }
}
