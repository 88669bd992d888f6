import type { DiskWriteId, LogIndex } from './ids.ts'
import { asDiskWriteId, asLogIndex, NO_DISK_WRITE, NO_LOG_INDEX } from './ids.ts'

/** Tracks the pending disk writes, and how much of the log would survive a power cut. */
export class PendingDiskWrites {
  #issued = NO_DISK_WRITE
  #durable = NO_DISK_WRITE
  #durableLast: LogIndex
  /** The pending writes that extend the log, oldest first. */
  #logWrites: { readonly write: DiskWriteId; last: LogIndex }[] = []
  #waitedTicks = 0

  /** Starts with the entries that a restart found on disk, which are durable. */
  constructor(durableLast: LogIndex) {
    this.#durableLast = durableLast
  }

  /** Index of the last durable entry of the current log. */
  get durableLast(): LogIndex {
    return this.#durableLast
  }

  /** The newest write that is not durable yet, or null if all writes are durable. */
  get lastPending(): DiskWriteId | null {
    return this.#issued > this.#durable ? this.#issued : null
  }

  /** Counts a tick. Returns for how many ticks writes have been pending without one finishing. */
  countTick(): number {
    if (this.lastPending === null) return 0
    this.#waitedTicks += 1
    return this.#waitedTicks
  }

  /** Returns the id for a new write, which is pending from now on. */
  issue(): DiskWriteId {
    this.#issued = asDiskWriteId(this.#issued + 1)
    return this.#issued
  }

  /** Returns the id for a new write that extends the log to index `last`. */
  issueLog(last: LogIndex): DiskWriteId {
    const write = this.issue()
    this.#logWrites.push({ write, last })
    return write
  }

  /**
   * Records that the entries after index `last` were deleted, so they no longer count as durable. A write of
   * a deleted entry may still be in progress. When it finishes, it must not make that index count as durable,
   * because a different entry will be stored there.
   */
  truncated(last: LogIndex): void {
    this.#durableLast = asLogIndex(Math.min(this.#durableLast, last))
    for (const pending of this.#logWrites) pending.last = asLogIndex(Math.min(pending.last, last))
  }

  /**
   * Records that a snapshot up to index `last` replaces the log, and returns the id for the snapshot's write.
   * No entry counts as durable until that write is durable.
   */
  replaced(last: LogIndex): DiskWriteId {
    this.#durableLast = NO_LOG_INDEX
    this.#logWrites = []
    return this.issueLog(last)
  }

  /**
   * Records that all writes up to `write` are durable. Stale and repeated reports are harmless.
   * @throws {RangeError} if the write was never issued.
   */
  onDurable(write: DiskWriteId): void {
    if (write > this.#issued)
      throw new RangeError(`durable: write ${write} was not issued; the last is ${this.#issued}`)
    if (write <= this.#durable) return
    this.#durable = write
    this.#waitedTicks = 0
    const firstUnfinished = this.#logWrites.findIndex((pending) => pending.write > write)
    const finishedCount = firstUnfinished < 0 ? this.#logWrites.length : firstUnfinished
    for (const { last } of this.#logWrites.splice(0, finishedCount)) {
      this.#durableLast = asLogIndex(Math.max(this.#durableLast, last))
    }
  }

  isDurable(write: DiskWriteId): boolean {
    return write <= this.#durable
  }
}
