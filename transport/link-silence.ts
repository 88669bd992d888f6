/**
 * Finds TCP connections that have gone silent, as they do when a firewall forgets them. The kernel would
 * retry for a quarter of an hour. So the listener answers all bytes soon, if only with a sign of life, and
 * the dialler closes a connection on which it has sent something and then hears nothing. An idle connection
 * costs nothing.
 */
import type { EventLoop, TimerHandle } from '../protocol/timers.ts'

type Loop = Pick<EventLoop, 'timers' | 'nextIteration'>

/** Observes the traffic at one end of a connection. The calls begin after the handshake. */
export interface LinkActivityObserver {
  onSent(): void
  onReceived(): void
  stop(): void
}

/** The listener sends something at most this long after bytes have arrived. */
const SIGN_OF_LIFE_MS = 250
/** The shortest limit on silence. It allows for a peer that pauses, and for several TCP retransmissions. */
const SILENCE_MS_MIN = 3000
/** A peer that is known to be busy (see `excuse`) may be silent for at most this much longer. */
const EXCUSED_MS_MAX = 30_000

/** Returns how long a connection may stay silent. Its handshake has taken at least two round trips. */
export const silenceLimitMs = (handshakeMs: number): number => Math.round(SILENCE_MS_MIN + 2 * handshakeMs)

/** Detects silence at the dialler. Any byte counts as an answer, so a slow connection stays open. */
export class SilenceDetector implements LinkActivityObserver {
  readonly #loop: Loop
  readonly #limitMs: number
  readonly #onSilent: () => void
  /** The time of the first write after the last bytes arrived, or null if there was no such write. */
  #unansweredSinceMs: number | null = null
  #excusedAtMs = Number.NEGATIVE_INFINITY
  #timer: TimerHandle | null = null

  constructor(loop: Loop, limitMs: number, onSilent: () => void) {
    this.#loop = loop
    this.#limitMs = limitMs
    this.#onSilent = onSilent
  }

  onSent(): void {
    this.#unansweredSinceMs ??= this.#loop.timers.nowMs()
    if (this.#timer === null) this.#checkAfter(this.#limitMs)
  }

  onReceived(): void {
    this.#unansweredSinceMs = null
  }

  /** Notes that long work keeps the peer from answering. */
  excuse(): void {
    this.#excusedAtMs = this.#loop.timers.nowMs()
  }

  stop(): void {
    this.#unansweredSinceMs = null
    this.#timer?.cancel()
  }

  #checkAfter(ms: number): void {
    // Let the event loop read the socket first. If this process was paused, the answer may wait there.
    this.#timer = this.#loop.timers.after(ms, () => this.#loop.nextIteration(() => this.#check()))
    this.#timer.unref?.()
  }

  #check(): void {
    this.#timer = null
    if (this.#unansweredSinceMs === null) return
    const excusedMs = Math.min(Math.max(0, this.#excusedAtMs - this.#unansweredSinceMs), EXCUSED_MS_MAX)
    const leftMs = this.#unansweredSinceMs + excusedMs + this.#limitMs - this.#loop.timers.nowMs()
    if (leftMs > 0) return this.#checkAfter(leftMs)
    // Mutant: silence-unnoticed
    this.#onSilent()
  }
}

/** Sends a sign of life from the listener, if it has received bytes and has sent nothing since. */
export class SignOfLifeSender implements LinkActivityObserver {
  readonly #timers: Loop['timers']
  readonly #connection: { readonly isPaused: boolean; sendSignOfLife(): void }
  #owesAnswer = false
  #timer: TimerHandle | null = null

  constructor({ timers }: Loop, connection: { readonly isPaused: boolean; sendSignOfLife(): void }) {
    this.#timers = timers
    this.#connection = connection
  }

  onSent(): void {
    this.#owesAnswer = false
  }

  onReceived(): void {
    this.#owesAnswer = true
    if (this.#timer !== null) return
    this.#timer = this.#timers.after(SIGN_OF_LIFE_MS, () => this.#answer())
    this.#timer.unref?.()
  }

  stop(): void {
    this.#timer?.cancel()
  }

  #answer(): void {
    this.#timer = null
    if (this.#owesAnswer) this.#connection.sendSignOfLife()
    this.#owesAnswer = false
    // A paused connection does not read, so assume that more bytes have arrived.
    if (this.#connection.isPaused) this.onReceived()
  }
}
