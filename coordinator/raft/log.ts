import { invariant } from '../../protocol/invariants.ts'
import { type LogEntry, raftEntryBytes, type SnapshotMeta } from './entry.ts'
import { PackedLogEntryList } from './entry-list.ts'
import type { LogIndex, Term } from './ids.ts'
import { asLogIndex, NO_LOG_INDEX } from './ids.ts'

/**
 * The replicated log in memory. Its oldest entries are deleted once a snapshot covers them. The log begins
 * after `base`. `base` may be older than the snapshot, because a few entries are retained for followers that
 * lag a little.
 */
export class RaftLog {
  #snapshot: SnapshotMeta
  #base: SnapshotMeta
  #entries = new PackedLogEntryList()
  /**
   * For each entry, the total size of all entries up to it. The size of a range of entries is the difference
   * of two of these totals.
   */
  #bytesThrough: number[] = []
  /** The total size of the entries up to `base`, which are no longer in memory. */
  #bytesThroughBase = 0

  /**
   * Skips the entries that the snapshot covers. Drops all entries if they conflict with the snapshot (see
   * `isLogReplacedBySnapshot`).
   */
  constructor(snapshot: SnapshotMeta, entries: readonly LogEntry[]) {
    this.#snapshot = snapshot
    this.#base = snapshot
    if (!isLogReplacedBySnapshot(snapshot, entries))
      this.append(entries.filter((entry) => entry.index > snapshot.lastIndex))
  }

  get snapshot(): SnapshotMeta {
    return this.#snapshot
  }

  /** Index and term of the entry just before the first entry in memory. */
  get base(): SnapshotMeta {
    return this.#base
  }

  /** The size of all entries up to the last one, compacted ones included. `reset` sets it to 0. */
  get totalBytes(): number {
    return this.#bytesThroughAt(this.#entries.length - 1)
  }

  get last(): LogIndex {
    return asLogIndex(this.#base.lastIndex + this.#entries.length)
  }

  get lastTerm(): Term {
    return this.#entries.termAt(this.#entries.length - 1) ?? this.#base.lastTerm
  }

  /** The term at an index, or `null` if the index is beyond the end of the log or has been compacted. */
  termAt(index: LogIndex): Term | null {
    if (index === this.#base.lastIndex) return this.#base.lastTerm
    return this.#entries.termAt(index - this.#base.lastIndex - 1)
  }

  /** Returns the entries of an inclusive range. The log must hold the whole range. */
  slice(from: LogIndex, to: LogIndex): LogEntry[] {
    return this.#entries.slice(from - this.#base.lastIndex - 1, to - this.#base.lastIndex)
  }

  /**
   * Returns as many entries from index `from` as fit into `limits`. The first entry is returned even if it is
   * too large.
   */
  batch(from: LogIndex, limits: { readonly entriesMax: number; readonly bytesMax: number }): LogEntry[] {
    const start = from - this.#base.lastIndex - 1
    const stop = Math.min(this.#entries.length, start + limits.entriesMax)
    const bytesBefore = this.#bytesThroughAt(start - 1)
    let end = Math.min(start + 1, stop)
    while (end < stop && this.#bytesThroughAt(end) - bytesBefore <= limits.bytesMax) end += 1
    return this.#entries.slice(start, end)
  }

  /**
   * Total size of the entries with an index above `after` and at most `upTo`. Only entries that are in memory
   * count.
   */
  bytesBetween(after: LogIndex, upTo: LogIndex): number {
    const base = this.#base.lastIndex
    if (upTo <= after || upTo <= base) return 0
    return this.#bytesThroughAt(upTo - base - 1) - this.#bytesThroughAt(Math.max(after, base) - base - 1)
  }

  /**
   * Returns the first index in memory that has the same term as `index`. A follower reports it after a
   * conflict (as `xIndex`), so that the leader can skip the whole term.
   */
  firstOfTermAt(index: LogIndex): LogIndex {
    const term = this.termAt(index)
    return term === null ? NO_LOG_INDEX : this.#firstWhere((other) => other >= term)
  }

  /** Returns the index of the last entry with this term, or `null` if no entry in memory has that term. */
  lastOfTerm(term: Term): LogIndex | null {
    const index = asLogIndex(this.#firstWhere((other) => other > term) - 1)
    return index >= this.#base.lastIndex && this.termAt(index) === term ? index : null
  }

  append(entries: readonly LogEntry[]): void {
    for (const entry of entries) {
      invariant(
        'LogMatching',
        entry.index === this.last + 1 && entry.term >= this.lastTerm,
        () => `entry ${entry.index} of term ${entry.term} after ${this.last} of term ${this.lastTerm}`,
      )
      this.#bytesThrough.push(this.#bytesThroughAt(this.#entries.length - 1) + raftEntryBytes(entry))
      this.#entries.push(entry)
    }
  }

  /** Drops the entry at `index` and all later entries. */
  truncateFrom(index: LogIndex): void {
    const kept = Math.max(0, index - this.#base.lastIndex - 1)
    this.#entries.truncate(kept)
    this.#bytesThrough.length = this.#entries.length
  }

  /** Records the newest `snapshot`, and deletes the entries up to `upTo`, which it covers (Raft §7). */
  compact(upTo: LogIndex, snapshot: SnapshotMeta): void {
    this.#snapshot = snapshot
    const term = this.termAt(upTo)
    if (term === null || upTo <= this.#base.lastIndex) return
    const dropped = upTo - this.#base.lastIndex
    this.#bytesThroughBase = this.#bytesThroughAt(dropped - 1)
    this.#entries.dropFirst(dropped)
    this.#bytesThrough = this.#bytesThrough.slice(dropped)
    this.#base = { lastIndex: upTo, lastTerm: term }
  }

  /**
   * Returns the index up to which `compact` should delete. `index` is the snapshot's last index. The newest
   * entries up to it are kept for lagging followers, as many as fit into `limits`.
   */
  lastIndexToCompact(
    index: LogIndex,
    limits: { readonly entriesMax: number; readonly bytesMax: number },
  ): LogIndex {
    let low = Math.max(this.#base.lastIndex, index - limits.entriesMax)
    let high: number = index
    while (low < high) {
      const middle = Math.floor((low + high) / 2)
      if (this.bytesBetween(asLogIndex(middle), index) <= limits.bytesMax) high = middle
      else low = middle + 1
    }
    return asLogIndex(high)
  }

  /** Replaces everything by a snapshot that came from the leader. */
  reset(snapshot: SnapshotMeta): void {
    this.#snapshot = snapshot
    this.#base = snapshot
    this.#entries = new PackedLogEntryList()
    this.#bytesThrough = []
    this.#bytesThroughBase = 0
  }

  #bytesThroughAt(position: number): number {
    return this.#bytesThrough[position] ?? this.#bytesThroughBase
  }

  /**
   * Returns the first index from `base` on whose term satisfies `predicate`, or `last + 1`. A binary search
   * can find it, because terms never decrease along a log.
   */
  #firstWhere(predicate: (term: Term) => boolean): LogIndex {
    let low: number = this.#base.lastIndex
    let high = this.last + 1
    while (low < high) {
      const middle = Math.floor((low + high) / 2)
      const term = this.termAt(asLogIndex(middle))
      if (term !== null && predicate(term)) high = middle
      else low = middle + 1
    }
    return asLogIndex(low)
  }
}

/**
 * Whether the log read from disk is stale, because this snapshot replaces it. A stale log disagrees
 * with the snapshot at the snapshot's last index. It is left on disk if the process crashes after storing the
 * leader's snapshot, but before deleting the old log.
 */
export function isLogReplacedBySnapshot(snapshot: SnapshotMeta, entries: readonly LogEntry[]): boolean {
  const first = entries[0]
  if (first === undefined || first.index > snapshot.lastIndex) return false
  return entries[snapshot.lastIndex - first.index]?.term !== snapshot.lastTerm
}
