/**
 * Computes how long a server may answer strong reads by itself after a renewal (ARCHITECTURE §5). Each
 * incarnation has its own lease.
 */
import { DRIFT_BOUND } from '../../protocol/timers.ts'

/**
 * Apache ZooKeeper counts epochs in the upper half of a zxid. Our zxids number log entries, which are fewer.
 */
const APACHE_ZXID_MIN = 2 ** 32

export class Lease {
  readonly #touchLagMs: number
  /** Times at which the renewals that count were sent. The leader has surely heard the first one. */
  readonly #touches: number[]

  /**
   * @param options.openedAtMs - a time before the session was asked for. The leader opens the session, so no
   * member in between can fail to pass on this first touch.
   * @param options.touchLagMs - how late the leader may hear of a touch, if the member in between is alive.
   */
  constructor({ openedAtMs, touchLagMs }: { readonly openedAtMs: number; readonly touchLagMs: number }) {
    this.#touchLagMs = touchLagMs
    this.#touches = [openedAtMs]
  }

  /**
   * Takes a committed renewal into account. A session ends one timeout after its leader last heard a touch.
   *
   * Our leader carries out the renewal, and so hears it. Apache ZooKeeper's leader does not count a write
   * that a follower passes on: followers tell it of touches only when they answer its pings, every half tick.
   * So it may never hear of a committed renewal, if the follower dies or is cut off together with us before
   * the next ping. It has surely heard the newest renewal that was a tick old when this one was sent. (If we
   * have moved to another member since, that member asked the leader about the session, which is a touch.)
   *
   * @returns the end of the lease; null if the ensemble is Apache ZooKeeper and its tick is unknown.
   */
  renewed(renewal: {
    readonly sentAtMs: number
    readonly grantedMs: number
    readonly lastZxid: number
  }): number | null {
    const { sentAtMs, grantedMs, lastZxid } = renewal
    if (this.#touchLagMs === 0 && lastZxid >= APACHE_ZXID_MIN) return null
    const touches = this.#touches
    touches.push(sentAtMs)
    const heardUntil = sentAtMs - this.#touchLagMs
    for (let next = touches[1]; next !== undefined && next <= heardUntil; next = touches[1]) touches.shift()
    return (touches[0] ?? sentAtMs) + grantedMs * (1 - DRIFT_BOUND)
  }
}
