/** Types for messages in flight, and for a user of the teaching page who watches and changes them. */

/** One message on a connection. */
export interface InFlightMessage {
  /** An id that is unique among all messages of the network. */
  readonly id: number
  /** The position of the message among those that its sender has sent on this connection, from 1. */
  readonly number: number
  readonly payload: unknown
  readonly sentUs: number
  /** Scheduled time of arrival, or -1 if the message has not left yet. */
  dueUs: number
  /**
   * Counts how often the user has changed this message. The timer of a manual delay does nothing if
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

/** A description of a message, for code outside its connection. */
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
  /** Scheduled time of arrival. It is -1 if the message has not left yet, and null while `held` is set. */
  readonly dueUs: number | null
  /**
   * The reason why the message waits, if it does: the `user` holds it, it is `behind` a held message, its
   * link is `cut`, or its connection is still `connecting`.
   */
  readonly held: 'user' | 'behind' | 'cut' | 'connecting' | null
}

/**
 * An action of the user on a message.
 *
 * - `drop`: only this message is lost.
 * - `deliver`: it arrives now, after all earlier messages on its connection.
 * - `hold`: it waits for the user's next action on it.
 * - `break`: its connection breaks, and all messages on that connection are lost.
 * - `delay`: it arrives `byUs` later.
 */
export type InFlightMessageAction =
  { readonly type: 'drop' | 'deliver' | 'hold' | 'break' } | { readonly type: 'delay'; readonly byUs: number }

/** What a random number of a link is for: the message with this id, or an event of a connection. */
export type RandomDrawPurpose = number | 'dial' | 'accept' | 'close' | 'cut' | 'crash'

/** Observes every message of a network. */
export interface NetworkWatcher {
  sent(inFlight: InFlightMessageView): void
  /**
   * Called when the receiver handles the message.
   *
   * @returns the payload to deliver: the original or a replacement.
   */
  handles(inFlight: InFlightMessageView): unknown
  /** Called if the message will never arrive. */
  lost(id: number): void
}
