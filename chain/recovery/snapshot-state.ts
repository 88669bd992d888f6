import type { ChainMessage } from '../../protocol/chain-messages.ts'
import type { Key, Millis, Seq, ServerId, SessionId } from '../../protocol/ids.ts'
import type { RowRun } from '../../protocol/rows/row-run.ts'

export type SnapshotPage = Extract<ChainMessage, { type: 'snapshot-page' }>
export type SnapshotRange = Extract<ChainMessage, { type: 'snapshot-range' }>

/** The `transfer` of a `link-request` or `link-accept` if entries are enough to catch up. */
export const NO_SNAPSHOT = 0
/** The `transfer` of a `link-request` from a replica whose data is damaged or incomplete. */
export const NEEDS_SNAPSHOT = -1
/** The `transfer` of a `link-request` after a snapshot with a wrong row count. The sender recounts first. */
export const NEEDS_SNAPSHOT_AFTER_RECOUNT = -2

/**
 * How much of the store has been sent: first its keys, then its client sessions, each with its oldest origins
 * first.
 */
export interface SnapshotCursor {
  /** The last key that was sent or found equal; null before the first. */
  readonly key: Key | null
  readonly keysDone: boolean
  /** The last client session that was sent. */
  readonly session: SessionId
  /** If that session was sent only in part, the seq of its last origin that was sent. Otherwise null. */
  readonly partlySentUpTo: Seq | null
}

/** A snapshot that is being sent over one link. After a break, the receiver says where to go on. */
export interface OutgoingSnapshot {
  sent: SnapshotCursor
  /** Whether the last page has been sent. */
  sentLast: boolean
  nextPage: number
  /** The receiver's ranges that are not answered yet, in the order of their keys. Null if it has no rows. */
  readonly ranges: SnapshotRange[] | null
  /** The number of the range that must arrive next. */
  nextRange: number
  unconfirmed: SentSnapshotPage[]
  /** Whether clients have made more than one request for each of the last confirmed pages. */
  isBusy: boolean
  /** When the last page was confirmed, and the replica's count of client requests at that time. */
  confirmedAt: Millis
  requestsAtConfirmation: number
  /** The pause for client requests that is carried over to the next pages (`snapshot-pace.ts`). */
  owedPauseMs: number
  /** The shortest round trip that was measured while no page was in flight, or null before the first one. */
  distanceMs: number | null
  /** The time that a page costs, without the distance, as a moving average. */
  workMs: number
  /** Most pages in flight while clients use this replica. */
  busyPagesMax: number
  /** The next page is not sent before this time, which leaves time for clients. */
  pausedUntil: Millis
  /**
   * While the snapshot pauses between two pages, new entries for the receiver are gathered until this time,
   * and are then sent in one message.
   */
  gathersUntil: Millis
  /** The next page has a damaged row, and is not read again before this time. */
  blockedUntil: Millis
}

export interface SentSnapshotPage {
  readonly page: number
  readonly bytes: number
  readonly sentAt: Millis
}

/**
 * A snapshot that is being received, or was interrupted. Until it is complete and on the disk, the replica
 * reports nothing as durable and does not serve. The store's metadata says how far it has come.
 */
export interface IncomingSnapshot {
  /** The last sender, or null if there has been none since the process started. */
  readonly from: ServerId | null
  /** After the last page, the store is `complete` if it has as many rows and sessions as the sender's. */
  state: 'copying' | 'miscounted' | 'complete' | 'flushing'
  /** Whether the sender's previous snapshot was miscounted, so that it has recounted its rows since. */
  readonly isSecondTry: boolean
  /** Whether a damaged store was set aside for this snapshot, so that its end clears `Replica.damage`. */
  isRebuild: boolean
  /** The ranges of its own rows that this replica has described. Null if the sender sends all rows. */
  readonly described: DescribedRanges | null
  /**
   * While pages of keys arrive, the writes of the keys after `after` are skipped, or all if that is null.
   * Null while no write is skipped.
   */
  skipped: { readonly after: Key | null } | null
  /** The pages that wait until the store is at the position at which they were read. */
  readonly pages: SnapshotPage[]
  nextPage: number
  /** The newest page that is in the store, unless it has been confirmed. */
  unconfirmedPage: number | null
  /** When the snapshot last made progress. If that is too long ago, the replica links again. */
  progressAt: Millis
}

/** The ranges of rows whose fingerprints the receiver has sent (`compare-ranges.ts`). */
export interface DescribedRanges {
  /** The ranges that are not wholly answered yet. Pages have passed the first `passedCount` rows of each. */
  readonly open: { readonly until: Key | null; readonly rows: RowRun; passedCount: number }[]
  /** How many ranges have been described. This is also the number of the next one. */
  count: number
  /** The next range begins after this key. */
  after: Key | null
  /** Whether the range that reaches the end of the store has been sent. */
  hasLast: boolean
}

/** A count of the store's rows by reading them (`recount.ts`). */
export interface RowRecount {
  /** The last key that was counted, or null before the first. */
  after: Key | null
  rows: number
  /** Whether all rows were read, and none was missing. */
  isComplete: boolean
  /** A subset of the rows with its own count, which is kept up to date after the recount is complete. */
  readonly part: { readonly includes: (key: Key) => boolean; rows: number } | null
}
