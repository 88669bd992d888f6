/**
 * Where a request stands between its submission and its end, and what each event does to it. Together with
 * `mayHaveHappened` this answers whether a write can happen twice:
 *
 * 1. A write is tried again only by `send`, `retry` and `retry-if-harmless`.
 * 2. `send` and `retry` follow a try that did not take effect, or none, or repeat a write under its identity.
 * 3. After a try whose effect nobody knows, only `retry-if-harmless` is left. It repeats a write only under
 *    its identity (session and request number), by which the head recognises it and gives the first answer
 *    again (trap 13).
 */
export type Phase =
  /** It waits for its chain's session, or for room in the session's window. */
  | 'queued'
  /** It waits for an earlier write of one of its lanes (`write-order.ts`). */
  | 'held'
  /** A try is under way, and may still be answered. */
  | 'in-flight'
  /** It waits for a pause to end, or for a newer configuration of its chain. */
  | 'backing-off'

type PhaseEvent =
  /** The server has refused the try under way, which did not take effect and never will. */
  | 'refused'
  /** The try under way has failed, and nobody can tell whether it took effect. */
  | 'lost'
  /** The map names a newer configuration of the request's chain. */
  | 'newer-map'
  /** The time is over that the request may spend in this phase. */
  | 'woken'

type Next =
  | 'stay'
  /** Send it to the server that the newest map names. */
  | 'send'
  /** Send it to another server at once if there is one to ask, else after a pause. */
  | 'retry'
  /**
   * Retry if a second try cannot do harm. Otherwise the request fails, and a write's outcome stays open.
   */
  | 'retry-if-harmless'

export const NEXT: Readonly<Record<Phase, Readonly<Record<PhaseEvent, Next>>>> = {
  queued: { refused: 'stay', lost: 'stay', 'newer-map': 'stay', woken: 'stay' },
  held: { refused: 'stay', lost: 'stay', 'newer-map': 'stay', woken: 'stay' },
  'in-flight': {
    refused: 'retry',
    lost: 'retry-if-harmless',
    'newer-map': 'stay',
    woken: 'retry-if-harmless',
  },
  'backing-off': { refused: 'stay', lost: 'stay', 'newer-map': 'send', woken: 'send' },
}
