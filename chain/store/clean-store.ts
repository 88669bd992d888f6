import type { Versioned } from '../../protocol/commands.ts'
import type { Entry, Origin } from '../../protocol/entry.ts'
import type { Epoch, Key, Millis, Position, RequestNumber, Seq, SessionId } from '../../protocol/ids.ts'

/** The newest results of one client session, as replicated state. */
export interface SessionRecord {
  readonly session: SessionId
  /** The owner of the session, as `ownerOf` names it. */
  readonly owner: string
  /** Seq of the session's newest entry. It decides which of two copies is newer. */
  readonly lastSeq: Seq
  readonly origins: readonly { readonly seq: Seq; readonly origin: Origin }[]
}

/** The results kept for one client session. Asking for them costs the same however many there are. */
export interface SessionResults {
  readonly owner: string
  readonly count: number
  /** Size of the values in the results. */
  readonly bytes: number
  /** Every result below this number is forgotten, because the client has said that it has them. */
  readonly answeredBelow: number
  result(request: RequestNumber): Origin['result'] | null
}

export interface SessionUse {
  readonly count: number
  /** Size of the results that are kept for these sessions. */
  readonly bytes: number
}

/** A clean version with its key, as snapshots and scans carry it. */
export interface StoredItem extends Versioned {
  readonly key: Key
}

/** The keys that begin with `prefix` and are greater than `after` in byte order. */
export interface ScanOptions {
  readonly prefix: Key
  readonly after: Key | null
  /** Most items to return. */
  readonly limit: number
  /** The scan ends with the item that makes keys and values reach this size. Default: no bound. */
  readonly bytesMax?: number
  /** Whether every value is left empty, so that it is neither read nor counted. Default: false. */
  readonly keysOnly?: boolean
}

/** A key and when it expires. Such pairs are ordered by time, and then by key. */
export interface Due {
  readonly key: Key
  readonly at: Millis
}

/**
 * The facts that a store keeps about itself. They are written in the same transaction as the data that they
 * describe.
 */
export interface StoreMeta {
  /** Everything up to here has been applied. */
  readonly applied: Position
  /** The highest epoch in which this replica was a member; 0: a fresh or emptied directory. */
  readonly memberEpoch: Epoch
  /**
   * A snapshot is being received: the content is no state of the chain, and must be discarded after a
   * restart.
   */
  readonly receivingSnapshot: boolean
}

/**
 * The committed state of one chain at one replica. This port is synchronous, so that the core stays pure.
 * Reads see writes at once; the disk gets them in the background, in order (see
 * `server/storage/lmdb-store.ts`). An implementation on LMDB and one in memory pass the same tests.
 */
export interface CleanStore {
  get(key: Key): Versioned | null
  /** Returns items in byte order. Its cost does not depend on how many other keys begin like them. */
  scan(options: ScanOptions): StoredItem[]
  /**
   * Applies a committed entry, and moves `meta.applied` to it. Entries arrive in seq order. A write that is
   * older than the stored version of its key is skipped, so entries may be applied over a fuzzy snapshot.
   */
  apply(entry: Entry): void
  /**
   * Stores one item of a snapshot unless the store has a newer version of its key. Does not move `applied`.
   */
  putSnapshotItem(item: StoredItem): void
  putSnapshotSession(record: SessionRecord): void
  /** Forgets everything except `memberEpoch`; `applied` becomes the empty position. */
  clear(): void
  setMeta(meta: Partial<StoreMeta>): void
  readonly meta: StoreMeta
  /**
   * Returns the keys whose `expiresAtWallMs` is > 0 and <= `wallMs`, soonest first, at most `limit`.
   *
   * @param from - the first pair that may be returned. Default: the soonest one.
   */
  expired(wallMs: Millis, limit: number, from?: Due): Due[]
  session(session: SessionId): SessionRecord | null
  /**
   * Returns the results of a session. The head asks at every write, and must read them before the next entry.
   */
  results(session: SessionId): SessionResults | null
  /** Session ids greater than `after`, ascending, at most `limit`: for snapshots. */
  sessionsAfter(after: SessionId, limit: number): SessionRecord[]
  /** Number of keys that clients see. */
  readonly keyCount: number
  /** Whether there may be parts of collections. */
  readonly hasParts: boolean
  readonly sessionCount: number
  /** Counts all sessions, or those of one owner. */
  sessionUse(owner?: string): SessionUse
}
