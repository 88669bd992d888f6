/**
 * The phases of a request, and what each event does in each phase. Together with `mayWriteHaveBeenApplied`,
 * this table shows that a write cannot be applied twice:
 *
 * 1. A write is sent again only by `send`, `retry` and `retry-if-harmless`.
 * 2. `send` and `retry` are used before the first attempt, after an attempt that had no effect, or to repeat
 *    a write under its identity.
 * 3. After an attempt with an unknown outcome, only `retry-if-harmless` is used. It repeats a write only
 *    under its identity (session and request number). The head recognises the identity and repeats its first
 *    answer (docs/internals/PROTOCOL.md, trap 13).
 */
export type RequestPhase =
  /**
   * The write waits for its turn. The client's session with the chain is not open yet, too many request
   * numbers are in use, or the send window is full. A read that waits for its mirror has this phase too.
   */
  | 'queued'
  /**
   * The write waits for an earlier write that must be applied first, such as one to the same key
   * (`write-order.ts`).
   */
  | 'blocked'
  /** An attempt has been sent, and may still be answered. */
  | 'in-flight'
  /** The request waits for its backoff to end, or for a newer configuration of its chain. */
  | 'backing-off'

type PhaseEvent =
  /** The server has refused the current attempt. That attempt had no effect and never will. */
  | 'refused'
  /** The current attempt has failed, and its outcome is unknown. */
  | 'lost'
  /** A cluster map has arrived with a newer configuration of the request's chain. */
  | 'newer-map'
  /** The time that the request may wait in its current phase is over. */
  | 'woken'

type PhaseAction =
  | 'stay'
  /** Send the request to the server that the newest map names. */
  | 'send'
  /** Send the request to another server at once if there is one, otherwise after a backoff. */
  | 'retry'
  /**
   * Retry if a second attempt is harmless. Otherwise the request fails, and a write's outcome is indefinite.
   */
  | 'retry-if-harmless'

export const REQUEST_PHASE_TRANSITIONS: Readonly<
  Record<RequestPhase, Readonly<Record<PhaseEvent, PhaseAction>>>
> = {
  queued: { refused: 'stay', lost: 'stay', 'newer-map': 'stay', woken: 'stay' },
  blocked: { refused: 'stay', lost: 'stay', 'newer-map': 'stay', woken: 'stay' },
  'in-flight': {
    refused: 'retry',
    lost: 'retry-if-harmless',
    // This applies only if the new configuration names another server for the request.
    'newer-map': 'retry-if-harmless',
    woken: 'retry-if-harmless',
  },
  'backing-off': { refused: 'stay', lost: 'stay', 'newer-map': 'send', woken: 'send' },
}
