import type { Incarnation, Key, Millis, Seq, ServerId, SessionId } from '../../protocol/ids.ts'

/** Values of `transfer` in a `link-request`. */
export const NEW_SNAPSHOT = -1
export const NEW_SNAPSHOT_AFTER_RECOUNT = -2

/**
 * How much of the store has been sent: first its keys, then its client sessions, each with its oldest results
 * first.
 */
export interface SnapshotCursor {
  /** The last key that was sent; null before the first. */
  readonly key: Key | null
  readonly keysDone: boolean
  /** The last client session that was sent. */
  readonly session: SessionId
  /** If that session was sent only in part, the seq of its last result that was sent. Otherwise null. */
  readonly result: Seq | null
}

/** A snapshot that is being sent to the successor or joiner. */
export interface OutgoingSnapshot {
  readonly transfer: number
  sent: SnapshotCursor
  sentLast: boolean
  nextPage: number
  /**
   * The snapshot pages in flight. Each remembers where it begins, so that sending can resume there after a
   * broken link.
   */
  unconfirmed: SentSnapshotPage[]
  /** Whether clients used this replica during the work on the last confirmed page. */
  isBusy: boolean
  /** When the last page was confirmed. */
  confirmedAt: Millis
  /** The shortest round trip that was measured while no page was in flight, or null before the first one. */
  distanceMs: number | null
  /** The time that a page costs, without the distance, as a moving average. */
  workMs: number
  /** Most pages in flight while clients use this replica. */
  busyPagesMax: number
  /** The next page is not sent before this time, which leaves time for clients. */
  pausedUntil: Millis
  /**
   * While the snapshot pauses between two pages, new entries for the receiver are collected until this time,
   * and are then sent in one message.
   */
  gathersUntil: Millis
  /** The next page has a damaged row, and is not read again before this time. */
  blockedUntil: Millis
}

export interface SentSnapshotPage {
  readonly page: number
  readonly before: SnapshotCursor
  readonly bytes: number
  readonly sentAt: Millis
  /**
   * The replica's count of client requests (`requestsOf`) when the page was sent. If the count has changed
   * when the page is confirmed, clients are using the replica.
   */
  readonly requests: number
}

/**
 * A snapshot that is being received. Until it is complete and on the disk, the replica reports nothing as
 * durable and does not serve.
 */
export interface IncomingSnapshot {
  readonly transfer: number
  readonly from: ServerId
  readonly incarnation: Incarnation
  nextPage: number
  /**
   * The sender's commit point when it sent the last page, or null until that page arrives. The snapshot is
   * consistent only after all entries up to this seq have been applied too.
   */
  upTo: Seq | null
  /** The number of rows and client sessions that the sender had at `upTo`. */
  rowCount: number
  sessionCount: number
  /** Whether the store had those numbers when it was at `upTo`. Null until then. */
  isComplete: boolean | null
  /** Whether the sender's previous snapshot was incomplete, so that it has recounted its rows since. */
  readonly isSecondTry: boolean
  /** Whether this replica was damaged when the snapshot began, so that its end clears the mark. */
  readonly isRebuild: boolean
  flushing: boolean
  progressAt: Millis
}

/** A count of the store's rows by reading them (`recount.ts`). */
export interface RowRecount {
  /** The last key that was counted, or null before the first. */
  after: Key | null
  rows: number
  /** Whether all rows were read, and none was missing. */
  isComplete: boolean
  /** Rows that are also counted apart. Their count is kept up to date after the recount is complete. */
  readonly part: { readonly includes: (key: Key) => boolean; rows: number } | null
}
