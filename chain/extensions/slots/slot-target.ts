/**
 * Moves slots (groups of keys) to this chain, the *target*, from another chain, the *source*
 * (docs/internals/shards.md). The head requests pages of keys from the source's head. It appends each page
 * as one entry, together with the progress of the copy, so that a new head can continue after a failure.
 * Clients see none of these keys until the configuration gives the slots to this chain.
 */

import { hasPastOrCurrentSlotMove, lastSlotMoveNumber } from '../../../protocol/chain-config.ts'
import type { ChainMessage, SlotMoveKeyValue } from '../../../protocol/chain-messages.ts'
import { isChangefeedHintKey, isReservedKey } from '../../../protocol/collections.ts'
import { asKey, asMillis, asSeq, type Key } from '../../../protocol/ids.ts'
import { rangesContainRanges, rangesContainSlot } from '../../../protocol/slots.ts'
import type { ReplicaOutbox } from '../../events.ts'
import { beginRecount, WHOLE_STORE } from '../../recovery/recount.ts'
import type { Replica } from '../../state.ts'
import { isServingHead } from '../../state.ts'
import type { StoredItem } from '../../store/clean-store.ts'
import { appendAtHead, newestVersionOfKey } from '../../write-path.ts'
import { BackgroundStepBudget } from '../background/budget.ts'
import { isDrainingWrites } from '../leaving/leaving.ts'
import { isSpaceWindowFull, memberShortOfSpace } from '../space/space-limits.ts'
import { recordSlotCopyStep } from './slot-progress.ts'
import {
  decodeStoredSlotMoveState,
  encodeSlotRecord,
  SLOT_HANDOVER_KEY,
  SLOT_MOVE_STATE_KEY,
  type SlotCopyProgress,
  type StoredSlotMoveState,
  slotOfStoredKey,
} from './slot-records.ts'
import { newestShift } from './version-shift.ts'

type SlotsPage = Extract<ChainMessage, { type: 'slots-page' }>

/**
 * While slots are copied to this chain, the head requests no further page of keys if this many bytes are
 * uncommitted. That leaves room for clients' writes.
 */
const DIRTY_BYTES_MAX = 4 * 1024 * 1024
/**
 * One step deletes at most this many keys of other chains, because clients' writes wait behind the deletions.
 */
const SWEEP_STEP_KEYS_MAX = 512

/** No move has this number. So with it as `swept`, the keys that were copied so far are deleted. */
const NEEDS_SWEEP = -1

const newestState = (replica: Replica): StoredSlotMoveState =>
  decodeStoredSlotMoveState(newestVersionOfKey(replica, SLOT_MOVE_STATE_KEY))

/**
 * At the head of a chain that takes over slots, asks their old owner for the next page of keys. Called at the
 * end of each event loop iteration.
 */
export function requestSlotsPage(replica: Replica, out: ReplicaOutbox): void {
  const { config, slots, log, nowMs, limits } = replica
  const move = config?.moving
  if (config === null || move?.to !== replica.chain || !isServingHead(replica)) return
  const hasAskedRecently = slots.pageRequest !== null && nowMs - slots.pageRequest.askedAt < limits.retryMs
  if ((slots.pageRequest?.isOpen === true && hasAskedRecently) || log.dirtyBytes >= DIRTY_BYTES_MAX) return
  // Leave the last room on the disks to clients. The manager takes the move back if no room appears.
  if (memberShortOfSpace(replica, 'low') !== null || isSpaceWindowFull(replica)) return
  // After a page with new keys, wait until that page has committed. So the copy slows down when clients keep
  // the servers busy. Do not wait after a page that only updates keys which were already copied, or the copy
  // might never catch up with the other chain's writes.
  if (slots.pageRequest?.broughtKeys === true && log.isDirty(SLOT_MOVE_STATE_KEY)) return
  const { swept, copy } = newestState(replica)
  if (swept !== lastSlotMoveNumber(config)) return
  // All keys have been copied, so ask the old owner of the slots only once per `retryMs`. Its replies are
  // still needed, because they show whether it has changed its epoch since the copy was completed.
  if (copy?.wholeIn != null && hasAskedRecently) return
  // A repeated request keeps its number. If it got a new number, and the link were slower than the retry
  // interval, every reply would carry an old number and be ignored.
  const { id: last = 0, isOpen = false } = slots.pageRequest ?? {}
  const id = isOpen ? last : last + 1
  slots.pageRequest = { id, askedAt: nowMs, isOpen: true, broughtKeys: false }
  const { upTo = null, after = null, hasAll = false, isChecked = false } = copy ?? {}
  out.tellChain?.(move.from, 'head', {
    type: 'slots-request',
    epoch: config.epoch,
    chain: replica.chain,
    request: id,
    move: move.number,
    upTo,
    after,
    hasAll,
    isChecked,
  })
}

/**
 * Handles the reply to the pending page request. Request numbers restart in each epoch, so the epoch must
 * match:
 * 1. n2 appends the first page, sends request 2 for the keys after it, and loses the page in a crash.
 * 2. n2 comes back as the head in a later epoch, and begins again with the first page.
 * 3. The old reply arrives. If it were accepted for a new request, the keys before it would be missing.
 */
export function onSlotsPage(replica: Replica, page: SlotsPage, out: ReplicaOutbox): void {
  const { slots, config } = replica
  const move = config?.moving
  // Mutant: page-of-another-incarnation, take-twice
  if (page.askedIn !== config?.epoch) return
  if (slots.pageRequest?.id !== page.request || !slots.pageRequest.isOpen || move?.to !== replica.chain)
    return
  // Read the store while the request is still open. If a row is damaged, the request is then repeated after
  // `retryMs`. Otherwise the two heads would exchange this page without a pause until the row is repaired.
  const state = newestState(replica)
  const growth = growthBy(replica, page)
  const broughtKeys = page.after !== (state.copy?.after ?? null)
  slots.pageRequest = { ...slots.pageRequest, isOpen: false, broughtKeys }
  if (!isServingHead(replica)) return
  if (page.upTo === null) {
    out.note(`${move.from} no longer has the changes that move ${move.number} lacks: it begins again`)
    return writeState(replica, { ...state, swept: NEEDS_SWEEP, copy: null }, [], out)
  }
  const wholeIn = page.isLast ? page.epoch : null
  if (state.copy !== null && state.copy.wholeIn === wholeIn && wholeIn !== null) return
  const rows = (state.copy?.rows ?? 0) + growth.rows
  if (page.rowCount !== null && page.rowCount !== rows) {
    // The source's head has just recounted its rows. So either an earlier head of the source has skipped
    // rows, or this store has lost some.
    out.note(
      `has ${rows} rows of move ${move.number}, but ${move.from} has ${page.rowCount}: it begins again`,
    )
    beginRecount(replica, WHOLE_STORE)
    return writeState(replica, { ...state, swept: NEEDS_SWEEP, copy: null }, [], out)
  }
  if (broughtKeys) recordSlotCopyStep(replica)
  const copy: SlotCopyProgress = {
    move: move.number,
    from: move.from,
    slots: move.slots,
    upTo: page.upTo,
    after: page.after,
    hasAll: page.hasAll,
    version: page.version,
    keys: (state.copy?.keys ?? 0) + growth.keys,
    rows,
    isChecked: state.copy?.isChecked === true || page.rowCount !== null,
    bytes: (state.copy?.bytes ?? 0) + growth.bytes,
    wholeIn,
  }
  // After the last page, raise the shift. Every new write must get a higher version than the copied keys
  // had in their old chain.
  // Mutant: versions-go-back
  const shift = page.isLast ? Math.max(newestShift(replica), page.version) : newestShift(replica)
  writeState(replica, { ...state, shift, copy }, page.items, out)
  if (page.isLast) out.note(`holds all of move ${move.number} from ${move.from}: ${copy.keys} keys`)
}

/**
 * Returns by how much this page changes the number and the size of the copied keys. Internal keys, such as
 * the parts of a hash, count only for the rows and the size. A result is negative if the page deletes more
 * than it adds.
 */
function growthBy(replica: Replica, { items }: SlotsPage): { keys: number; rows: number; bytes: number } {
  let [keys, rows, bytes] = [0, 0, 0]
  for (const { key, value } of items) {
    const old = newestVersionOfKey(replica, key)
    if (old !== null) bytes -= key.length + old.value.length
    if (value !== null) bytes += key.length + value.length
    const added = isChangefeedHintKey(key) ? 0 : Number(value !== null) - Number(old !== null)
    rows += added
    if (!isReservedKey(key)) keys += added
  }
  return { keys, rows, bytes }
}

/**
 * Appends one entry with the copied keys, which keep their versions, and with the record of the copy's
 * progress.
 */
function writeState(
  replica: Replica,
  state: StoredSlotMoveState,
  items: readonly SlotMoveKeyValue[],
  out: ReplicaOutbox,
): void {
  const version = asSeq(replica.log.last + 1 + state.shift)
  const record = {
    key: SLOT_MOVE_STATE_KEY,
    value: encodeSlotRecord(state),
    version,
    expiresAtWallMs: asMillis(0),
  }
  appendCopies(replica, [...items, record], state.shift, out)
}

function appendCopies(
  replica: Replica,
  items: readonly SlotMoveKeyValue[],
  shift: number,
  out: ReplicaOutbox,
): void {
  const writes = items.map(({ key, value, expiresAtWallMs }) => ({ key, value, expiresAtWallMs }))
  const copied = items.map(({ version }) => version)
  appendAtHead(replica, { origin: null, writes, sessions: null, shift, copied }, out)
}

/**
 * At the head, sweeps the store after a move, a few keys in each step. It deletes the keys that now belong to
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
  // the pages of copied keys, or the entry that stopped writes to the slots and all writes before it.
  if (log.isDirty(SLOT_MOVE_STATE_KEY) || log.isDirty(SLOT_HANDOVER_KEY)) return
  const state = newestState(replica)
  const lastMove = lastSlotMoveNumber(config)
  if (state.swept === lastMove) return
  const sweep = slots.sweep?.lastMove === lastMove ? slots.sweep : { upTo: null, isOver: false, last: null }
  const { copy } = state
  const ownsCopiedSlots = copy?.move === lastMove && rangesContainRanges(config.slots, copy.slots)
  if (ownsCopiedSlots || sweep.isOver) {
    slots.sweep = null
    return writeState(replica, { ...state, swept: lastMove, copy: null }, [], out)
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
  const { foreign, upTo } = findForeignItems(replica, sweep.upTo, log.last === sweep.last, isForeign)
  recordSlotCopyStep(replica) // the next copy to this chain waits for the sweep, which may take long
  const nextVersion = log.last + 1 + newestShift(replica)
  const deletes = foreign.map(({ key, version }) => ({
    key,
    value: null,
    version: asSeq(Math.max(version, nextVersion)),
    expiresAtWallMs: asMillis(0),
  }))
  if (deletes.length > 0) appendCopies(replica, deletes, newestShift(replica), out)
  slots.sweep = { lastMove, upTo, isOver: upTo === null, last: log.last, hasDeleted: deletes.length > 0 }
}

/**
 * Scans the store for keys that belong to other chains. Returns those keys, and the last key scanned, which
 * is null at the end of the store. It scans one page. If that page has no such key and no client is writing,
 * it scans further pages until its budget is spent.
 */
function findForeignItems(
  replica: Replica,
  after: Key | null,
  isIdle: boolean,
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
 * waiting for the timer, if the last step has committed and no client has written since. Larger steps would
 * be faster too, but they would delay the server's other chains.
 */
export function continueSweepIfIdle(replica: Replica, out: ReplicaOutbox): void {
  const { slots, log } = replica
  if (slots.sweep?.hasDeleted && slots.sweep.last === log.last && log.dirtyCount === 0)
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
