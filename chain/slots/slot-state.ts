import type { ChainMessage } from '../../protocol/chain-messages.ts'
import type { ReplicaReport } from '../../protocol/cluster.ts'
import type { Key, Millis, Seq, ServerId } from '../../protocol/ids.ts'
import type { Replica } from '../state.ts'

/** A replica's state for slot moves (see `slot-target.ts` and `slot-source.ts`). */
interface SlotWork {
  /** A request from the target's head that waits for a configuration, or until the slots are given up. */
  heldRequest: {
    readonly from: ServerId
    readonly message: Extract<ChainMessage, { type: 'slots-request' }>
  } | null
  /** The target chain of this move no longer needs the entries up to this seq. */
  copied: { readonly move: number; readonly upTo: Seq } | null
  /** The newest page request to the source in this epoch. `isOpen` is true until its reply arrives. */
  pageRequest: {
    readonly id: number
    readonly askedAt: Millis
    readonly isOpen: boolean
    /** Whether the reply contained new keys, and not only changes of keys that were already copied. */
    readonly broughtKeys: boolean
  } | null
  /**
   * The progress of deleting other chains' keys after the move `ended`. `upTo` is the last key that was
   * scanned.
   */
  sweep: {
    readonly ended: number
    readonly upTo: Key | null
    readonly isOver: boolean
    /** The log's last seq after the last step. If the log has grown since, clients are writing. */
    readonly last: Seq
    /** Whether the last step has appended deletions. */
    readonly hasDeleted: boolean
  } | null
  /** The move for which this replica has its complete part, and whether that part is on its disk. */
  kept: (NonNullable<ReplicaReport['took']> & { isOnDisk: boolean }) | null
  /** The number of the last query for reads of slots that were given up. */
  queries: number
  /** The cached shift at the commit point (`version-clock.ts`), or null if it must be read from the store. */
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
 * Returns the seq after which the target of a slot move still needs entries, or null if there is no such
 * move. Without those entries the copy would have to restart, and under steady writes it would never finish.
 */
export function copiedUpTo({ slots: { copied }, config }: Replica): Seq | null {
  return copied !== null && copied.move === config?.moving?.number ? copied.upTo : null
}
