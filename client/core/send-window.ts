/**
 * Limits the bytes of a client's unfinished writes to a chain, so that a narrow link carries only writes that
 * can still be answered in time. Bytes that were given to a socket cannot be taken back. Without a limit, an
 * overloaded link would spend all its time on writes whose deadlines have passed.
 *
 * The window doubles with each round trip while it is in use and the answers are quick, as in TCP's slow
 * start. It shrinks while they are slow.
 */

const INITIAL_WINDOW_BYTES = 1024 * 1024
const WINDOW_BYTES_MIN = 128 * 1024
/** An answer is quick if it takes at most this share of the write's timeout. */
const QUICK_SHARE = 1 / 8

export class SendWindow {
  usedBytes = 0
  #limitBytes = INITIAL_WINDOW_BYTES
  /** How long the last write waited for its answer, or for its deadline. */
  latencyMs = 0

  get isFull(): boolean {
    return this.usedBytes >= this.#limitBytes
  }

  /** Whether at least half of the window is in use. */
  get isHalfFull(): boolean {
    return 2 * this.usedBytes >= this.#limitBytes
  }

  /**
   * Notes how long a write has waited for its answer, or for its deadline. A whole window of slow answers
   * halves the limit. A whole window of quick ones doubles it, or adds a quarter if they were barely quick.
   */
  adapt(
    { bytes, timeoutMs }: { bytes: number; timeoutMs: number },
    latencyMs: number,
    quickMsMax = Infinity,
  ): void {
    this.latencyMs = latencyMs
    const quickMs = Math.min(timeoutMs * QUICK_SHARE, quickMsMax)
    if (latencyMs > quickMs) this.#limitBytes = Math.max(WINDOW_BYTES_MIN, this.#limitBytes - bytes / 2)
    else if (this.isHalfFull) {
      // A larger window raises the latency only a round trip later, so grow less before answers become slow.
      const isBarelyQuick = latencyMs >= quickMs / 2
      this.#limitBytes += isBarelyQuick ? bytes / 4 : bytes
    }
  }

  /** Returns how much time a write should have left when it is sent: twice what it is likely to need. */
  neededMs(timeoutMs: number): number {
    return 2 * Math.max(this.latencyMs, timeoutMs * QUICK_SHARE)
  }
}
