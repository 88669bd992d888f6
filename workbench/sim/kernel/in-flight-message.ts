/** Types for messages in flight, and for a user of the teaching page who watches and changes them. */

/** One message on a connection. */
export interface InFlightMessage {
  /** An id that is unique among all messages of the network. */
  readonly id: number
  /** The sequence number of the message among those that its sender has sent on this connection. */
  readonly number: number
  readonly payload: unknown
  readonly sentUs: number
  /** Scheduled time of arrival, or -1 if the message has not left yet. */
  dueUs: number
  /**
   * Counts how often a user has changed this message by hand. The timer of a manual delay does nothing if
   * this count has changed since the timer was started.
   */
  manualChangeCount: number
  /** True while the user holds the message. All later messages on the connection wait too. */
  isHeldByUser: boolean
  /** True if the user has dropped the message. Later messages still arrive, which TCP would not allow. */
  dropped: boolean
  /** Called when the receiver handles the message (see `TransmissionCostModel`). */
  onHandled: (() => void) | null
}

export interface InFlightMessageView {
  readonly id: number
  readonly from: string
  readonly to: string
  /**
   * True if the sender is the end that opened the connection. On a request-reply connection, the message is
   * then a request.
   */
  readonly byDialler: boolean
  /** The name of the listener to which the connection was opened, such as `peer` or `client`. */
  readonly listener: string
  readonly payload: unknown
  readonly sentUs: number
  /** Time of its arrival; null while it is held. */
  readonly dueUs: number | null
  /** Why it waits: the `user` holds it, it is `behind` a held message, or its connection is not usable. */
  readonly held: 'user' | 'behind' | 'cut' | 'connecting' | null
}

/**
 * `deliver`: the message arrives now, with all before it on its connection. `hold`: it waits until it is
 * delivered or dropped. `break`: the connection breaks, and all messages on it are lost.
 */
export type InFlightMessageAction =
  | { readonly type: 'drop' | 'deliver' | 'hold' | 'break' }
  | { readonly type: 'delay'; readonly byUs: number }

export interface NetworkWatcher {
  sent(inFlight: InFlightMessageView): void
  /**
   * Called when the receiver handles the message.
   *
   * @returns the payload to deliver: the original or a replacement.
   */
  handles(inFlight: InFlightMessageView): unknown
  /** The message will never arrive. */
  lost(id: number): void
}
