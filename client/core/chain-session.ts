import type { ExactlyOnceWriteId } from '../../protocol/client-messages.ts'
import {
  asSessionRequestNumber,
  asVersion,
  NO_VERSION,
  type SessionId,
  type SessionRequestNumber,
  type Version,
} from '../../protocol/ids.ts'
import { NO_CALL } from './events.ts'
import { SendWindow } from './send-window.ts'

/**
 * This client's state for one chain. It has three parts:
 * - The session, in which writes are numbered. The head recognises a retried write by its number, and applies
 *   it only once (docs/internals/PROTOCOL.md, trap 13).
 * - The flow control of writes: `window`, `queue` and `progress`.
 * - The newest version that the client has seen. Reads that are not strong send it, so that they never return an
 *   older state (docs/internals/chain.md#weak-reads).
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
  /**
   * Writes that wait for a request number, oldest first. They wait while the session is not open, or while it
   * has no free number. It may use only `#numbersMax` numbers above that of its oldest unanswered write. All
   * writes, also those without a session, wait here while `window` is full.
   */
  readonly queue: Request[] = []
  readonly window = new SendWindow()
  /** The state from which `resends.ts` decides whether a write is resent. */
  readonly progress = {
    /** The id of the newest attempt that was answered. */
    call: NO_CALL,
    /** When the current wait for an answer began. */
    atMs: Number.NEGATIVE_INFINITY,
    /** The number of resends since the last answer. */
    resends: 0,
  }
  readonly #numbersMax: number
  #nextNumber = 1
  /** Every request number below this one has been answered. */
  #answeredBelow = 1
  /** The request numbers above `#answeredBelow` that have been answered out of order. */
  readonly #answered = new Set<number>()
  #seenCommitted: Version = NO_VERSION
  #seenUncommitted: Version = NO_VERSION

  constructor(numbersMax: number) {
    this.#numbersMax = numbersMax
  }

  open(id: SessionId): void {
    this.id = id
    this.mayOpen = true
    this.#nextNumber = 1
    this.#answeredBelow = 1
    this.#answered.clear()
  }

  get hasRoom(): boolean {
    return this.#nextNumber - this.#answeredBelow < this.#numbersMax && !this.window.isFull
  }

  /**
   * Whether a write that asks for a request number now must wait in `queue`: the session is not open, other
   * writes wait already, or there is no room.
   */
  get mustQueue(): boolean {
    return this.id === null || this.queue.length > 0 || !this.hasRoom
  }

  /**
   * Whether this unanswered write will soon block all new writes. A session may use only `#numbersMax`
   * request numbers above its lowest unanswered one. The method returns true if over half of these numbers
   * are used, and many later writes have already been answered.
   */
  isStalledBy(requestNumber: SessionRequestNumber): boolean {
    return (
      this.#nextNumber - requestNumber > this.#numbersMax / 2 && this.#answered.size > this.#numbersMax / 4
    )
  }

  takeNumber(): SessionRequestNumber {
    return asSessionRequestNumber(this.#nextNumber++)
  }

  /**
   * Returns the identity of a write: the session id and request number by which the head recognises a retry.
   * A retry has the same request number, but may have a newer `answeredBelow`.
   *
   * @param after - the request numbers of the writes that must be applied first, or null if there are none.
   */
  identity(
    session: SessionId,
    requestNumber: SessionRequestNumber,
    after: readonly SessionRequestNumber[] | null,
  ): ExactlyOnceWriteId {
    const answeredBelow = asSessionRequestNumber(this.#answeredBelow)
    if (after === null) return { session, requestNumber, answeredBelow }
    return { session, requestNumber, answeredBelow, after }
  }

  /**
   * Records that the write with this request number is finished: it was answered or given up, and will not be
   * sent again.
   */
  retire(session: SessionId, requestNumber: SessionRequestNumber): void {
    if (session !== this.id) return // the write belongs to an earlier session, which has expired
    if (requestNumber === this.#answeredBelow) this.#answeredBelow++
    else this.#answered.add(requestNumber)
    while (this.#answered.delete(this.#answeredBelow)) this.#answeredBelow++
  }

  /**
   * The highest version that this client has seen in the chain. An eventual or bounded read sends it, so that a
   * lagging replica does not answer with an older state.
   */
  get atLeast(): Version {
    return asVersion(Math.max(this.#seenCommitted, this.#seenUncommitted))
  }

  sawCommitted(version: Version): void {
    if (version > this.#seenCommitted) this.#seenCommitted = version
  }

  sawUncommitted(version: Version): void {
    if (version > this.#seenUncommitted) this.#seenUncommitted = version
  }

  /**
   * Forgets the newest uncommitted version that the client has seen. It is called after a read has timed out. A
   * replica delays an eventual or bounded read until its log has reached that version. But the uncommitted entry
   * is lost if the head fails (docs/internals/PROTOCOL.md, trap 19), and reads could then wait for long.
   */
  forgetUncommitted(): void {
    this.#seenUncommitted = NO_VERSION
  }
}
