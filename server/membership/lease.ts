/**
 * Computes how long a server may answer strong reads by itself after a renewal (ARCHITECTURE §5). Each
 * incarnation has its own lease.
 */
import { DRIFT_BOUND } from '../../protocol/timers.ts'

/**
 * A zxid this large comes from Apache ZooKeeper, which keeps its epoch in the upper 32 bits. Our zxids are
 * log indexes, which are smaller.
 */
const APACHE_ZXID_MIN = 2 ** 32

export class Lease {
  readonly #touchLagMs: number
  /**
   * The times at which recent lease renewals were sent, oldest first. The lease is measured from the oldest
   * one, because the coordinators' leader has certainly seen that renewal and restarted the session's
   * timeout.
   */
  readonly #touches: number[]

  /**
   * @param options.openedAtMs - a time before the session was requested. The first lease may be measured from
   * it, because the coordinators' leader opens the session itself and starts its timeout only then.
   * @param options.touchLagMs - how long a follower among the coordinators may take to tell the leader about
   * a sign of life of the session (a *touch*).
   */
  constructor({ openedAtMs, touchLagMs }: { readonly openedAtMs: number; readonly touchLagMs: number }) {
    this.#touchLagMs = touchLagMs
    this.#touches = [openedAtMs]
  }

  /**
   * Extends the lease after a committed renewal. A *touch* is a sign of life of a session, and a session
   * expires one timeout after the leader has counted its last touch.
   *
   * Our own leader counts every renewal as a touch. Apache ZooKeeper's leader does not count a write that a
   * follower forwards: followers report touches only in their replies to its pings, every half tick. So the
   * leader may never count a committed renewal, if the follower dies or is partitioned together with us
   * before the next ping. But it has certainly counted the newest renewal that was one tick old when this one
   * was sent. (If we have switched to another member since, that member asked the leader about the session,
   * which is a touch.)
   *
   * @returns the end of the lease, or null if the ensemble is Apache ZooKeeper and its tick is unknown.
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
