/** The limits of the extensions. Together with those of the core, they are the limits of a replica. */
import { type ChainLimits, CORE_LIMITS } from '../limits.ts'

interface ExtensionLimits {
  /** Most long reads (`long-reads.ts`) that are paused at a time. Further ones run without a pause. */
  readonly longReadsMax: number
  /** Most bytes of old values kept for paused reads. The same limit applies to their partial replies. */
  readonly longReadBytesMax: number
  /** A page of a scan ends once its keys and values have this many bytes. */
  readonly pageBytesMax: number

  /** Most delegations (keys in client caches) that one replica grants at a time. */
  readonly delegationsMax: number
  /**
   * How long a client may answer reads of a key from its cache. This is also the longest time that a write of
   * the key waits for that client. A server with such clients asks for a lease that is longer by this time.
   * A head that paces its mirrors gives them longer delegations.
   */
  readonly delegationMs: number
  /** A head with a whole CPU core paces its mirrors beyond this rate of pages (`mirror-pace.ts`). */
  readonly mirrorPagesPerSecond: number
  /**
   * Most mirrors that have a delegation from one replica. It is below a server's limit on the waiting requests
   * of one user, so that this user can still write.
   */
  readonly mirrorsMax: number

  /** An entry is large if its keys and values have this many bytes (`large-writes.ts`). */
  readonly largeWriteBytes: number

  /** The size of a page of the changefeed. The entry that reaches this size is the last one in the page. */
  readonly changesPageBytes: number
  /** The longest time that a changefeed request waits for a change. It then gets an empty reply. */
  readonly changesWaitMsMax: number

  /** A head that copies slots from another chain reports its progress to the manager at this interval. */
  readonly moveReportMs: number

  /** The head of a busy chain collects writes for at most this long (`group-commit.ts`). 0 turns it off. */
  readonly batchIntervalMsMax: number
  /** The rate of reads, of all members together, at which the head collects writes for the longest time. */
  readonly busyReadsPerSecond: number

  /** Most items that one step of background work handles, such as keys that it deletes (see `budget.ts`). */
  readonly backgroundItemsMax: number
  /** Most bytes of keys and values that one step of background work reads or writes. */
  readonly backgroundBytesMax: number

  /** A scrub begins this long after the last one has ended, and paces itself to end within this time. */
  readonly scrubIntervalMs: number
  /** A replica that has just started waits this long before it scrubs, unless a scrub is ordered. */
  readonly scrubDelayMs: number
  /** The pause between two steps of a background scrub. A large store needs extra steps (`pace.ts`). */
  readonly scrubPauseMs: number
  /** Most rows that a member reads in one step of a scrub. An extra step may read four times as many. */
  readonly scrubRowsMax: number
  /** Replaces `scrubRowsMax` for items, if it is greater. They cost less, because they are read in runs. */
  readonly scrubItemsMax: number
  /** A step of a scrub ends once the rows that it has read have this many bytes. */
  readonly scrubBytesMax: number

  /** Most client sessions of one chain. */
  readonly sessionsMax: number
  /**
   * Most write results that are stored for one client session. A result answers retries, so it is kept until
   * the client confirms that it has arrived. At the limit, the session's writes are refused with OVERLOADED.
   */
  readonly sessionResultsMax: number
  /** Most bytes of values in the stored results of one client session. At the limit, writes are refused. */
  readonly sessionResultBytesMax: number
  /** Limit on the approximate size of the write results that are kept for all client sessions together. */
  readonly resultBytesMax: number
  /** An idle client session ends after this long. A client never retries for longer than half of it. */
  readonly sessionIdleMs: number
}

declare module '../limits.ts' {
  interface ChainLimits extends ExtensionLimits {}
}

export const CHAIN_LIMITS: ChainLimits = {
  ...CORE_LIMITS,
  longReadsMax: 16,
  longReadBytesMax: 64 * 1024 * 1024,
  pageBytesMax: 4 * 1024 * 1024,
  delegationsMax: 100_000,
  delegationMs: 1_000,
  mirrorPagesPerSecond: 1_250,
  mirrorsMax: 15_000,
  largeWriteBytes: 64 * 1024,
  changesPageBytes: 1024 * 1024,
  changesWaitMsMax: 30_000,
  moveReportMs: 2_000,
  batchIntervalMsMax: 6,
  busyReadsPerSecond: 20_000,
  backgroundItemsMax: 1024,
  backgroundBytesMax: 512 * 1024,
  scrubIntervalMs: 24 * 3_600_000,
  scrubDelayMs: 300_000,
  scrubPauseMs: 400,
  scrubRowsMax: 512,
  scrubItemsMax: 2048,
  scrubBytesMax: 256 * 1024,
  sessionsMax: 100_000,
  sessionResultsMax: 20_000,
  sessionResultBytesMax: 32 * 1024 * 1024,
  resultBytesMax: 1024 * 1024 * 1024,
  sessionIdleMs: 3_600_000,
}

/** The limits for which 0 turns a feature off. */
const OFF_AT_ZERO: ReadonlySet<string> = new Set<keyof ChainLimits>(['batchIntervalMsMax', 'delegationMs'])

/**
 * Returns the limits after checking them.
 *
 * @throws {RangeError} if a limit is invalid, or if two limits contradict each other.
 */
export function checkChainLimits(limits: ChainLimits): ChainLimits {
  const problems: string[] = []
  if (limits.heartbeatMs >= limits.retryMs) problems.push('heartbeatMs must be below retryMs')
  if (limits.retryMs * 4 > limits.stallMs) problems.push('stallMs must be at least four times retryMs')
  if (limits.valueBytesMax > limits.dirtyBytesMax)
    problems.push('dirtyBytesMax must hold one value of valueBytesMax')
  // The receiver may wait for `appendBytesMax` before it acks, so the sender must be allowed to send that
  // much.
  if (limits.joinerBytesMax < limits.appendBytesMax) problems.push('joinerBytesMax must hold one append')
  if (limits.copyShare > 1) problems.push('copyShare must not exceed 1')
  if (limits.appendBytesMax > limits.inFlightBytesMax) problems.push('inFlightBytesMax must hold one append')
  for (const [name, value] of Object.entries(limits))
    if (!(value > 0 || (value === 0 && OFF_AT_ZERO.has(name)))) problems.push(`${name} must be positive`)
  if (problems.length > 0) throw new RangeError(`chain limits: ${problems.join('; ')}`)
  return limits
}
