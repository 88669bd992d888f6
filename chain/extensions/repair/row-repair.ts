/**
 * Repairs a row whose value is damaged, while its member stays in the chain (docs/internals/damage.md).
 *
 * The member asks the other serving members in turn, for one row at a time. A reply has the row as it was at
 * its sender's commit point, and may be wrong at any other seq:
 * 1. n1 asks n2 for the key k, and n2 reads it at seq 7.
 * 2. Entry 8 deletes k, and commits at n1 while the reply is under way.
 * 3. If n1 stored the reply now, k would exist again.
 *
 * So the member waits until it has committed the reply's seq, and applies its later entries to the copy.
 */
import type { ChainMessage } from '../../../protocol/chain-messages.ts'
import type { Entry } from '../../../protocol/entry.ts'
import { asMillis, isSessionRow, type Millis, type RowId, type ServerId } from '../../../protocol/ids.ts'
import type { ReplicaOutbox } from '../../events.ts'
import {
  isRowLost,
  isStoreDistrusted,
  orIfDamaged,
  otherServingMembers,
  runUnlessDamaged,
  storeDamagedRows,
} from '../../recovery/damage.ts'
import type { DamagedRow } from '../../recovery/damaged-row.ts'
import { replaceStaleRow } from '../../recovery/differing-keys.ts'
import { neighbourSilenceMs, timeoutWithRoundTripMs } from '../../round-trip.ts'
import { isServingHead, type Replica } from '../../state.ts'
import type { CleanStore } from '../../store/clean-store.ts'
import { EXPIRY_INDEX_START } from '../../store/expiry-index.ts'
import { MemoryStore } from '../../store/memory-store.ts'
import { appendAtHead } from '../../write-path.ts'
import { isDrainingWrites } from '../leaving/leaving.ts'
import { dirtySessionIndex } from '../sessions/session-state.ts'

type RowMessage = Extract<ChainMessage, { type: `row-${string}` }>
type RowReply = Extract<ChainMessage, { type: 'row-reply' }>
type RowCopy = RowReply['copy']

declare module '../../state.ts' {
  interface ReplicaExtensionState {
    /** The one request for a row that is in flight. */
    rowRequest: { readonly row: RowId; readonly server: ServerId; readonly requestedAt: Millis } | null
  }
}

/** If no member can supply a row, its repair pauses for this many times `retryMs`. */
const LOST_ROW_PAUSE_FACTOR = 4

const lostRowRetryAt = ({ nowMs, limits }: Replica): Millis =>
  asMillis(nowMs + LOST_ROW_PAUSE_FACTOR * limits.retryMs)

/**
 * Answers a request for a row, or keeps a reply for `repairRows`. A reply may also come unasked, to replace a
 * row that a scrub has found stale. The caller has checked the message's epoch.
 */
export function onRowMessage(
  replica: Replica,
  from: ServerId,
  message: RowMessage,
  out: ReplicaOutbox,
): void {
  const { store, log, damagedRows, rowRequest } = replica
  const { epoch, row } = message
  // Only the store of a serving member is known to be the chain's state at its commit point.
  if (!replica.serving || replica.damage !== null) return
  if (message.type === 'row-request') {
    const copy = orIfDamaged(() => readRow(store, row), null)
    return out.send(from, { type: 'row-reply', epoch, row, at: log.commit.seq, copy })
  }
  if (replaceStaleRow(replica, message)) {
    resumeWorkThatNeededRow(replica)
    return out.reportRow?.(row, 'replaced')
  }
  // Only `replaceStaleRow` accepts a row from a joiner, because it checks the row's digest.
  if (!otherServingMembers(replica).includes(from)) return
  if (rowRequest?.row === row && rowRequest.server === from) replica.rowRequest = null
  const damagedRow = damagedRows.get(row)
  // Keep an earlier reply that has a copy, because this one may have none.
  if (damagedRow !== undefined && !damagedRow.reply?.copy) damagedRow.reply = { ...message, from }
}

/** Installs the rows that have arrived, and asks for the next one. Called at each flush. */
export function repairRows(replica: Replica, out: ReplicaOutbox): void {
  const { damagedRows, store, log } = replica
  if (damagedRows.size === 0) return
  if (isStoreDistrusted(replica)) return damagedRows.clear() // a rebuild replaces all rows
  timeOutRowRequest(replica, out)

  for (const [row, damagedRow] of [...damagedRows]) {
    const { reply } = damagedRow
    // Mutant: early-row-installed
    const isEarly = reply !== null && reply.at > log.commit.seq
    if (isEarly) continue
    const mayAsk = replica.rowRequest === null && replica.nowMs >= damagedRow.pausedUntil
    if (reply === null && !mayAsk) continue
    // The store can read the row if an entry has replaced it, or if its table has an undamaged copy.
    // Here null means that the row was deleted, and undefined that it is still damaged.
    const copy = takeReply(replica, row, damagedRow) ?? orIfDamaged(() => readRow(store, row), undefined)
    if (copy !== undefined) finishRepair(replica, row, copy, out)
    else if (canAskForRow(replica, damagedRow)) askNextMember(replica, row, damagedRow, out)
    else waitWithoutCopy(replica, row, damagedRow, out)
  }
}

function timeOutRowRequest(replica: Replica, out: ReplicaOutbox): void {
  if (replica.rowRequest === null) return
  const { server, requestedAt } = replica.rowRequest
  const silentMs = neighbourSilenceMs(replica, { server, heardAt: requestedAt }, out)
  if (silentMs >= timeoutWithRoundTripMs(replica, replica.limits.retryMs)) replica.rowRequest = null
}

const canAskForRow = (replica: Replica, { pausedUntil }: DamagedRow): boolean =>
  replica.serving && replica.nowMs >= pausedUntil && otherServingMembers(replica).length > 0

const readRow = (store: CleanStore, row: RowId): RowCopy => {
  if (isSessionRow(row)) return store.session(row)
  const found = store.get(row)
  return found && { ...found, key: row }
}

/**
 * Takes the stored reply, and returns its row brought up to the commit point, or null if there is none. It
 * records a sender that lacks the row, and pauses the repair if all other serving members lack it.
 */
function takeReply(replica: Replica, row: RowId, damagedRow: DamagedRow): RowCopy {
  const { log, limits, nowMs } = replica
  const { reply } = damagedRow
  damagedRow.reply = null
  if (reply === null || !replica.serving) return null
  if (reply.at < log.base.seq) {
    // The log has dropped the entries after the reply, so ask again later.
    damagedRow.pausedUntil = asMillis(nowMs + limits.retryMs)
    return null
  }
  const scratch = new MemoryStore()
  putRow(scratch, reply.copy)
  // Mutant: late-row-installed
  for (const entries of log.batchesAfter(reply.at, log.commit.seq))
    for (const entry of entries) if (changesRow(entry, row)) scratch.apply(entry)
  // Entries can recreate a key that the sender lacks, because each holds the whole value. They cannot
  // recreate a session, because each holds only one of its results.
  const copy = reply.copy === null && isSessionRow(row) ? null : readRow(scratch, row)
  if (copy === null) damagedRow.lackedBy.add(reply.from)
  if (isRowLost(replica, row)) damagedRow.pausedUntil = lostRowRetryAt(replica)
  return copy
}

const changesRow = ({ writes, origin, sessions }: Entry, row: RowId): boolean =>
  isSessionRow(row)
    ? origin?.session === row || sessions?.expired?.includes(row) === true
    : writes.some(({ key }) => key === row)

function putRow(store: CleanStore, copy: RowCopy): void {
  if (copy === null) return
  if ('key' in copy) store.repairItem(copy)
  else store.repairSession(copy)
}

/** Ends the repair of a row. `copy` is null if an entry has deleted it. */
function finishRepair(replica: Replica, row: RowId, copy: RowCopy, out: ReplicaOutbox): void {
  putRow(replica.store, copy)
  replica.damagedRows.delete(row)
  if (replica.rowRequest?.row === row) replica.rowRequest = null
  storeDamagedRows(replica)
  resumeWorkThatNeededRow(replica)
  out.reportRow?.(row, 'repaired')
}

/** Restarts the search for expired keys, and unblocks a snapshot, after a row has become readable again. */
export function resumeWorkThatNeededRow(replica: Replica): void {
  // The search for expired keys may have passed the key while its expiry was not known.
  replica.expiry.searchCursor = EXPIRY_INDEX_START
  if (replica.downstream?.snapshot) replica.downstream.snapshot.blockedUntil = asMillis(0)
}

function askNextMember(replica: Replica, row: RowId, damagedRow: DamagedRow, out: ReplicaOutbox): void {
  const { config, damagedRows, nowMs } = replica
  const others = otherServingMembers(replica)
  const last = damagedRow.lastAsked === null ? -1 : others.indexOf(damagedRow.lastAsked)
  const server = others[(last + 1) % others.length]
  if (config === null || server === undefined || replica.rowRequest !== null) return
  damagedRow.lastAsked = server
  replica.rowRequest = { row, server, requestedAt: nowMs }
  // The row goes to the end of the map, so that a silent member does not keep the other rows waiting.
  damagedRows.delete(row)
  damagedRows.set(row, damagedRow)
  out.send(server, { type: 'row-request', epoch: config.epoch, row })
}

/**
 * Pauses the repair of a row that no member can supply now. If the row is a client session that is lost at
 * all members, the head expires it, so that its client opens a new one. A lost key stays damaged until a
 * client replaces it.
 */
function waitWithoutCopy(replica: Replica, row: RowId, damagedRow: DamagedRow, out: ReplicaOutbox): void {
  if (replica.nowMs >= damagedRow.pausedUntil) damagedRow.pausedUntil = lostRowRetryAt(replica)
  if (!isSessionRow(row) || !isRowLost(replica, row) || !isServingHead(replica)) return
  if (isDrainingWrites(replica) || dirtySessionIndex(replica).isExpiring(row)) return
  const expiry = { origin: null, writes: [], sessions: { expired: [row] } }
  runUnlessDamaged(replica, out, () => appendAtHead(replica, expiry, out))
}

/**
 * Forgets all replies, because the epoch has changed or the log was replaced. The repairs begin again at
 * once, because a new member may have a row that the others lack.
 */
export function restartRowRepairs(replica: Replica): void {
  replica.rowRequest = null
  for (const damagedRow of replica.damagedRows.values()) {
    damagedRow.lackedBy.clear()
    damagedRow.reply = null
    damagedRow.pausedUntil = asMillis(0)
  }
}
