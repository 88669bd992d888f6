import type { ChainMessage } from '../../protocol/chain-messages.ts'
import type { ReplicaReport } from '../../protocol/cluster.ts'
import type { Key, Millis, Seq, ServerId } from '../../protocol/ids.ts'
import type { Replica } from '../state.ts'

/** The work of a replica for moves of slots (see `slot-target.ts` and `slot-source.ts`). */
interface SlotWork {
  /** The request of another chain's head that is answered once these slots are given up for good. */
  heldRequest: {
    readonly from: ServerId
    readonly message: Extract<ChainMessage, { type: 'slots-request' }>
  } | null
  /** The other chain of this move needs none of the entries up to this seq. */
  copied: { readonly move: number; readonly upTo: Seq } | null
  /** The newest request to the source in this epoch, and whether it waits for its answer. */
  pageRequest: {
    readonly id: number
    readonly askedAt: Millis
    readonly isOpen: boolean
    /** Whether its answer led further through the keys, and did not only bring changes. */
    readonly broughtKeys: boolean
  } | null
  /** The search for keys of other chains after this move: the last key that was looked at. */
  sweep: {
    readonly ended: number
    readonly upTo: Key | null
    readonly isOver: boolean
    /** The end of the log after the last step. If the log has grown since, clients write. */
    readonly last: Seq
    /** Whether the last step has appended deletions. */
    readonly hasDeleted: boolean
  } | null
  /** The move of which this replica holds its whole part, and whether its disk has that. */
  kept: (NonNullable<ReplicaReport['took']> & { isOnDisk: boolean }) | null
  /** The number of the last query for reads of slots that were given up. */
  queries: number
  /** The shift at the commit point (`version-clock.ts`); null: it has to be read from the store. */
  cleanShift: number | null
}

declare module '../state.ts' {
  interface Extensions {
    readonly slots: SlotWork
  }
}

export const newSlotWork = (): SlotWork => ({
  heldRequest: null,
  copied: null,
  pageRequest: null,
  sweep: null,
  kept: null,
  queries: 0,
  cleanShift: null,
})

/**
 * Returns the seq after which a chain that copies slots has yet to ask for entries; null: none does. Without
 * those entries, the copying would have to begin again, and under steady writes it would never end.
 */
export function copiedUpTo({ slots: { copied }, config }: Replica): Seq | null {
  return copied !== null && copied.move === config?.moving?.number ? copied.upTo : null
}
