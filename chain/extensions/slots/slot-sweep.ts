/**
 * The *sweep* follows each move of slots (docs/internals/shards.md). The head scans its store, and deletes
 * the *foreign* keys: those whose slots belong to other chains. It then stores the number of the move in the
 * field `swept` of its slot move state, to record that no foreign key is left.
 */

import { hasPastOrCurrentSlotMove, lastSlotMoveNumber } from '../../../protocol/chain-config.ts'
import { asKey, asVersion, type Key, NEVER_EXPIRES } from '../../../protocol/ids.ts'
import { rangesContainRanges, rangesContainSlot } from '../../../protocol/slots.ts'
import type { ReplicaOutbox } from '../../events.ts'
import { isServingHead, type Replica } from '../../state.ts'
import type { StoredItem } from '../../store/clean-store.ts'
import { BackgroundStepBudget } from '../background/budget.ts'
import { isDrainingWrites } from '../leaving/leaving.ts'
import { newestShift } from '../versions/versions.ts'
import { recordSlotCopyStep } from './slot-progress.ts'
import {
  decodeStoredSlotMoveState,
  SLOT_HANDOVER_KEY,
  SLOT_MOVE_STATE_KEY,
  slotOfStoredKey,
} from './slot-records.ts'
import { appendCopies, appendSlotMoveState, newestSlotMoveState } from './slot-target.ts'

/** One step deletes at most this many keys, because clients' writes wait behind the deletions. */
const SWEEP_STEP_KEYS_MAX = 512

/**
 * Runs one step of the sweep, if this replica is the head and a sweep is due. Keys are foreign if the chain
 * has given their slots away, or if an aborted move has copied them here. After a completed move to this
 * chain, there is nothing to delete.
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
  // A later move to this chain waits for the sweep. Report progress, so that the move does not look stalled.
  recordSlotCopyStep(replica)
  const nextVersion = log.last + 1 + newestShift(replica)
  // A copied key keeps its version from the other chain, which may be higher than `nextVersion`. The
  // deletion must not have a lower version than the key.
  const deletions = foreign.map(({ key, version }) => ({
    key,
    value: null,
    version: asVersion(Math.max(version, nextVersion)),
    expiresAtWallMs: NEVER_EXPIRES,
  }))
  const hasDeleted = deletions.length > 0
  if (hasDeleted) appendCopies(replica, deletions, newestShift(replica), out)
  slots.sweep = { lastMove, upTo, isOver: upTo === null, lastSeq: log.last, hasDeleted }
}

/**
 * Scans one page of the store for foreign keys. If it finds none and no client is writing, it scans further
 * pages until it finds some or its budget is spent.
 *
 * @returns the foreign items, and in `upTo` the last key scanned, or null at the end of the store.
 */
function findForeignItems(
  replica: Replica,
  { after, isIdle }: { readonly after: Key | null; readonly isIdle: boolean },
  isForeign: (item: StoredItem) => boolean,
) {
  const budget = new BackgroundStepBudget(replica.limits)
  for (let upTo = after; ;) {
    const { limit, bytesMax } = budget.scanBounds
    const bounds = { limit: Math.min(limit, SWEEP_STEP_KEYS_MAX), bytesMax, keysOnly: true }
    // `unguarded` also returns the keys that a scrub has found to differ between the members. A foreign key
    // is deleted whatever its value is, and no client could repair it here by overwriting it.
    const page = replica.store.unguarded.scan({ prefix: asKey(''), after: upTo, ...bounds })
    for (const { key } of page) budget.skip(key.length)
    const foreign = page.filter(isForeign)
    upTo = page.at(-1)?.key ?? null
    if (foreign.length > 0 || upTo === null || !isIdle || budget.isSpent) return { foreign, upTo }
  }
}

/**
 * Speeds up the sweep while this chain is idle. It runs the next step without waiting for a tick, if the
 * deletions of the last step have committed and no client has written since. Larger steps would be faster
 * too, but they would delay the server's other chains.
 */
export function continueSweepIfIdle(replica: Replica, out: ReplicaOutbox): void {
  const { slots, log } = replica
  if (slots.sweep?.hasDeleted && slots.sweep.lastSeq === log.last && log.dirtyCount === 0)
    sweepAfterSlotMove(replica, out)
}

/** Describes the foreign keys in the store, for the replica's status. */
export function summarizeForeignKeys({ config, store }: Replica): {
  /** How many keys a move has copied here whose slots this chain does not own. */
  readonly copiedCount: number
  /** Whether there may be foreign keys, because a copy has begun or the last move has not been swept yet. */
  readonly mayExist: boolean
} {
  if (config === null || !hasPastOrCurrentSlotMove(config)) return { copiedCount: 0, mayExist: false }
  const { copy, swept } = decodeStoredSlotMoveState(store.get(SLOT_MOVE_STATE_KEY))
  const ownsCopiedSlots = copy !== null && rangesContainRanges(config.slots, copy.slots)
  return {
    copiedCount: ownsCopiedSlots ? 0 : (copy?.keys ?? 0),
    mayExist: copy !== null || swept !== lastSlotMoveNumber(config),
  }
}
