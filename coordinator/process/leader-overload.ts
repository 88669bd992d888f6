/** A tick is late if both `LATE_MS` and `LATE_INTERVALS` tick intervals have passed since the last tick. */
const LATE_MS = 250
const LATE_INTERVALS = 5
/** A leader is overloaded if this many ticks in a row are late, and together last `OVERLOAD_MS` or more. */
const OVERLOAD_TICKS = 5
const OVERLOAD_MS = 3000
/**
 * The shortest time after which a member hands its leadership over again. If the load is too high for every
 * member, frequent changes of leader would not help.
 */
const HAND_OVER_INTERVAL_MS_MIN = 60_000

/**
 * Notices that a leader's process has too little CPU time. Its heartbeats may still be just frequent enough
 * to prevent an election, while each request waits for seconds, and the failover of a chain takes a minute.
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
