/**
 * Keeps the servers' queues short while the client holds a lock. A renewal overtakes the writes that wait in the
 * client, but not those that were sent. Those could take a share of their timeout, which may be far longer than
 * the lock lasts. So the send windows then count small writes as larger, and ask for quicker answers.
 */
import type { SubmittedOperation, WriteOperation } from './events.ts'
import type { SendWindow } from './send-window.ts'

/** A write counts as at least this much, because small writes cost a server time rather than bytes. */
const WRITE_BYTES_MIN = 4096
/** A holder needs each renewal answered within a third of its lock's time. The rest is a margin. */
const QUICK_SHARE = 1 / 12

export class LockPace {
  #untilMs = Number.NEGATIVE_INFINITY
  #quickMs = Number.POSITIVE_INFINITY

  /** Notes a write that takes or renews a lock. The pace lasts until the lock would expire. */
  onLockWrite({ command }: WriteOperation, nowMs: number): void {
    if (command.type !== 'put' || command.expiry.type !== 'span') return
    const quickMs = command.expiry.ms * QUICK_SHARE
    this.#quickMs = nowMs < this.#untilMs ? Math.min(this.#quickMs, quickMs) : quickMs
    this.#untilMs = Math.max(this.#untilMs, nowMs + command.expiry.ms)
  }

  /** Returns the room that a write takes in a send window. */
  windowBytes({ bytes }: { readonly bytes: number }, nowMs: number): number {
    return nowMs < this.#untilMs ? Math.max(bytes, WRITE_BYTES_MIN) : bytes
  }

  /** Adapts a send window to the latency of an answered write. */
  adaptWindow(window: SendWindow, write: SubmittedOperation, latencyMs: number, nowMs: number): void {
    if (nowMs >= this.#untilMs) return window.adapt(write, latencyMs)
    window.adapt(
      { bytes: this.windowBytes(write, nowMs), timeoutMs: write.timeoutMs },
      latencyMs,
      this.#quickMs,
    )
  }
}
