import type { Timers } from '../../protocol/timers.ts'
import type { RaftHost } from './raft-host.ts'

/** How long a leader that is shutting down waits for another member to take over. */
const HAND_OVER_MS = 1000
const HAND_OVER_POLL_MS = 5

/**
 * Transfers the leadership to the most up-to-date voter. This is ten times faster than letting the followers
 * time out and hold an election.
 *
 * @param done - called when this member no longer leads, or after one second. It may be called synchronously.
 */
export function handOverLeadership(raftHost: RaftHost, timers: Timers, done: () => void): void {
  const { role, voters } = raftHost.raft
  const followers = role.type === 'leader' ? [...role.progress] : []
  const [successor] = followers
    .filter(([id]) => voters.includes(id))
    .sort(([, a], [, b]) => b.match - a.match)
    .map(([id]) => id)
  if (successor === undefined || raftHost.isStopped) return done()
  raftHost.step({ type: 'transfer-leadership', to: successor })
  const untilMs = timers.nowMs() + HAND_OVER_MS
  const pollTimer = timers.every(HAND_OVER_POLL_MS, () => {
    if (raftHost.raft.role.type === 'leader' && timers.nowMs() < untilMs) return
    pollTimer.cancel()
    done()
  })
}

/** A tick is late if the time since the last one is at least `LATE_MS`, and `LATE_INTERVALS` intervals. */
const LATE_MS = 250
const LATE_INTERVALS = 5
/** A pause makes one tick late. Overload makes this many in a row late, for at least `OVERLOAD_MS`. */
const OVERLOAD_TICKS = 5
const OVERLOAD_MS = 3000
/**
 * The shortest time between two hand-overs by one member. If the load is too high for every member, frequent
 * hand-overs would not help.
 */
const HAND_OVER_INTERVAL_MS_MIN = 60_000

/**
 * Notices that a leader's process has too little CPU time. Its heartbeats may still be just frequent enough
 * to prevent an election, while each request waits for seconds, and a failover takes a minute.
 */
export class LeaderOverloadDetector {
  readonly #lateThresholdMs: number
  #tickedAtMs = 0
  #lateStreak = { ticks: 0, ms: 0 }
  #handedOverAtMs = Number.NEGATIVE_INFINITY

  constructor(tickMs: number) {
    this.#lateThresholdMs = Math.max(LATE_MS, LATE_INTERVALS * tickMs)
  }

  /** Counts a tick. Returns whether this member should hand its leadership over now. */
  onTick(nowMs: number, isLeader: boolean): boolean {
    const gapMs = nowMs - this.#tickedAtMs
    const { ticks, ms } = this.#lateStreak
    this.#tickedAtMs = nowMs
    this.#lateStreak =
      isLeader && gapMs >= this.#lateThresholdMs ? { ticks: ticks + 1, ms: ms + gapMs } : { ticks: 0, ms: 0 }
    const isOverloaded = this.#lateStreak.ticks >= OVERLOAD_TICKS && this.#lateStreak.ms >= OVERLOAD_MS
    if (!isOverloaded || nowMs - this.#handedOverAtMs < HAND_OVER_INTERVAL_MS_MIN) return false
    this.#handedOverAtMs = nowMs
    return true
  }
}
