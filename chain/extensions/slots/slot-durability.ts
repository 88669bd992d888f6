/**
 * A slot move ends only when the members of both chains have it on their disks, whatever the cluster's
 * durability setting. The target chain needs the keys, because the source deletes them. The source chain
 * needs the results of the writes to them. Otherwise:
 * 1. c0 commits an increment, and c1 copies it. The client gets no reply.
 * 2. The move ends, and c0 loses the increment in a power cut.
 * 3. c0 tells the client that the increment never happened, and the client repeats it at c1.
 */
import type { ReplicaReport } from '../../../protocol/cluster.ts'
import type { ReplicaOutbox } from '../../events.ts'
import type { Replica } from '../../state.ts'
import { committedSlotHandover, newestSlotHandover } from './slot-owner.ts'
import { decodeStoredSlotMoveState, SLOT_MOVE_STATE_KEY } from './slot-records.ts'

/** Names a slot move for which a replica has all of its data. */
type CompleteMove = NonNullable<ReplicaReport['took']>

/**
 * Puts this replica's data for a slot move on the disk, once all of that data is here. At the target, the
 * data is the copied keys. At the source, it is the log up to the entry that hands the slots over.
 */
export function flushMovedSlots(replica: Replica, out: ReplicaOutbox): void {
  const { slots } = replica
  // Mutant: deleted-before-durable
  const isLogSynced = out.hasSyncPolicy?.() === true
  const completeMove = findCompleteMove(replica, isLogSynced)
  const known = slots.completeMove
  if (completeMove?.move === known?.move && completeMove?.epoch === known?.epoch) return
  slots.completeMove = completeMove === undefined ? null : { ...completeMove, isOnDisk: isLogSynced }
  if (completeMove === undefined || isLogSynced) return
  replica.flushesPending++
  out.flushStore()
}

/** Returns the current slot move if this replica has all of its data for it, and otherwise undefined. */
function findCompleteMove(replica: Replica, isLogSynced: boolean): CompleteMove | undefined {
  const { config, store, log, slots } = replica
  if (config?.moving === undefined || !replica.serving) return undefined
  const { number: move, from } = config.moving
  if (from === replica.chain) {
    // If the write-ahead log is synced to the disk, the entry that hands over the slots is safe there even
    // before it commits. Otherwise only a flush of the store makes it safe, and the store holds only
    // committed entries.
    const handover = isLogSynced ? newestSlotHandover(replica) : committedSlotHandover(replica)
    const isHere = handover !== null && handover.at.seq <= Math.max(replica.walDurable, log.commit.seq)
    return isHere ? { move, epoch: config.epoch } : undefined
  }
  // This is the target chain. While its record of the copy is dirty, keep the previous answer.
  if (log.isDirty(SLOT_MOVE_STATE_KEY)) return slots.completeMove ?? undefined
  const { copy } = decodeStoredSlotMoveState(store.get(SLOT_MOVE_STATE_KEY))
  if (copy?.move !== move || copy.wholeIn === null) return undefined
  return { move, epoch: copy.wholeIn, version: copy.version }
}

/**
 * Returns the slot move that this replica reports to the manager as ready. Returns undefined while the
 * replica's data for that move is not on the disk yet.
 */
export function durableSlotMoveReport({ slots: { completeMove } }: Replica): CompleteMove | undefined {
  if (completeMove === null) return undefined
  const { isOnDisk, ...move } = completeMove
  // Mutant: results-not-durable
  return isOnDisk ? move : undefined
}

/**
 * Called when a flush of the store has completed. If it was the last pending flush, this replica's data for
 * the slot move is now on the disk.
 */
export function markSlotMoveDurableIfFlushed({ slots, flushesPending }: Replica): void {
  if (flushesPending === 0 && slots.completeMove !== null) slots.completeMove.isOnDisk = true
}
