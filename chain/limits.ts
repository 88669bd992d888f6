import {
  COMMAND_KEY_BYTES_MAX,
  KEY_BYTES_MAX,
  MULTI_GET_BYTES_MAX,
  VALUE_BYTES_MAX,
} from '../protocol/limits.ts'

/**
 * All limits and timeouts of a replica. `extensions/limits.ts` adds those of the extensions, and checks that
 * they are consistent.
 */
export interface ChainLimits extends CoreLimits {}

interface CoreLimits {
  readonly keyBytesMax: number
  readonly valueBytesMax: number
  /** Most bytes of all values in one multi-get. */
  readonly readBytesMax: number
  /**
   * Limit on the total size of the keys in one command (see `totalKeyCostBytes`). The same limit applies to
   * the keys that the command changes.
   */
  readonly commandKeyBytesMax: number
  /** Most keys that one entry may change. */
  readonly writesPerEntryMax: number
  /** Most dirty entries at the head. Further writes are refused with OVERLOADED. */
  readonly dirtyEntriesMax: number
  readonly dirtyBytesMax: number
  /** Most reads that may wait in a replica, for example for the tail's reply. */
  readonly waitingReadsMax: number
  /** Most version queries and barriers that a replica has in flight (`query-pace.ts`). */
  readonly queriesInFlightMax: number
  /**
   * Least time between a query in flight and the next one. Between nearby servers the reply takes less time
   * than this, so only one query is in flight, and it serves many reads.
   */
  readonly queryGapMsMin: number
  /** The largest `limit` that a client may give for one page of a scan or of the changefeed. */
  readonly scanLimitMax: number
  /**
   * Most bytes of committed entries that stay in memory. A successor, a joining replica or a changefeed
   * client that is a little behind can catch up from them. The replicas of a server share this limit.
   */
  readonly retainedBytesMax: number
  /**
   * While slots move to another chain, the head keeps up to this many extra bytes of entries in memory,
   * because the other chain has not copied them yet.
   */
  readonly uncopiedBytesMax: number
  /** Size limit of one `append` message. The entry that reaches the limit is still included. */
  readonly appendBytesMax: number
  /**
   * Most unconfirmed bytes of entries in flight to a successor. Snapshot pages have a separate limit of the
   * same size.
   */
  readonly inFlightBytesMax: number
  /**
   * Most unconfirmed bytes of entries in flight to a joiner. It is small, so that a joiner does not delay
   * other traffic. It grows with the joiner's distance (`joinerSendWindowFactor`).
   */
  readonly joinerBytesMax: number
  /**
   * Most unconfirmed bytes in flight between two servers, for all their chains together. Even with the
   * largest entry added, it must stay far below the transport's queue limit. Otherwise the link breaks under
   * load.
   */
  readonly linkBytesMax: number
  /** Size limit of one page of a snapshot or of a slot move. */
  readonly snapshotPageBytes: number
  /** Most unconfirmed snapshot pages in flight to a nearby joiner. The limit grows with the distance. */
  readonly snapshotPagesInFlight: number
  /** Least share of the time that a snapshot gets while clients keep its sender busy (above 0, up to 1). */
  readonly copyShare: number
  /**
   * A link request or query that was not answered is repeated after this long. The answer to the earlier one
   * still counts (`round-trip.ts`).
   */
  readonly retryMs: number
  /** Interval of a link's heartbeats. */
  readonly heartbeatMs: number
  /** A neighbour that is silent for this long is reported as suspect. */
  readonly stallMs: number
  /** Most damaged rows that one process repairs in a store. With the next one, the whole store is rebuilt. */
  readonly damagedRowsMax: number
}

export const CORE_LIMITS: CoreLimits = {
  keyBytesMax: KEY_BYTES_MAX,
  valueBytesMax: VALUE_BYTES_MAX,
  readBytesMax: MULTI_GET_BYTES_MAX,
  commandKeyBytesMax: COMMAND_KEY_BYTES_MAX,
  writesPerEntryMax: 32_768,
  dirtyEntriesMax: 65_536,
  dirtyBytesMax: 256 * 1024 * 1024,
  waitingReadsMax: 65_536,
  queriesInFlightMax: 128,
  queryGapMsMin: 2,
  scanLimitMax: 10_000,
  retainedBytesMax: 64 * 1024 * 1024,
  uncopiedBytesMax: 256 * 1024 * 1024,
  appendBytesMax: 1024 * 1024,
  inFlightBytesMax: 8 * 1024 * 1024,
  joinerBytesMax: 1024 * 1024,
  linkBytesMax: 16 * 1024 * 1024,
  snapshotPageBytes: 256 * 1024,
  snapshotPagesInFlight: 4,
  copyShare: 0.1,
  retryMs: 250,
  heartbeatMs: 100,
  stallMs: 3_000,
  damagedRowsMax: 100,
}
