import type { ChainMessage } from '../../protocol/chain-messages.ts'
import type { Millis, ServerId } from '../../protocol/ids.ts'

/** The mark of a row whose value is damaged, with the state of its repair (`extensions/repair/`). */
export interface DamagedRow {
  readonly reason: string
  /** The members that have replied in this epoch that they have no sound copy. */
  readonly lackedBy: Set<ServerId>
  lastAsked: ServerId | null
  /** The reply that waits until this replica has committed the seq at which it was read. */
  reply: (Extract<ChainMessage, { type: 'row-reply' }> & { readonly from: ServerId }) | null
  /** The row is neither read nor asked for before this time. */
  pausedUntil: Millis
}
