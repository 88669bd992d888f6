/**
 * Compares this server's wall clock with those of the servers that it probes, and chooses the time by which
 * its keys expire (docs/internals/health.md). A head whose clock jumps ahead would delete keys within one
 * tick, before the manager could replace it. So a server whose clock is outvoted uses the time of the others.
 */
import { CLOCK_OFFSET_MS_MAX } from '../../../protocol/health.ts'
import type { WallClockReading } from '../../../protocol/peer-messages.ts'

/**
 * A reading of some server's wall clock. It is stored relative to this server's monotonic clock, so it stays
 * valid if this server's wall clock jumps.
 */
export interface ClockSample {
  /** How far the sampled wall clock is ahead of this server's monotonic clock. */
  readonly leadMs: number
  /** The time since which the clock has neither jumped nor been outvoted. `NEVER` while it is outvoted. */
  readonly trustedSinceMs: number
  /** When the sample was taken, on this server's monotonic clock. */
  readonly atMs: number
}

/** The `trustedSinceMs` of a clock that is not trusted. */
const NEVER = Number.POSITIVE_INFINITY

export const toClockSample = ({ wallMs, trustedMs }: WallClockReading, nowMs: number): ClockSample => ({
  leadMs: wallMs - nowMs,
  trustedSinceMs: trustedMs === 0 ? NEVER : nowMs - trustedMs,
  atMs: nowMs,
})

export class WallClockSensor {
  readonly #others: () => readonly ClockSample[]
  /** This server's clock as of the last vote, or null before the first one. */
  #own: ClockSample | null = null
  #jumpedAtMs = Number.NEGATIVE_INFINITY
  /** The clock that is used in place of this server's, or null while this server's clock is right. */
  #substitute: ClockSample | null = null
  #isProvenWrong = false

  /** @param others - returns the newest sample of each server that is probed. */
  constructor(others: () => readonly ClockSample[]) {
    this.#others = others
  }

  /** Returns the time by which keys expire, given the present times of this server's two clocks. */
  agreedWallMs(nowMs: number, wallMs: number): number {
    if (this.#hasJumped(wallMs - nowMs)) this.vote(nowMs, wallMs)
    // Mutant: wrong-clock-expires-keys
    const substitute = this.#substitute
    return substitute === null ? wallMs : Math.floor(nowMs + substitute.leadMs)
  }

  /**
   * Decides which clock is right: the one that agrees with the most others. In a tie it is the one that has
   * been trusted for the longest, so a clock that has just jumped or started loses. A clock that was proven
   * wrong still counts as wrong after the servers that outvoted it have gone.
   */
  vote(nowMs: number, wallMs: number): void {
    const leadMs = wallMs - nowMs
    const hasJumped = this.#hasJumped(leadMs)
    if (hasJumped) {
      this.#jumpedAtMs = nowMs
      this.#isProvenWrong = false
    }
    const trustedSinceMs = hasJumped ? NEVER : (this.#own?.trustedSinceMs ?? NEVER)
    const own = { leadMs, trustedSinceMs, atMs: nowMs }
    const others = this.#others()
    const winner =
      others.length === 0 && this.#isProvenWrong ? (this.#substitute ?? own) : winningClock(own, others)
    // An outvoted clock must come within half of the limit, so that a clock at the limit does not flap.
    const limitMs = this.#substitute === null ? CLOCK_OFFSET_MS_MAX : CLOCK_OFFSET_MS_MAX / 2
    const isRight = Math.abs(winner.leadMs - leadMs) <= limitMs
    this.#substitute = isRight ? null : winner
    // Only a sample from after the last jump proves anything: see `isProvenWrong`.
    const isProof = (clock: ClockSample) => clock.atMs > this.#jumpedAtMs && agree(clock, winner)
    this.#isProvenWrong = !isRight && (this.#isProvenWrong || others.some(isProof))
    this.#own = { leadMs, trustedSinceMs: isRight ? Math.min(trustedSinceMs, nowMs) : NEVER, atMs: nowMs }
  }

  /** How far this server's clock is ahead of the time that it uses. It is 0 unless the clock is outvoted. */
  get offsetMs(): number {
    return this.#own === null || this.#substitute === null ? 0 : this.#own.leadMs - this.#substitute.leadMs
  }

  /**
   * Whether the clock is outvoted by a sample that is newer than its last jump. Older samples prove nothing,
   * because all clocks jump together when the machine of a whole cluster wakes up.
   */
  get isProvenWrong(): boolean {
    return this.#isProvenWrong
  }

  /** Returns for how long this server's clock has been trusted, or 0 if it is outvoted or has just jumped. */
  trustedMs(nowMs: number, wallMs: number): number {
    if (this.#hasJumped(wallMs - nowMs)) return 0
    return Math.max(0, nowMs - (this.#own?.trustedSinceMs ?? NEVER))
  }

  #hasJumped(leadMs: number): boolean {
    return this.#own === null || Math.abs(leadMs - this.#own.leadMs) > CLOCK_OFFSET_MS_MAX
  }
}

const agree = (a: ClockSample, b: ClockSample) => Math.abs(a.leadMs - b.leadMs) <= CLOCK_OFFSET_MS_MAX

/** Returns the clock that wins the vote. If votes and time of trust are equal, `own` wins. */
function winningClock(own: ClockSample, others: readonly ClockSample[]): ClockSample {
  if (others.every((other) => agree(own, other)) && own.trustedSinceMs !== NEVER) return own
  const all = [own, ...others]
  const votesFor = (clock: ClockSample) => all.filter((other) => agree(clock, other)).length
  return all.reduce((best, clock) => {
    const extraVotes = votesFor(clock) - votesFor(best)
    const winsTie = extraVotes === 0 && clock.trustedSinceMs < best.trustedSinceMs
    return extraVotes > 0 || winsTie ? clock : best
  })
}
