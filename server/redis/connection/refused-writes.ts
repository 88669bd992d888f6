/**
 * After a write is refused, also refuses the later requests of the same pipeline. Clients retry a request
 * after MOVED, CLUSTERDOWN or TRYAGAIN, so the writes could otherwise be reordered:
 * 1. `SET k 1` is answered TRYAGAIN, because the head is overloaded.
 * 2. The head recovers, and executes `SET k 2` of the same pipeline.
 * 3. The client retries `SET k 1`.
 *
 * This applies to the requests that had already arrived when the refusal was written. A request that arrives
 * later may be the retry.
 */
import type { Key } from '../../../protocol/ids.ts'
import { slotOfKey } from '../../../protocol/slots.ts'
import { hasRespErrorCode, ReplyError } from '../resp/reply-error.ts'

/** Byte offsets in a connection's input. */
export interface ConnectionInputOffsets {
  /** The end of all input that has arrived. */
  readonly receivedBytes: number
  /** The end of the request that the connection has taken from its input last, and is now handling. */
  readonly takenBytes: number
}

interface Refusal {
  /** The error reply, which the later requests get, too. */
  readonly text: string
  /**
   * The refusal also applies to later requests that end at or before this byte offset in the connection's
   * input.
   */
  readonly untilByte: number
}

/**
 * The key in `#bySlot` for a refusal that applies to all slots, such as TRYAGAIN. The client retries the
 * refused write over the same connection, where all requests must stay in order.
 */
const ANY_SLOT = -1

/** The refusals that still apply to the pipelined requests of one connection. */
export class RefusedWrites {
  readonly #input: ConnectionInputOffsets
  readonly #bySlot = new Map<number, Refusal>()
  /** The greatest `untilByte` of all refusals. No refusal applies to a request that ends after it. */
  #lastUntilByte = 0

  constructor(input: ConnectionInputOffsets) {
    this.#input = input
  }

  /**
   * Records that a write of this key was answered with the error `text`. If clients retry after that error,
   * requests that have already arrived must not overtake the retry (see `check`).
   */
  note(text: string, key: Key): void {
    const isForSlot = hasRespErrorCode(text, 'MOVED') || hasRespErrorCode(text, 'CLUSTERDOWN')
    if (!isForSlot && !hasRespErrorCode(text, 'TRYAGAIN')) return
    this.#lastUntilByte = this.#input.receivedBytes
    this.#bySlot.set(isForSlot ? slotOfKey(key) : ANY_SLOT, { text, untilByte: this.#lastUntilByte })
  }

  /** Whether no refusal is recorded, so that `check` need not be called. */
  get isEmpty(): boolean {
    return this.#bySlot.size === 0
  }

  /** @throws {ReplyError} the current request would overtake a write that its client is going to retry. */
  check(keys: readonly Key[]): void {
    if (this.#bySlot.size === 0) return
    const { takenBytes } = this.#input
    if (takenBytes > this.#lastUntilByte) return this.#bySlot.clear()
    for (const slot of [...keys.map(slotOfKey), ANY_SLOT]) {
      const refusal = this.#bySlot.get(slot)
      if (refusal !== undefined && takenBytes <= refusal.untilByte) throw new ReplyError(refusal.text)
    }
  }
}
