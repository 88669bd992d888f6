import type { RequestIdentity } from '../../protocol/client-messages.ts'
import {
  asRequestNumber,
  asSeq,
  NO_SEQ,
  type RequestNumber,
  type Seq,
  type SessionId,
} from '../../protocol/ids.ts'

/**
 * This client's state for one chain. The session ensures that a retried write is applied only once
 * (ARCHITECTURE §3.2, trap 13). The newest seq that the client has seen keeps weak reads from returning an
 * older state (ARCHITECTURE §3.3).
 */
export class ChainSession<Request> {
  /**
   * The id of the open session, or null. A write opens a session if there is none, or if the last one has
   * expired.
   */
  id: SessionId | null = null
  /**
   * False if our user may not write to this chain. Read-only transactions are then sent without a session.
   */
  mayOpen = true
  /** The pending request that opens the session, or null. */
  opening: Request | null = null
  /** Writes that wait for the session, or for room in its window, in the order of their submission. */
  readonly queue: Request[] = []
  readonly #windowMax: number
  #next = 1
  /** Every request number below this one has been answered. */
  #answeredBelow = 1
  /** Answered numbers above the lowest unanswered one. */
  readonly #answered = new Set<number>()
  #seen: Seq = NO_SEQ
  #seenUncommitted: Seq = NO_SEQ

  constructor(windowMax: number) {
    this.#windowMax = windowMax
  }

  open(id: SessionId): void {
    this.id = id
    this.mayOpen = true
    this.#next = 1
    this.#answeredBelow = 1
    this.#answered.clear()
  }

  get hasRoom(): boolean {
    return this.#next - this.#answeredBelow < this.#windowMax
  }

  /**
   * Whether this unanswered request is about to block the session's window, because many later requests have
   * been answered.
   */
  isHeldUpBy(requestNumber: RequestNumber): boolean {
    return this.#next - requestNumber > this.#windowMax / 2 && this.#answered.size > this.#windowMax / 4
  }

  takeNumber(): RequestNumber {
    return asRequestNumber(this.#next++)
  }

  /**
   * Returns the identity to send with a write. A retry has the same request number, but may have a newer
   * `answeredBelow`.
   */
  identity(
    session: SessionId,
    requestNumber: RequestNumber,
    after: readonly RequestNumber[] | null,
  ): RequestIdentity {
    const answeredBelow = asRequestNumber(this.#answeredBelow)
    if (after === null) return { session, requestNumber, answeredBelow }
    return { session, requestNumber, answeredBelow, after }
  }

  /** Notes that this number will not be tried again, because it was answered or given up. */
  retire(session: SessionId, requestNumber: RequestNumber): void {
    if (session !== this.id) return // that session has expired
    if (requestNumber === this.#answeredBelow) this.#answeredBelow++
    else this.#answered.add(requestNumber)
    while (this.#answered.delete(this.#answeredBelow)) this.#answeredBelow++
  }

  /** The seq that a weak read must at least reflect. */
  get atLeast(): Seq {
    return asSeq(Math.max(this.#seen, this.#seenUncommitted))
  }

  sawCommitted(at: Seq): void {
    if (at > this.#seen) this.#seen = at
  }

  sawUncommitted(at: Seq): void {
    if (at > this.#seenUncommitted) this.#seenUncommitted = at
  }

  /**
   * Stops requiring an uncommitted seq, after a weak read has timed out. That entry may have been lost when
   * its head failed (trap 19). Then it could be a long time until any replica reaches that seq.
   */
  forgetUncommitted(): void {
    this.#seenUncommitted = NO_SEQ
  }
}
