/**
 * Moves slots (groups of keys) away from this chain, the *source*, to another chain, the *target*. The head
 * sends the pages of keys that the target's head requests. When the target has caught up, the head tells the
 * manager. On the manager's order, the head appends an entry that *hands over* the slots. They then take no
 * writes until a manager ends the move. So the head never hands over by itself: there may be no manager.
 */

import { lastSlotMoveNumber, type SlotMove } from '../../../protocol/chain-config.ts'
import type { ChainMessage, SlotMoveKeyValue } from '../../../protocol/chain-messages.ts'
import { versionOfWrite } from '../../../protocol/entry.ts'
import {
  asKey,
  asSeq,
  type Key,
  type LogPosition,
  NEVER_EXPIRES,
  type Seq,
  type ServerId,
} from '../../../protocol/ids.ts'
import { rangesContainSlot, type SlotRange } from '../../../protocol/slots.ts'
import type { ReplicaOutbox } from '../../events.ts'
import { isUnfitToCopy } from '../../recovery/damage.ts'
import { mayCopyHoldWrongRow } from '../../recovery/differing-keys.ts'
import { addScannedRows, beginRecount, WHOLE_STORE } from '../../recovery/recount.ts'
import { isHead, isServingHead, type Replica } from '../../state.ts'
import { appendAtHead } from '../../write-path.ts'
import { BackgroundStepBudget } from '../background/budget.ts'
import { recallSlots } from '../client-caches/delegations.ts'
import { versionAtCommitPoint } from '../versions/versions.ts'
import { newestSlotHandover, slotHandoverVersion } from './slot-owner.ts'
import { encodeSlotRecord, SLOT_HANDOVER_KEY, type SlotHandover, slotOfStoredKey } from './slot-records.ts'

type SlotsRequest = Extract<ChainMessage, { type: 'slots-request' }>
type SlotsPage = Extract<ChainMessage, { type: 'slots-page' }>

/**
 * One request of a slot move scans at most this many stored keys. The limit counts scanned keys and not sent
 * keys, because most keys may be in slots that do not move.
 */
const SCANNED_KEYS_MAX = 512

/** Answers the target's request for a page, or holds it until this head can answer. */
export function onSlotsPageRequest(
  replica: Replica,
  from: ServerId,
  message: SlotsRequest,
  out: ReplicaOutbox,
): void {
  const move = replica.config?.moving
  if (!isServingHead(replica) || replica.config === null) return
  if (move === undefined && lastSlotMoveNumber(replica.config) < message.move) {
    // The target has learned of the move first. Hold its request until that configuration arrives here.
    replica.slots.heldRequest = { from, message }
    return
  }
  if (move === undefined) return
  if (move.number !== message.move || move.from !== replica.chain || move.to !== message.chain) return
  // Remember up to which entry the target has copied our slots, so that the log keeps the later entries. The
  // target's first request has no position, so the copy starts at our commit point. If the first request is
  // repeated, keep the old position, because the target may still accept our first reply.
  if (message.upTo !== null || replica.slots.copiedByTarget?.move !== move.number)
    replica.slots.copiedByTarget = { move: move.number, upTo: (message.upTo ?? replica.log.commit).seq }
  const handover = newestSlotHandover(replica)
  // Mutant: map-first
  if (handover !== null && replica.log.isDirty(SLOT_HANDOVER_KEY)) {
    // Hold the request until the handover has committed. The reply can then be the last page of the copy.
    replica.slots.heldRequest = { from, message }
    return
  }
  const { upTo, isChecked } = message
  // The target already has everything up to the handover, and only checks that its copy is still complete.
  if (handover !== null && isChecked && upTo !== null && isAtOrAfter(upTo, handover.at))
    return out.sendToChain?.(message.chain, { server: from }, lastPage(replica, message, upTo))
  // The copy waits for the next head. After the handover it cannot, because the slots take no writes.
  if (handover === null && isUnfitToCopy(replica)) replica.slots.caughtUp = null
  else if (!replica.lacksRows) sendNextPageOrHold(replica, from, message, move, handover, out)
}

/**
 * Sends the next page, or holds a request that waits for the row count or for the order to hand over. Once
 * the copy has caught up, it notes that for the manager, and recalls the cached keys of the moving slots.
 */
function sendNextPageOrHold(
  replica: Replica,
  from: ServerId,
  message: SlotsRequest,
  move: SlotMove,
  handover: SlotHandover | null,
  out: ReplicaOutbox,
): void {
  const page = readNextPageAndCountRows(replica, message, move.slots, out)
  const { commit } = replica.log
  const lacksOnlyRowCount = message.hasAll && !message.isChecked && message.upTo?.seq === commit.seq
  const isStillCounting = page.rowCount === null
  if (lacksOnlyRowCount && isStillCounting) {
    replica.slots.heldRequest = { from, message }
    return
  }
  const isUpToDate = page.hasAll && message.isChecked && page.upTo?.seq === commit.seq
  // Mutant: whole-before-given-up
  const hasHandedOver = handover !== null
  if (isUpToDate && handover === null) {
    // The head asks for the order to hand over only when clients have stopped caching these slots.
    if (replica.slots.caughtUp?.move !== move.number) recallSlots(replica, move.slots, out)
    replica.slots.caughtUp = { move: move.number, heardAt: replica.nowMs }
  }
  // `waitsForOrder` compares the request with `heldRequest`, so it must run before that field is replaced.
  const isHeld = isUpToDate && !hasHandedOver && waitsForOrder(replica, message)
  replica.slots.heldRequest = isHeld ? { from, message, awaitsOrder: true } : null
  if (isHeld) return
  const answer =
    isUpToDate && hasHandedOver ? { ...page, isLast: true, version: slotHandoverVersion(replica) } : page
  out.sendToChain?.(message.chain, { server: from }, answer)
}

/**
 * Whether to hold a request of a copy that has caught up, until the manager orders the handover. Usually the
 * order comes soon, and the reply is then the last page. If it does not come, the request is repeated, and
 * gets the changes so far. So however long the order takes, a few pages a second keep the copy up to date.
 */
function waitsForOrder({ slots, log }: Replica, { epoch, request, upTo }: SlotsRequest): boolean {
  const held = slots.heldRequest?.message
  const isRepeated = held?.epoch === epoch && held.request === request
  return !isRepeated || upTo?.seq === log.commit.seq
}

/**
 * Whether `position` is at or after `other`. The log is not consulted, because it may no longer hold either
 * entry.
 */
const isAtOrAfter = (position: LogPosition, other: LogPosition): boolean =>
  position.epoch >= other.epoch && position.seq >= other.seq

/**
 * Returns an empty page that is marked as the last one of a slot move. It answers a target that has already
 * copied everything, and only asks again to check that its copy is still complete.
 */
const lastPage = (
  replica: Replica,
  { epoch, request, after }: SlotsRequest,
  upTo: LogPosition,
): SlotsPage => ({
  type: 'slots-page',
  epoch: replica.config?.epoch ?? upTo.epoch,
  askedIn: epoch,
  request,
  items: [],
  upTo,
  after,
  hasAll: true,
  isLast: true,
  version: slotHandoverVersion(replica),
  rowCount: null,
})

/**
 * Handles the held page request again, unless it still waits for the handover or for its commit. The request
 * may then be held once more.
 */
export function answerHeldSlotsPageRequest(replica: Replica, out: ReplicaOutbox): void {
  const { heldRequest } = replica.slots
  if (heldRequest === null || replica.log.isDirty(SLOT_HANDOVER_KEY)) return
  if (heldRequest.awaitsOrder && newestSlotHandover(replica) === null) return
  replica.slots.heldRequest = null
  onSlotsPageRequest(replica, heldRequest.from, heldRequest.message, out)
}

/**
 * If the manager has ordered the handover, appends the entry after which this chain accepts no more writes to
 * the slots of its move. The head obeys at once. If it waited for something, such as the target's next
 * request, the manager might be long dead by then.
 */
export function handOverSlotsIfOrdered(replica: Replica, out: ReplicaOutbox): void {
  const move = replica.config?.moving
  if (move?.from !== replica.chain || !isServingHead(replica)) return
  // Mutant: gives-up-by-itself
  const isOrdered = move.handover === true
  if (!isOrdered || newestSlotHandover(replica) !== null) return
  replica.slots.caughtUp = null
  const at = { epoch: replica.config?.epoch ?? replica.log.commit.epoch, seq: asSeq(replica.log.last + 1) }
  const value = encodeSlotRecord({ move: move.number, to: move.to, slots: move.slots, at })
  const writes = [{ key: SLOT_HANDOVER_KEY, value, expiresAtWallMs: NEVER_EXPIRES }]
  appendAtHead(replica, { origin: null, writes, sessions: null }, out)
  out.note(`hands over the slots of move ${move.number} to ${move.to}`)
}

/**
 * Builds the next page for the target. The page first has the new writes to keys that were already copied. If
 * it includes all such writes up to the commit point, it also has the next keys from the clean store.
 *
 * The clean store is exactly at the commit point too. So the copy is consistent after each page, and a
 * deleted key does not reappear.
 *
 * A damaged store may skip keys without an error, and the pages may come from several heads. So each head
 * recounts the moving rows, and sends the count once the target has all keys. The target checks it.
 */
function readNextPageAndCountRows(
  replica: Replica,
  message: SlotsRequest,
  slots: readonly SlotRange[],
  out: ReplicaOutbox,
): SlotsPage {
  const { epoch, upTo, after, hasAll, request } = message
  const { log, config } = replica
  const items = new Map<Key, SlotMoveKeyValue>()
  const isMoving = (key: Key): boolean => {
    const slot = slotOfStoredKey(key)
    return slot !== null && rangesContainSlot(slots, slot)
  }
  const base = {
    type: 'slots-page',
    epoch: config?.epoch ?? log.commit.epoch,
    askedIn: epoch,
    request,
    isLast: false,
    version: versionAtCommitPoint(replica),
    rowCount: null,
  } as const
  const recount = recountForCopy(replica, message, isMoving)
  const movingRows = () => (recount?.isComplete ? (recount.part?.rows ?? null) : null)
  const start = upTo ?? log.commit
  // After the handover, the slots take no writes, and cannot wait for a whole new copy.
  const mayBeWrong = mayCopyHoldWrongRow(replica, start.seq) && newestSlotHandover(replica) === null
  if (mayBeWrong) replica.slots.caughtUp = null // a copy that must begin again may not be handed over
  const canContinueFromLog = start.seq >= log.base.seq && start.seq <= log.commit.seq && log.has(start)
  // A page without a position makes the target start again.
  if (!canContinueFromLog || mayBeWrong) return { ...base, items: [], upTo: null, after: null, hasAll: false }
  const isCopied = (key: Key) => hasAll || (after !== null && key <= after)
  const reached = addChanges(replica, start.seq, (key) => isCopied(key) && isMoving(key), items)
  const position = log.positionAt(reached) ?? start
  if (hasAll || reached < log.commit.seq) {
    const rowCount = reached < log.commit.seq ? null : movingRows()
    return { ...base, items: [...items.values()], upTo: position, after, hasAll, rowCount }
  }
  const found = replica.store.scan({
    prefix: asKey(''),
    after,
    limit: SCANNED_KEYS_MAX,
    bytesMax: replica.limits.snapshotPageBytes,
  })
  for (const item of found) if (isMoving(item.key)) items.set(item.key, item)
  const last = found.at(-1)?.key ?? null
  if (recount !== undefined) addScannedRows(replica, recount, after, found, out)
  const progress = { upTo: position, after: last ?? after, hasAll: last === null }
  return { ...base, items: [...items.values()], ...progress, rowCount: last === null ? movingRows() : null }
}

/** Returns the recount of the moving rows, and begins it for a new copy. A checked copy needs none. */
function recountForCopy(
  replica: Replica,
  { move, upTo, isChecked }: SlotsRequest,
  isMoving: (key: Key) => boolean,
) {
  const name = recountName(move)
  if (isChecked) replica.recounts.delete(name)
  else if (upTo === null || !replica.recounts.has(name)) beginRecount(replica, name, isMoving)
  return replica.recounts.get(name)
}

const recountName = (move: number): string => `move ${move}`

/** Stops counting the rows of moves that have ended, or whose source this replica no longer leads. */
export function endRecountsOfOtherMoves(replica: Replica): void {
  const move = isHead(replica) ? replica.config?.moving : undefined
  const current = move === undefined ? null : recountName(move.number)
  for (const name of replica.recounts.keys())
    if (name !== WHOLE_STORE && name !== current) replica.recounts.delete(name)
}

/** Adds the wanted writes of the entries after `afterSeq` to `items`. Returns the last seq that was read. */
function addChanges(
  { log, limits }: Replica,
  afterSeq: Seq,
  isWanted: (key: Key) => boolean,
  items: Map<Key, SlotMoveKeyValue>,
): Seq {
  let seq = afterSeq
  const budget = new BackgroundStepBudget(limits)
  while (seq < log.commit.seq && !budget.isSpent) {
    const entry = log.entryAt(asSeq(seq + 1))
    if (entry === null) break
    seq = entry.seq
    // Charge for the entry itself, even if it has no writes.
    budget.skip(0)
    for (const [i, { key, value, expiresAtWallMs }] of entry.writes.entries()) {
      budget.skip(key.length)
      if (!isWanted(key)) continue
      items.set(key, { key, value, version: versionOfWrite(entry, i), expiresAtWallMs })
      budget.spend(value?.length ?? 0, 0)
    }
  }
  return seq
}
