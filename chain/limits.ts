import {
  COMMAND_KEY_BYTES_MAX,
  KEY_BYTES_MAX,
  MULTI_GET_BYTES_MAX,
  VALUE_BYTES_MAX,
} from '../protocol/limits.ts'

/** All limits and timeouts of a replica. `checkChainLimits` checks that they are consistent. */
export interface ChainLimits {
  readonly keyBytesMax: number
  readonly valueBytesMax: number
  /** Most bytes of all values in one multi-get. */
  readonly readBytesMax: number
  /**
   * Limit on the total size of the keys in one command (see `totalKeyCostBytes`). The same limit applies to the
   * keys that the command changes.
   */
  readonly commandKeyBytesMax: number
  /** Most keys that one entry may change. */
  readonly writesPerEntryMax: number
  /** Most dirty entries at the head. Further writes are refused with OVERLOADED. */
  readonly dirtyEntriesMax: number
  readonly dirtyBytesMax: number
  /** Most reads that may wait for the tail's reply, or for the replica to catch up. */
  readonly waitingReadsMax: number
  /** Most long reads that are paused at a time. Further ones run in one piece. */
  readonly longReadsMax: number
  /** Most bytes of old values that are kept for the paused reads. Their replies so far may have as many. */
  readonly longReadBytesMax: number
  /** Most delegations (keys in client caches) that one replica grants at a time. */
  readonly delegationsMax: number
  /**
   * How long a client may answer reads of a key from its cache. This is also the longest time that a write of
   * the key waits for that client. A server with such clients states a lease that is longer by this time.
   */
  readonly delegationMs: number
  readonly scanLimitMax: number
  /** A page of a scan ends once its values have this many bytes. */
  readonly pageBytesMax: number
  /** The size of a page of the changefeed. The entry that reaches this size is the last one in the page. */
  readonly changesPageBytes: number
  /** A changefeed request gets an empty reply after this long without a change. */
  readonly changesWaitMsMax: number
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
  /** A head that copies slots from another chain reports its progress to the manager at this interval. */
  readonly moveReportMs: number
  /** The head of a busy chain collects writes for at most this long (`group-commit.ts`); 0 for never. */
  readonly batchIntervalMsMax: number
  /** The rate of reads, of all members together, at which the head collects writes for the longest time. */
  readonly busyReadsPerSecond: number
  /** Size limit of one `append` message. The entry that reaches the limit is still included. */
  readonly appendBytesMax: number
  /**
   * Most unconfirmed bytes of entries in flight to a successor. Snapshot pages have a separate limit of the
   * same size.
   */
  readonly inFlightBytesMax: number
  /**
   * Most unconfirmed bytes of entries in flight to a joiner. It is small, so that a joiner does not delay
   * other traffic. A far joiner gets a multiple.
   */
  readonly joinerBytesMax: number
  /**
   * Most unconfirmed bytes in flight between two servers, for all their chains together. Even with the
   * largest entry added, it must stay far below the transport's queue limit. Otherwise the link breaks under
   * load.
   */
  readonly linkBytesMax: number
  readonly snapshotPageBytes: number
  /** Most unconfirmed snapshot pages in flight to a near joiner. A far one gets a multiple. */
  readonly snapshotPagesInFlight: number
  /**
   * While clients use a replica, sending its snapshot takes at most this fraction of the time (above 0, up to
   * 1). Without clients, the snapshot is sent at full speed.
   */
  readonly copyShare: number
  /** Most items that one step of background work handles, such as keys that it deletes (see `budget.ts`). */
  readonly backgroundItemsMax: number
  /** Most bytes of keys and values that one step of background work reads or writes. */
  readonly backgroundBytesMax: number
  /** A scrub begins this long after the last one has ended. */
  readonly scrubIntervalMs: number
  /** A replica neither begins nor continues a scrub for this long after its start, unless one is ordered. */
  readonly scrubDelayMs: number
  /** The pause between two steps of a scrub in the background. */
  readonly scrubPauseMs: number
  /** Most rows that a member reads in one step of a scrub. */
  readonly scrubRowsMax: number
  /** A step of a scrub ends with the row that reaches this many bytes. */
  readonly scrubBytesMax: number
  /** Most client sessions of one chain. */
  readonly sessionsMax: number
  /**
   * Most write results that are stored for one client session. A result answers retries, so it is kept until
   * the client confirms that it has arrived. At the limit, the session's writes are refused with OVERLOADED.
   */
  readonly sessionResultsMax: number
  readonly sessionResultBytesMax: number
  /** Limit on the approximate size of the write results that are kept for all client sessions together. */
  readonly resultBytesMax: number
  /** An idle client session ends after this long. A client never retries for longer than half of it. */
  readonly sessionIdleMs: number
  /**
   * A link request or query that was not answered is repeated after this long. The answer to the earlier copy
   * still counts (`round-trip.ts`).
   */
  readonly retryMs: number
  /** Interval of a link's heartbeats. */
  readonly heartbeatMs: number
  /** A neighbour that is silent for this long is reported as suspect. */
  readonly stallMs: number
}

export const CHAIN_LIMITS: ChainLimits = {
  keyBytesMax: KEY_BYTES_MAX,
  valueBytesMax: VALUE_BYTES_MAX,
  readBytesMax: MULTI_GET_BYTES_MAX,
  commandKeyBytesMax: COMMAND_KEY_BYTES_MAX,
  writesPerEntryMax: 32_768,
  dirtyEntriesMax: 65_536,
  dirtyBytesMax: 256 * 1024 * 1024,
  waitingReadsMax: 65_536,
  longReadsMax: 16,
  longReadBytesMax: 64 * 1024 * 1024,
  delegationsMax: 100_000,
  delegationMs: 1_000,
  scanLimitMax: 10_000,
  pageBytesMax: 4 * 1024 * 1024,
  changesPageBytes: 1024 * 1024,
  changesWaitMsMax: 30_000,
  retainedBytesMax: 64 * 1024 * 1024,
  uncopiedBytesMax: 256 * 1024 * 1024,
  moveReportMs: 2_000,
  batchIntervalMsMax: 6,
  busyReadsPerSecond: 20_000,
  appendBytesMax: 1024 * 1024,
  inFlightBytesMax: 8 * 1024 * 1024,
  joinerBytesMax: 1024 * 1024,
  linkBytesMax: 16 * 1024 * 1024,
  snapshotPageBytes: 256 * 1024,
  snapshotPagesInFlight: 4,
  copyShare: 0.1,
  backgroundItemsMax: 1024,
  backgroundBytesMax: 512 * 1024,
  scrubIntervalMs: 24 * 3_600_000,
  scrubDelayMs: 300_000,
  scrubPauseMs: 400,
  scrubRowsMax: 512,
  scrubBytesMax: 256 * 1024,
  sessionsMax: 100_000,
  sessionResultsMax: 20_000,
  sessionResultBytesMax: 32 * 1024 * 1024,
  resultBytesMax: 1024 * 1024 * 1024,
  sessionIdleMs: 3_600_000,
  retryMs: 250,
  heartbeatMs: 100,
  stallMs: 3_000,
}

/** The limits for which 0 turns a feature off. */
const OFF_AT_ZERO: ReadonlySet<string> = new Set<keyof ChainLimits>(['batchIntervalMsMax', 'delegationMs'])

/** Returns the limits after checking them. @throws {RangeError} they contradict each other. */
export function checkChainLimits(limits: ChainLimits): ChainLimits {
  const wrong: string[] = []
  if (limits.heartbeatMs >= limits.retryMs) wrong.push('heartbeatMs must be below retryMs')
  if (limits.retryMs * 4 > limits.stallMs) wrong.push('stallMs must be at least four times retryMs')
  if (limits.valueBytesMax > limits.dirtyBytesMax)
    wrong.push('dirtyBytesMax must hold one value of valueBytesMax')
  // The receiver may wait for `appendBytesMax` before it acks, so the sender must be allowed to send that
  // much.
  if (limits.joinerBytesMax < limits.appendBytesMax) wrong.push('joinerBytesMax must hold one append')
  if (limits.copyShare > 1) wrong.push('copyShare must not exceed 1')
  if (limits.appendBytesMax > limits.inFlightBytesMax) wrong.push('inFlightBytesMax must hold one append')
  for (const [name, value] of Object.entries(limits))
    if (!(value > 0 || (value === 0 && OFF_AT_ZERO.has(name)))) wrong.push(`${name} must be positive`)
  if (wrong.length > 0) throw new RangeError(`chain limits: ${wrong.join('; ')}`)
  return limits
}
