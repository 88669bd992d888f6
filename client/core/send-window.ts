/**
 * Limits the bytes of a client's unfinished writes to a chain, so that a narrow link carries only writes that
 * can still be answered in time. Bytes that were given to a socket cannot be taken back. Without a limit, an
 * overloaded link would spend all its time on writes whose deadlines have passed.
 *
 * The window doubles with each round trip while it is in use and the answers are quick, as in TCP's slow
 * start. It shrinks while they are slow.
 */

const FIRST_BYTES = 1024 * 1024
const LEAST_BYTES = 128 * 1024
/** An answer is quick if it takes at most this share of the write's timeout. */
const QUICK_SHARE = 1 / 8

export class SendWindow {
  usedBytes = 0
  #bytes = FIRST_BYTES
  /** How long the last write has waited. */
  latencyMs = 0

  get isFull(): boolean {
    return this.usedBytes >= this.#bytes
  }

  /** Whether at least half of the window is in use. */
  get isNeeded(): boolean {
    return 2 * this.usedBytes >= this.#bytes
  }

  /** Notes how long a write has waited for its answer, or for its deadline. */
  adapt({ bytes, timeoutMs }: { bytes: number; timeoutMs: number }, latencyMs: number): void {
    this.latencyMs = latencyMs
    const quickMs = timeoutMs * QUICK_SHARE
    if (latencyMs > quickMs) this.#bytes = Math.max(LEAST_BYTES, this.#bytes - bytes / 2)
    // Growth shows in the latency only a round trip later, so it slows down near the limit.
    else if (this.isNeeded) this.#bytes += latencyMs < quickMs / 2 ? bytes : bytes / 4
  }

  /** Returns how much time a write should have left when it is sent. */
  neededMs(timeoutMs: number): number {
    return 2 * Math.max(this.latencyMs, timeoutMs * QUICK_SHARE)
  }
}
