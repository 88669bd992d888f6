import type { AbdReply, AbdRequest } from './messages.ts'

/** While a member has work, it sends each peer a query or a probe at least this often. */
const PROBE_MS = 100
/** The weight of a new measurement in the average round trip. */
const SMOOTHING = 1 / 4

/**
 * The state of a member's link to a peer: how fast the peer answers, and which requests are in flight.
 * This decides only who is asked when. Safety does not depend on it.
 */
export class PeerLinkState {
  readonly member: number
  readonly #inFlightBytesMax: number
  /** The requests that may still get a reply, oldest first. */
  readonly #inFlight: { readonly serial: number; readonly bytes: number }[] = []
  #inFlightBytes = 0
  /** Every request up to this serial has had its reply, or will never get one. */
  #endedSerial = 0
  #roundTripMs = 0
  #lastQuery = { serial: 0, sentAtMs: Number.NEGATIVE_INFINITY }
  /** The time since which we have waited for an answer from the peer, or null if no query is open. */
  #silentSinceMs: number | null = null
  #isDown = false

  constructor(member: number, inFlightBytesMax: number) {
    this.member = member
    this.#inFlightBytesMax = inFlightBytesMax
  }

  /** Whether so much is in flight that the peer must get only probes. */
  get isFull(): boolean {
    return this.#inFlightBytes >= this.#inFlightBytesMax
  }

  /** Whether the request with this serial has had its reply, or will never get one. */
  hasEnded(serial: number): boolean {
    return serial <= this.#endedSerial
  }

  /** Returns how long an answer is expected to take, or infinity if the peer is down or full. */
  delayMs(nowMs: number): number {
    if (this.#isDown || this.isFull) return Number.POSITIVE_INFINITY
    return Math.max(this.#roundTripMs, nowMs - (this.#silentSinceMs ?? nowMs))
  }

  needsProbe(nowMs: number): boolean {
    return nowMs - this.#lastQuery.sentAtMs >= PROBE_MS
  }

  onSent({ type, header }: AbdRequest, bytes: number): void {
    if (type === 'query') {
      this.#lastQuery = header
      this.#silentSinceMs ??= header.sentAtMs
    }
    if (bytes === 0) return // a probe does not count as in flight
    this.#inFlight.push({ serial: header.serial, bytes })
    this.#inFlightBytes += bytes
  }

  onReply({ type, header, isInOrder }: AbdReply, nowMs: number): void {
    this.#isDown = false
    // An ack has waited for the disk, so only answers measure the round trip.
    if (type === 'answer') {
      this.#roundTripMs += SMOOTHING * (nowMs - header.sentAtMs - this.#roundTripMs)
      this.#silentSinceMs = header.serial < this.#lastQuery.serial ? nowMs : null
    }
    if (!isInOrder || this.hasEnded(header.serial)) return
    this.#endedSerial = header.serial
    while (this.#inFlight[0] !== undefined && this.hasEnded(this.#inFlight[0].serial))
      this.#inFlightBytes -= this.#inFlight.shift()?.bytes ?? 0
  }

  onDown(): void {
    this.#isDown = true
  }
}
