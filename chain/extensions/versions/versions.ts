/**
 * A key's version is the seq of the entry that wrote it, plus the chain's *shift*. The shift begins at 0. It is
 * raised when slots move here, so that new writes get higher versions than the keys had in their old chain,
 * and when the configuration has a higher floor (`raise-versions.ts`).
 * Clients see only versions and stamps, and the log knows only seqs and epochs. This file converts between them.
 */
import { entryVersion } from '../../../protocol/entry.ts'
import { stampOfEpoch } from '../../../protocol/history.ts'
import {
  asSeq,
  asVersion,
  type FeedPosition,
  type LogPosition,
  type Seq,
  type Stamp,
  type Version,
} from '../../../protocol/ids.ts'
import type { Replica } from '../../state.ts'
import { decodeStoredSlotMoveState, SLOT_MOVE_STATE_KEY } from '../slots/slot-records.ts'

/** A client's position, and the seq that it has in this log. The entry there may have another stamp. */
export interface LocatedPosition extends FeedPosition {
  readonly seq: Seq
}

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
export const versionAtCommitPoint = (replica: Replica): Version =>
  asVersion(replica.log.commit.seq + cleanShift(replica))

export const versionOfLastEntry = (replica: Replica): Version =>
  asVersion(replica.log.last + newestShift(replica))

/** Returns the version that the next entry gets if it has this shift. */
export const versionOfNextEntry = (replica: Replica, shift = newestShift(replica)): Version =>
  entryVersion({ seq: asSeq(replica.log.last + 1), shift })

/** Returns the least shift with which the next entry has a version above `version`. It never decreases. */
export const shiftAbove = (replica: Replica, version: number): number =>
  Math.max(newestShift(replica), version - replica.log.last)

/** Finds a client's position in this log. */
export const locatePosition = (replica: Replica, { stamp, version }: FeedPosition): LocatedPosition => ({
  stamp,
  version,
  seq: seqAtVersion(replica, version),
})

/** Returns the position from which a client continues. One that has not committed here keeps its stamp. */
export function toFeedPosition(replica: Replica, position: LogPosition | LocatedPosition): FeedPosition {
  const { seq } = position
  const version = versionAtSeq(replica, seq)
  if ('epoch' in position) return { stamp: stampOfEpoch(replica.config, position.epoch), version }
  return { stamp: (seq <= replica.log.commit.seq ? stampAt(replica, seq) : null) ?? position.stamp, version }
}

/** Returns the stamp of the entry at `seq`, or null if the log does not have that entry. */
export function stampAt({ config, log }: Replica, seq: Seq): Stamp | null {
  const entry = log.positionAt(seq)
  return entry === null ? null : stampOfEpoch(config, entry.epoch)
}

/**
 * Returns the seq of the newest entry whose version is not higher than `version`. If the log has already
 * dropped entries that follow that one, the returned seq is below `log.start`.
 */
function seqAtVersion(replica: Replica, version: Version): Seq {
  const { log } = replica
  const shift = newestShift(replica)
  const seqWithNewestShift = asSeq(version - shift)
  if (shift === 0 || seqWithNewestShift >= log.last || log.shiftAt(seqWithNewestShift) === shift)
    return seqWithNewestShift
  // The shift has changed since the client's position. Versions grow with seqs, so use a binary search.
  let [low, high] = [log.start.seq as number, log.last as number]
  while (low < high) {
    const middle = Math.ceil((low + high) / 2)
    if (versionInLog(replica, middle) <= version) low = middle
    else high = middle - 1
  }
  // If the search has ended at the start of the log, entries that the client lacks may have been dropped.
  const hasAllLaterEntries =
    low > log.start.seq || low === 0 || versionInLog(replica, low + 1) === version + 1
  return asSeq(hasAllLaterEntries ? low : low - 1)
}

/** Returns the version that clients see for a seq of the log. */
export function versionAtSeq(replica: Replica, seq: Seq): Version {
  const shift = newestShift(replica)
  if (shift === 0 || seq >= replica.log.last) return asVersion(seq + shift)
  // If the log has dropped the entry at `seq`, use the version just below that of the next entry.
  const version = Math.min(versionInLog(replica, seq), versionInLog(replica, seq + 1) - 1)
  return asVersion(Number.isFinite(version) ? version : seq)
}

/** Returns the version of the entry at `seq`, or infinity if the log does not have that entry. */
function versionInLog({ log }: Replica, seq: number): number {
  return seq + (log.shiftAt(asSeq(seq)) ?? Number.POSITIVE_INFINITY)
}
