/**
 * A key's version is the seq of the entry that wrote it, plus the chain's *shift*. The shift begins at 0. It is
 * raised when slots move here, so that new writes get higher versions than the keys had in their old chain,
 * and when the configuration has a higher floor (`raise-versions.ts`).
 * Clients see only versions, and the log knows only seqs. This file converts between the two.
 */
import { asSeq, type LogPosition, type Seq } from '../../../protocol/ids.ts'
import type { Replica } from '../../state.ts'
import { decodeStoredSlotMoveState, SLOT_MOVE_STATE_KEY } from './slot-records.ts'

/** Returns the shift at the commit point. */
function cleanShift({ slots, store }: Replica): number {
  if (slots.cleanShift !== null) return slots.cleanShift
  const hasReservedKeys = store.rowCount > store.keyCount
  slots.cleanShift = decodeStoredSlotMoveState(hasReservedKeys ? store.get(SLOT_MOVE_STATE_KEY) : null).shift
  return slots.cleanShift
}

/**
 * Updates the cached shift from the entry at the commit point. If the log no longer has that entry, the shift
 * is read from the store when it is next needed.
 */
export function refreshCleanShift({ slots, log }: Replica): void {
  const entry = log.headerAt(log.commit.seq)
  slots.cleanShift = entry === null ? null : (entry.shift ?? 0)
}

/** Returns the shift of the newest entry, dirty or not. The next entry gets the same shift. */
export function newestShift(replica: Replica): number {
  const { log } = replica
  if (log.dirtyCount === 0) return cleanShift(replica)
  return log.headerAt(log.last)?.shift ?? 0
}

/** Returns the commit point as a version. */
export const versionAtCommitPoint = (replica: Replica): Seq =>
  asSeq(replica.log.commit.seq + cleanShift(replica))

export const versionOfLastEntry = (replica: Replica): Seq => asSeq(replica.log.last + newestShift(replica))

/** Returns the least shift with which the next entry has a version above `version`. It never decreases. */
export const shiftAbove = (replica: Replica, version: number): number =>
  Math.max(newestShift(replica), version - replica.log.last)

/**
 * Converts a client's position, which is a version, to a position in the log, which is a seq. The result is
 * the newest entry whose version is not higher than the client's. If the log has already dropped entries that
 * follow that one, the returned seq is below `log.start`.
 */
export function clientPositionToLogPosition(
  replica: Replica,
  { epoch, seq: version }: LogPosition,
): LogPosition {
  const { log } = replica
  const shift = newestShift(replica)
  const seqWithNewestShift = asSeq(version - shift)
  if (shift === 0 || seqWithNewestShift >= log.last || log.shiftAt(seqWithNewestShift) === shift)
    return { epoch, seq: seqWithNewestShift }
  // The shift has changed since the client's position. Versions grow with seqs, so use a binary search.
  let [low, high] = [log.start.seq as number, log.last as number]
  while (low < high) {
    const middle = Math.ceil((low + high) / 2)
    if (versionAt(replica, middle) <= version) low = middle
    else high = middle - 1
  }
  // If the search has ended at the start of the log, entries that the client lacks may have been dropped.
  const hasAllLaterEntries = low > log.start.seq || low === 0 || versionAt(replica, low + 1) === version + 1
  return { epoch, seq: asSeq(hasAllLaterEntries ? low : low - 1) }
}

/** Converts a log position to the version that clients see. */
export function logPositionToClientPosition(replica: Replica, { epoch, seq }: LogPosition): LogPosition {
  const { log } = replica
  const shift = newestShift(replica)
  if (shift === 0 || seq >= log.last) return { epoch, seq: asSeq(seq + shift) }
  // If the log has dropped the entry at `seq`, use the version just below that of the next entry.
  const version = Math.min(versionAt(replica, seq), versionAt(replica, seq + 1) - 1)
  return { epoch, seq: asSeq(Number.isFinite(version) ? version : seq) }
}

/** Returns the version of the entry at `seq`, or infinity if the log does not have that entry. */
function versionAt({ log }: Replica, seq: number): number {
  return seq + (log.shiftAt(asSeq(seq)) ?? Number.POSITIVE_INFINITY)
}
