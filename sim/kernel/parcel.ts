/**
 * Messages on their way, as people see them who watch a run and change it by hand. A run that nobody watches
 * does not use this.
 */

/** One message on a link. */
export interface Parcel {
  /** Number among all messages of a network. */
  readonly id: number
  /** Number among the messages of this end of its link. */
  readonly number: number
  readonly payload: unknown
  readonly sentUs: number
  /** Time of its arrival, if nothing intervenes. -1: it has not left yet. */
  dueUs: number
  /** Counts the changes by hand. A delay that was set by an earlier one is void. */
  stops: number
  /** True: a visitor holds the message, and with it all that follow. */
  stopped: boolean
  /**
   * True: a visitor has dropped the message. Those that follow arrive nevertheless, which TCP would not
   * allow.
   */
  dropped: boolean
}

export interface ParcelView {
  readonly id: number
  readonly from: string
  readonly to: string
  /** True: it comes from the end that dialled, so it is a request where the other end answers. */
  readonly byDialler: boolean
  /** The listener at which the link was dialled. */
  readonly listener: string
  readonly payload: unknown
  readonly sentUs: number
  /** Time of its arrival; null while it is held. */
  readonly dueUs: number | null
  readonly held: 'hand' | 'behind' | 'cut' | 'connecting' | null
}

/**
 * `deliver`: the message arrives now, with all before it on its link. `hold`: it waits until it is delivered
 * or dropped. `break`: the link breaks, and all messages on it are lost.
 */
export type ParcelFault =
  | { readonly type: 'drop' | 'deliver' | 'hold' | 'break' }
  | { readonly type: 'delay'; readonly byUs: number }

export interface NetworkWatcher {
  sent(parcel: ParcelView): void
  /**
   * The receiver handles the message now. @returns the payload that it gets: the same one, or another in its
   * place.
   */
  handles(parcel: ParcelView): unknown
  /** The message will never arrive. */
  lost(id: number): void
}
