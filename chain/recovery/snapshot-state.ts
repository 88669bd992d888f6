import type { Incarnation, Key, Millis, Seq, ServerId, SessionId } from '../../protocol/ids.ts'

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
  /** The session's results were sent up to this seq, and more follow; null: all were sent. */
  readonly result: Seq | null
}

/** A snapshot on its way to the successor. */
export interface OutgoingSnapshot {
  readonly transfer: number
  sent: SnapshotCursor
  sentLast: boolean
  nextPage: number
  /** Each page has the cursor before it: after a break, sending begins there again. */
  unconfirmed: SentPage[]
  /** Whether clients used this replica while the last confirmed page was on its way. */
  isBusy: boolean
  /** The next page is not sent before this time, which belongs to the clients. */
  pausedUntil: Millis
  /** During such a pause, new entries are gathered until this time. */
  gathersUntil: Millis
}

export interface SentPage {
  readonly page: number
  readonly before: SnapshotCursor
  readonly bytes: number
  readonly sentAt: Millis
  /** Number of requests that this replica had answered by then. */
  readonly requests: number
}

/**
 * A snapshot that is being received. Until it is whole and on the disk, nothing here is durable, clean or
 * servable.
 */
export interface IncomingSnapshot {
  readonly transfer: number
  readonly from: ServerId
  readonly incarnation: Incarnation
  nextPage: number
  /** Entries up to here must be applied over the pages. Null until the last page. */
  upTo: Seq | null
  flushing: boolean
  progressAt: Millis
}
