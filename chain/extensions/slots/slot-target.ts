/**
 * Moves slots (groups of keys) to this chain, the *target*, from another chain, the *source*
 * (docs/internals/shards.md). The head requests pages of keys from the source's head. It appends each page
 * as one entry, together with the progress of the copy, so that a new head can continue after a failure.
 * Clients see none of these keys until the configuration gives the slots to this chain.
 */

import { lastSlotMoveNumber } from '../../../protocol/chain-config.ts'
import type { ChainMessage, SlotMoveKeyValue } from '../../../protocol/chain-messages.ts'
import { isChangefeedHintKey, isReservedKey } from '../../../protocol/collections.ts'
import { NEVER_EXPIRES } from '../../../protocol/ids.ts'
import type { ReplicaOutbox } from '../../events.ts'
import { beginRecount, WHOLE_STORE } from '../../recovery/recount.ts'
import { isServingHead, type Replica } from '../../state.ts'
import { appendAtHead, newestVersionOfKey } from '../../write-path.ts'
import { isDrainingWrites } from '../leaving/leaving.ts'
import { isSpaceWindowFull, memberShortOfSpace } from '../space/space-limits.ts'
import { newestShift, shiftAbove, versionOfNextEntry } from '../versions/versions.ts'
import { recordSlotCopyStep } from './slot-progress.ts'
import {
  decodeStoredSlotMoveState,
  encodeSlotRecord,
  SLOT_MOVE_STATE_KEY,
  type SlotCopyProgress,
  type StoredSlotMoveState,
} from './slot-records.ts'

type SlotsPage = Extract<ChainMessage, { type: 'slots-page' }>

/**
 * While slots are copied to this chain, the head requests no further page of keys if this many bytes are
 * uncommitted. That leaves room for clients' writes.
 */
const DIRTY_BYTES_MAX = 4 * 1024 * 1024

/** No move has this number. So with it as `swept`, `slot-sweep.ts` deletes the keys copied so far. */
const NEEDS_SWEEP = -1

export const newestSlotMoveState = (replica: Replica): StoredSlotMoveState =>
  decodeStoredSlotMoveState(newestVersionOfKey(replica, SLOT_MOVE_STATE_KEY))

/** Asks the source for the next page of keys, if this is the target's head. Called at each flush. */
export function requestSlotsPage(replica: Replica, out: ReplicaOutbox): void {
  const { config, slots, log, nowMs, limits } = replica
  const move = config?.moving
  if (config === null || move?.to !== replica.chain || !isServingHead(replica)) return
  if (isDrainingWrites(replica)) return
  const hasAskedRecently = slots.pageRequest !== null && nowMs - slots.pageRequest.askedAt < limits.retryMs
  if ((slots.pageRequest?.isOpen === true && hasAskedRecently) || log.dirtyBytes >= DIRTY_BYTES_MAX) return
  // Leave the last room on the disks to clients. The manager aborts the move if no room appears.
  if (memberShortOfSpace(replica, 'low') !== null || isSpaceWindowFull(replica)) return
  // After a page with new keys, wait until that page has committed. So the copy slows down when clients keep
  // the servers busy. Do not wait after a page that only updates keys which were already copied, or the copy
  // might never catch up with the source's writes.
  if (slots.pageRequest?.broughtKeys === true && log.isDirty(SLOT_MOVE_STATE_KEY)) return
  const { swept, copy } = newestSlotMoveState(replica)
  // A copy begins only when the leftovers of the previous move have been deleted.
  if (swept !== lastSlotMoveNumber(config)) return
  // All keys have been copied, so ask the source only once per `retryMs`. Its replies are still needed,
  // because they show whether it has changed its epoch since the copy was completed.
  if (copy?.wholeIn != null && hasAskedRecently) return
  // A repeated request keeps its id. If it got a new id, and the link were slower than the retry interval,
  // every reply would carry an old id and be ignored.
  const { id: lastId = 0, isOpen = false } = slots.pageRequest ?? {}
  const id = isOpen ? lastId : lastId + 1
  slots.pageRequest = { id, askedAt: nowMs, isOpen: true, broughtKeys: false }
  const { upTo = null, after = null, hasAll = false, isChecked = false } = copy ?? {}
  out.sendToChain?.(move.from, 'head', {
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
 * Handles the reply to the pending page request. Request ids restart in each epoch, so the epoch must match:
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
  const state = newestSlotMoveState(replica)
  const growth = pageGrowth(replica, page)
  const broughtKeys = page.after !== (state.copy?.after ?? null)
  slots.pageRequest = { ...slots.pageRequest, isOpen: false, broughtKeys }
  if (!isServingHead(replica) || isDrainingWrites(replica)) return
  if (page.upTo === null) {
    out.note(`${move.from} no longer has the changes that move ${move.number} lacks: it begins again`)
    return appendSlotMoveState(replica, { ...state, swept: NEEDS_SWEEP, copy: null }, [], out)
  }
  const wholeIn = page.isLast ? page.epoch : null
  const isRepeatedLastPage = wholeIn !== null && state.copy?.wholeIn === wholeIn
  if (isRepeatedLastPage) return
  const rows = (state.copy?.rows ?? 0) + growth.rows
  if (page.rowCount !== null && page.rowCount !== rows) {
    // The source's head has just recounted its rows. So either an earlier head of the source has skipped
    // rows, or this store has lost some.
    out.note(
      `has ${rows} rows of move ${move.number}, but ${move.from} has ${page.rowCount}: it begins again`,
    )
    beginRecount(replica, WHOLE_STORE)
    return appendSlotMoveState(replica, { ...state, swept: NEEDS_SWEEP, copy: null }, [], out)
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
  // had at the source.
  // Mutant: versions-go-back
  const shift = page.isLast ? shiftAbove(replica, page.version) : newestShift(replica)
  appendSlotMoveState(replica, { ...state, shift, copy }, page.items, out)
  if (page.isLast) out.note(`holds all of move ${move.number} from ${move.from}: ${copy.keys} keys`)
}

/**
 * Returns by how much this page changes the number and the size of the copied keys. Reserved keys, such as
 * the parts of a hash, count only for the rows and the size. A result is negative if the page deletes more
 * than it adds.
 */
function pageGrowth(replica: Replica, { items }: SlotsPage): { keys: number; rows: number; bytes: number } {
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
export function appendSlotMoveState(
  replica: Replica,
  state: StoredSlotMoveState,
  items: readonly SlotMoveKeyValue[],
  out: ReplicaOutbox,
): void {
  const version = versionOfNextEntry(replica, state.shift)
  const record = {
    key: SLOT_MOVE_STATE_KEY,
    value: encodeSlotRecord(state),
    version,
    expiresAtWallMs: NEVER_EXPIRES,
  }
  appendCopies(replica, [...items, record], state.shift, out)
}

/** Appends one entry whose writes keep the versions that `items` give them. */
export function appendCopies(
  replica: Replica,
  items: readonly SlotMoveKeyValue[],
  shift: number,
  out: ReplicaOutbox,
): void {
  const writes = items.map(({ key, value, expiresAtWallMs }) => ({ key, value, expiresAtWallMs }))
  const copied = items.map(({ version }) => version)
  appendAtHead(replica, { origin: null, writes, sessions: null, shift, copied }, out)
}
