import { COMMAND_KEY_BYTES_MAX, KEY_BYTES_MAX, READ_BYTES_MAX, VALUE_BYTES_MAX } from '../protocol/limits.ts'

/** All bounds of a replica. `checkLimits` checks them against each other. */
export interface ChainLimits {
  readonly keyBytesMax: number
  readonly valueBytesMax: number
  /** Bytes that the values of one multi-get may have together. */
  readonly readBytesMax: number
  /** Bytes of the keys that one command names (see `countedKeyBytes`), and of those that it changes. */
  readonly commandKeyBytesMax: number
  /** Keys that one entry may change. */
  readonly writesPerEntryMax: number
  /** Entries above the commit watermark at the head; more writes are answered OVERLOADED. */
  readonly dirtyEntriesMax: number
  readonly dirtyBytesMax: number
  /** Reads that may wait for an answer of the tail, or for the replica to catch up. */
  readonly waitingReadsMax: number
  /** Delegations that clients may have at one replica. Above it, they get no more. */
  readonly delegationsMax: number
  /**
   * A client may answer reads of a delegated key by itself for this long, and a write waits for it no longer.
   * All members of a chain must use the same number, also across restarts.
   */
  readonly delegationMs: number
  readonly scanLimitMax: number
  /** A page of a scan ends once its values have this many bytes. */
  readonly pageBytesMax: number
  /** A page of changes ends with the entry that makes it this long. */
  readonly changesPageBytes: number
  /** Even if nothing changes, a watcher is told so after this long. */
  readonly changesWaitMsMax: number
  /**
   * Committed entries kept in memory for successors, joiners and watchers that were away for a short time.
   */
  readonly retainedBytesMax: number
  /** A head keeps this much more while a chain that copies slots from it lacks those entries. */
  readonly uncopiedBytesMax: number
  /** Bytes of the entries in one `append`. */
  readonly appendBytesMax: number
  /** Bytes of entries, and as many of a snapshot, that may be on the way to a successor unconfirmed. */
  readonly inFlightBytesMax: number
  /** Bytes of entries that may be on the way to a joiner unconfirmed: few, so that others need not wait. */
  readonly joinerBytesMax: number
  /**
   * Unconfirmed bytes of all chains that two servers share. The chains take turns. With the largest entry on
   * top, it must stay far below what the transport queues for a peer; otherwise the link breaks whenever so
   * much is sent.
   */
  readonly linkBytesMax: number
  readonly snapshotPageBytes: number
  /** Snapshot pages that may be on the way unconfirmed. */
  readonly snapshotPagesInFlight: number
  /**
   * While clients use a replica, copying its data takes at most this share of the time: from above 0 to 1.
   * Otherwise it goes as fast as it can.
   */
  readonly copyShare: number
  /** Items that one step of background work handles, such as keys that it deletes (see `budget.ts`). */
  readonly backgroundItemsMax: number
  /** Bytes of keys and values that one such step reads or writes. */
  readonly backgroundBytesMax: number
  /** Client sessions kept per chain. */
  readonly sessionsMax: number
  /**
   * Results kept for one client session until it says that they arrived. Above it, its writes are answered
   * OVERLOADED.
   */
  readonly sessionResultsMax: number
  readonly sessionResultBytesMax: number
  /** Approximate size of all results that are kept for client sessions. */
  readonly resultBytesMax: number
  /** An idle client session ends after this long. A client never retries for longer than half of it. */
  readonly sessionIdleMs: number
  /** A link request or query that was not answered is repeated after this long. */
  readonly retryMs: number
  /** Interval of a link's heartbeats. */
  readonly heartbeatMs: number
  /** A neighbour that is silent for this long is reported as suspect. */
  readonly stallMs: number
}

export const CHAIN_LIMITS: ChainLimits = {
  keyBytesMax: KEY_BYTES_MAX,
  valueBytesMax: VALUE_BYTES_MAX,
  readBytesMax: READ_BYTES_MAX,
  commandKeyBytesMax: COMMAND_KEY_BYTES_MAX,
  writesPerEntryMax: 32_768,
  dirtyEntriesMax: 65_536,
  dirtyBytesMax: 256 * 1024 * 1024,
  waitingReadsMax: 65_536,
  delegationsMax: 100_000,
  delegationMs: 1_000,
  scanLimitMax: 10_000,
  pageBytesMax: 4 * 1024 * 1024,
  changesPageBytes: 1024 * 1024,
  changesWaitMsMax: 10_000,
  retainedBytesMax: 64 * 1024 * 1024,
  uncopiedBytesMax: 256 * 1024 * 1024,
  appendBytesMax: 1024 * 1024,
  inFlightBytesMax: 8 * 1024 * 1024,
  joinerBytesMax: 1024 * 1024,
  linkBytesMax: 16 * 1024 * 1024,
  snapshotPageBytes: 256 * 1024,
  snapshotPagesInFlight: 4,
  copyShare: 0.1,
  backgroundItemsMax: 1024,
  backgroundBytesMax: 512 * 1024,
  sessionsMax: 100_000,
  sessionResultsMax: 20_000,
  sessionResultBytesMax: 32 * 1024 * 1024,
  resultBytesMax: 1024 * 1024 * 1024,
  sessionIdleMs: 3_600_000,
  retryMs: 250,
  heartbeatMs: 100,
  stallMs: 3_000,
}

/** @throws {RangeError} the bounds contradict each other. */
export function checkLimits(limits: ChainLimits): ChainLimits {
  const wrong: string[] = []
  if (limits.heartbeatMs >= limits.retryMs) wrong.push('heartbeatMs must be below retryMs')
  if (limits.retryMs * 4 > limits.stallMs) wrong.push('stallMs must be at least four times retryMs')
  if (limits.valueBytesMax > limits.dirtyBytesMax)
    wrong.push('dirtyBytesMax must hold one value of valueBytesMax')
  // The receiver confirms after `appendBytesMax`, or earlier.
  if (limits.joinerBytesMax < limits.appendBytesMax) wrong.push('joinerBytesMax must hold one append')
  if (limits.copyShare > 1) wrong.push('copyShare must not exceed 1')
  if (limits.appendBytesMax > limits.inFlightBytesMax) wrong.push('inFlightBytesMax must hold one append')
  for (const [name, value] of Object.entries(limits)) if (!(value > 0)) wrong.push(`${name} must be positive`)
  if (wrong.length > 0) throw new RangeError(`chain limits: ${wrong.join('; ')}`)
  return limits
}
