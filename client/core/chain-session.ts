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
 * Everything that this client remembers of one chain. Its session makes a write that is tried twice happen
 * once (ARCHITECTURE §3.2, trap 13). The newest seq that it has seen keeps weak reads from going back in time
 * (ARCHITECTURE §3.3).
 */
export class ChainSession<Request> {
  /**
   * The first write opens a session, and the first one after a session has expired opens another. Null: none
   * is open.
   */
  id: SessionId | null = null
  /** False if we may write nothing at this chain. Transactions that only read go without a session then. */
  mayOpen = true
  /** The request that opens the session; null if there is none under way. */
  opening: Request | null = null
  /** Writes that wait for the session, or for room in its window, in the order of their submission. */
  readonly queue: Request[] = []
  readonly #windowMax: number
  #next = 1
  /** Every number below has been answered. */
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
   * Whether a request with this number is about to fill the window with later ones that have been answered.
   */
  isHeldUpBy(requestNumber: RequestNumber): boolean {
    return this.#next - requestNumber > this.#windowMax / 2 && this.#answered.size > this.#windowMax / 4
  }

  takeNumber(): RequestNumber {
    return asRequestNumber(this.#next++)
  }

  /** Returns the present identity of a write. A retry has the same number, and a newer `answeredBelow`. */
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
   * Stops insisting on an uncommitted entry after a weak read got no answer. The entry may have vanished with
   * its head (trap 19), and then no replica may reach its seq for long.
   */
  forgetUncommitted(): void {
    this.#seenUncommitted = NO_SEQ
  }
}
