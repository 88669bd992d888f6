/**
 * Keeps the head's pages for mirrors within a budget (docs/internals/mirrors.md#a-crowd-of-mirrors).
 *
 * Within the budget, the head answers a mirror as soon as it has news. Beyond it, the head *paces* its
 * mirrors: each gets at most one page in an interval, and a delegation that lasts for two. Notices and changes
 * wait for that page. So writes take longer, and the load no longer grows with them.
 *
 * The pace only decides when a page is sent, and how long a delegation may be. No rule of safety depends on it.
 */
import { CACHE_DELEGATION_MS_MAX } from '../../../protocol/leases.ts'
import type { ChainLimits } from '../../limits.ts'

/** A delegation of the usual length is replaced after this share of its time. */
export const RENEW_SHARE = 1 / 4
/** A delegation is renewed at least twice within its time, so that a late page does not end it. */
const INTERVAL_MS_MAX = CACHE_DELEGATION_MS_MAX / 2
/** A head does not pace so few mirrors that their interval would be shorter than its tick. */
const INTERVAL_MS_MIN = 100
/** The interval changes in steps, because each new length of the server's lease is a write of a znode. */
const INTERVAL_STEP_MS = 125
/** A paced delegation lasts for two intervals and this margin, which covers ticks and round trips. */
const DELEGATION_MARGIN_MS = 500
/** The interval shrinks only when a shorter one has sufficed for this many intervals. */
const INTERVALS_BEFORE_SHRINKING = 4
/** The head may save the budget of this much time for a burst of writes. */
const BURST_MS = 5_000
/** With this share of a CPU core, a head can carry `mirrorsMax` mirrors. With less, it carries fewer. */
const CPU_SHARE_FOR_ALL_MIRRORS = 2 / 3
/** The multiples of the golden ratio spread evenly, whether the ids of mirrors are random or consecutive. */
const GOLDEN_RATIO = 0.6180339887
const PHASE_COUNT = 2 ** 16

interface MirrorLoad {
  readonly nowMs: number
  readonly mirrorCount: number
  /** The share of a CPU core that the replica can get, above 0 and up to 1. */
  readonly cpuShare: number
}

export class MirrorPace {
  /** The time from one page for a mirror to its next, or 0 while the head does not pace. */
  intervalMs = 0
  /** The most mirrors that may have a delegation now. */
  mirrorsMax = Infinity
  /** When a mirror was last refused because of `mirrorsMax`. */
  refusedAtMs = -Infinity
  /** How much of the budget has been spent and has not come back yet, in pages. */
  #spentPages = 0
  #updatedAtMs = 0
  /** When the present interval, or a longer one, was last needed. */
  #neededAtMs = 0

  /** Charges the budget for a page. */
  notePage(): void {
    this.#spentPages++
  }

  /** Sets the interval and `mirrorsMax`. It is called at each tick. */
  update(limits: ChainLimits, { nowMs, mirrorCount, cpuShare }: MirrorLoad): void {
    this.mirrorsMax = Math.ceil(limits.mirrorsMax * Math.min(1, cpuShare / CPU_SHARE_FOR_ALL_MIRRORS))
    const pagesPerMs = (limits.mirrorPagesPerSecond * cpuShare) / 1000
    const burstPages = pagesPerMs * BURST_MS
    const owedPages = Math.max(0, this.#spentPages - pagesPerMs * (nowMs - this.#updatedAtMs))
    this.#spentPages = Math.min(owedPages, burstPages)
    this.#updatedAtMs = nowMs

    const fairMs = mirrorCount / pagesPerMs
    const areRenewalsOverBudget = fairMs > limits.delegationMs * RENEW_SHARE
    // Pacing begins when the burst is used up, and ends when all of it has come back.
    const areWritesOverBudget = this.intervalMs === 0 ? owedPages >= burstPages : owedPages > 0
    const mustPace = fairMs >= INTERVAL_MS_MIN && (areRenewalsOverBudget || areWritesOverBudget)
    const roundedMs = Math.ceil(fairMs / INTERVAL_STEP_MS) * INTERVAL_STEP_MS
    const neededMs = mustPace ? Math.min(roundedMs, INTERVAL_MS_MAX) : 0
    const mayShrink = nowMs - this.#neededAtMs >= INTERVALS_BEFORE_SHRINKING * this.intervalMs
    if (neededMs < this.intervalMs && !mayShrink) return
    this.intervalMs = neededMs
    this.#neededAtMs = nowMs
  }

  /** Returns the length of a mirror's delegation, if the server's lease allows it. 0 stays 0. */
  delegationMs({ delegationMs: usualMs }: ChainLimits): number {
    if (this.intervalMs === 0 || usualMs === 0) return usualMs
    return Math.max(usualMs, Math.min(2 * this.intervalMs + DELEGATION_MARGIN_MS, CACHE_DELEGATION_MS_MAX))
  }

  /**
   * Returns when a mirror may get its next page. Each mirror has a fixed phase within the interval. So mirrors
   * that have arrived together, as after a failover, are spread over it.
   */
  nextPageAtMs(mirrorId: number, nowMs: number): number {
    const { intervalMs } = this
    const phaseMs = (((mirrorId % PHASE_COUNT) * GOLDEN_RATIO) % 1) * intervalMs
    return phaseMs + intervalMs * (Math.floor((nowMs - phaseMs) / intervalMs) + 1)
  }
}
