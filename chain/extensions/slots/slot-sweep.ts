/**
 * The *sweep* follows each move of slots (docs/internals/shards.md). The head scans its store, and deletes
 * the keys whose slots belong to other chains. It then records in `swept` that the move has left no keys.
 */

import { hasPastOrCurrentSlotMove, lastSlotMoveNumber } from '../../../protocol/chain-config.ts'
import { asKey, asSeq, type Key, NEVER_EXPIRES } from '../../../protocol/ids.ts'
import { rangesContainRanges, rangesContainSlot } from '../../../protocol/slots.ts'
import type { ReplicaOutbox } from '../../events.ts'
import { isServingHead, type Replica } from '../../state.ts'
import type { StoredItem } from '../../store/clean-store.ts'
import { BackgroundStepBudget } from '../background/budget.ts'
import { isDrainingWrites } from '../leaving/leaving.ts'
import { recordSlotCopyStep } from './slot-progress.ts'
import {
  decodeStoredSlotMoveState,
  SLOT_HANDOVER_KEY,
  SLOT_MOVE_STATE_KEY,
  slotOfStoredKey,
} from './slot-records.ts'
import { appendCopies, appendSlotMoveState, newestSlotMoveState } from './slot-target.ts'
import { newestShift } from './version-shift.ts'

/** One step deletes at most this many keys, because clients' writes wait behind the deletions. */
const SWEEP_STEP_KEYS_MAX = 512

/**
 * Sweeps the head's store after a move, a few keys in each step. It deletes the keys that now belong to
 * another chain, or that an aborted move has copied. A chain that has received slots has nothing to delete.
 */
export function sweepAfterSlotMove(replica: Replica, out: ReplicaOutbox): void {
  const { config, slots, log } = replica
  if (config === null || !hasPastOrCurrentSlotMove(config) || !isServingHead(replica)) {
    slots.sweep = null
    return
  }
  if (isDrainingWrites(replica)) return
  // The sweep scans only committed keys. So wait until the uncommitted entries of the move have committed:
  // the pages of copied keys, or the handover and all writes before it.
  if (log.isDirty(SLOT_MOVE_STATE_KEY) || log.isDirty(SLOT_HANDOVER_KEY)) return
  const state = newestSlotMoveState(replica)
  const lastMove = lastSlotMoveNumber(config)
  if (state.swept === lastMove) return
  const sweep = slots.sweep?.lastMove === lastMove ? slots.sweep : null
  const { copy } = state
  const ownsCopiedSlots = copy?.move === lastMove && rangesContainRanges(config.slots, copy.slots)
  if (ownsCopiedSlots || sweep?.isOver) {
    slots.sweep = null
    return appendSlotMoveState(replica, { ...state, swept: lastMove, copy: null }, [], out)
  }
  // Delete only keys whose slots the configuration does not list for this chain. It is not enough that the
  // chain has stopped writing a slot: until a configuration names a new owner, the keys here are the only
  // valid copy.
  // Mutant: deleted-before-moved
  const owned = config.slots
  const isForeign = ({ key }: StoredItem) => {
    const slot = slotOfStoredKey(key)
    return slot !== null && !rangesContainSlot(owned, slot)
  }
  const isIdle = log.last === sweep?.lastSeq
  const { foreign, upTo } = findForeignItems(replica, { after: sweep?.upTo ?? null, isIdle }, isForeign)
  // A copy to this chain waits for the sweep, so a long sweep must not look like a stalled copy.
  recordSlotCopyStep(replica)
  const nextVersion = log.last + 1 + newestShift(replica)
  const deletes = foreign.map(({ key, version }) => ({
    key,
    value: null,
    version: asSeq(Math.max(version, nextVersion)),
    expiresAtWallMs: NEVER_EXPIRES,
  }))
  if (deletes.length > 0) appendCopies(replica, deletes, newestShift(replica), out)
  slots.sweep = { lastMove, upTo, isOver: upTo === null, lastSeq: log.last, hasDeleted: deletes.length > 0 }
}

/**
 * Scans the store for keys that belong to other chains. Returns those keys, and the last key scanned, which
 * is null at the end of the store. It scans one page. If that page has no such key and no client is writing,
 * it scans further pages until its budget is spent.
 */
function findForeignItems(
  replica: Replica,
  { after, isIdle }: { readonly after: Key | null; readonly isIdle: boolean },
  isForeign: (item: StoredItem) => boolean,
) {
  const budget = new BackgroundStepBudget(replica.limits)
  for (let upTo = after; ; ) {
    const { limit, bytesMax } = budget.scanBounds
    const bounds = { limit: Math.min(limit, SWEEP_STEP_KEYS_MAX), bytesMax, keysOnly: true }
    // Include the keys that a scrub has found to differ. A key of another chain is deleted whatever its value
    // is, and no client could repair it here by overwriting it.
    const found = replica.store.unguarded.scan({ prefix: asKey(''), after: upTo, ...bounds })
    for (const { key } of found) budget.skip(key.length)
    const foreign = found.filter(isForeign)
    upTo = found.at(-1)?.key ?? null
    if (foreign.length > 0 || upTo === null || !isIdle || budget.isSpent) return { foreign, upTo }
  }
}

/**
 * Speeds up the deletion of other chains' keys while this chain is idle. It runs the next step without
 * waiting for a tick, if the last step has committed and no client has written since. Larger steps would
 * be faster too, but they would delay the server's other chains.
 */
export function continueSweepIfIdle(replica: Replica, out: ReplicaOutbox): void {
  const { slots, log } = replica
  if (slots.sweep?.hasDeleted && slots.sweep.lastSeq === log.last && log.dirtyCount === 0)
    sweepAfterSlotMove(replica, out)
}

/**
 * Describes the stored keys of other chains' slots: how many a move has copied here, and whether there are
 * any at all, including leftovers of an earlier move.
 */
export function summarizeKeysOfOtherChains({ config, store }: Replica): {
  readonly copied: number
  readonly any: boolean
} {
  if (config === null || !hasPastOrCurrentSlotMove(config)) return { copied: 0, any: false }
  const { copy, swept } = decodeStoredSlotMoveState(store.get(SLOT_MOVE_STATE_KEY))
  const ownsCopiedSlots = copy !== null && rangesContainRanges(config.slots, copy.slots)
  return {
    copied: ownsCopiedSlots ? 0 : (copy?.keys ?? 0),
    any: copy !== null || swept !== lastSlotMoveNumber(config),
  }
}
