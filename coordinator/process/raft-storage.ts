/**
 * Stores a member's persistent Raft state (Raft, Figure 2) in one write-ahead log: term, vote and entries.
 */

import { unreachable } from '../../protocol/invariants.ts'
import { WalCorruptError } from '../../storage/wal/errors.ts'
import type { WalRecord } from '../../storage/wal/replay.ts'
import type { LogEntry, SnapshotMeta } from '../raft/entry.ts'
import type { HardState, RaftDiskWrite } from '../raft/events.ts'
import type { DiskWriteId, LogIndex } from '../raft/ids.ts'
import { EMPTY_HARD_STATE, EMPTY_SNAPSHOT_META } from '../raft/state.ts'
import {
  decodeRaftRecord,
  encodeRaftRecordPayload,
  RAFT_RECORD_TYPES,
  type RaftRecord,
} from './raft-records.ts'

/** The write-ahead log, as the storage uses it. A position is the consecutive number of a record. */
export interface RaftRecordLog {
  readonly lastPosition: number
  /**
   * Appends a record and returns its position. The record must not be reported durable during this call.
   */
  append(type: number, payload: Uint8Array): number
  /**
   * Appends consecutive entries, and may pack several into one record. After a restart, the log must replay
   * one `entry` record for each of them. These records may share a position.
   */
  appendEntries?(entries: readonly LogEntry[]): void
  /** Allows the log to delete the records below this position. */
  dropBefore(position: number): void
}

/** The state that a restart finds. */
export interface StoredRaftState {
  readonly hardState: HardState
  readonly entries: readonly LogEntry[]
}

/** A range of consecutive Raft entries. */
interface EntryRange {
  /** The position of the record that holds the first entry. */
  readonly position: number
  readonly firstIndex: LogIndex
  lastIndex: number
}

export class RaftStorage {
  readonly #log: RaftRecordLog
  readonly #logName: string
  #hardState: HardState = EMPTY_HARD_STATE
  /**
   * Where each range of Raft entries is stored in the write-ahead log, in ascending order. This shows which
   * records can be dropped after a snapshot: those before the first range that is still needed.
   */
  #ranges: EntryRange[] = []
  /** Raft's writes that are not reported durable yet, each with the position of its last record. */
  #pendingWrites: { readonly write: DiskWriteId; readonly position: number }[] = []
  /** The entries up to the index `upTo` are dropped once the record at `afterPosition` is durable. */
  #pendingDrop: { readonly afterPosition: number; readonly upTo: LogIndex } | null = null

  private constructor(log: RaftRecordLog, logName: string) {
    this.#log = log
    this.#logName = logName
  }

  /**
   * Replays the write-ahead log, and returns a storage that appends to it.
   *
   * @param options.logName - follows the words "the log" in error messages.
   * @param options.records - all records of the log, in order.
   * @param options.snapshot - the newest snapshot on disk, which the log is checked against.
   * @throws {WalCorruptError} if a record cannot be decoded, an entry is missing, or the log needs a newer
   * snapshot. Also throws any error of `records`.
   */
  static recover(options: {
    readonly log: RaftRecordLog
    readonly logName: string
    readonly records: Iterable<WalRecord>
    readonly snapshot: SnapshotMeta
  }): { storage: RaftStorage; stored: StoredRaftState } {
    const storage = new RaftStorage(options.log, options.logName)
    return { storage, stored: storage.#recover(options.records, options.snapshot) }
  }

  #recover(records: Iterable<WalRecord>, snapshot: SnapshotMeta): StoredRaftState {
    const entries: LogEntry[] = []
    // The newest snapshot that a record names. The entries that it covers may have been dropped.
    let requiredSnapshot = EMPTY_SNAPSHOT_META
    for (const { type, payload, position } of records) {
      const record = decodeRaftRecord(type, payload)
      if (record === null) throw this.#corruptError(`record ${position} of type ${type} cannot be decoded`)
      switch (record.type) {
        case 'hard-state':
          this.#hardState = record.hardState
          break
        case 'entry':
          this.#recoverEntry(entries, record.entry, position)
          break
        case 'truncate':
          truncateEntries(entries, record.from)
          this.#truncateRanges(record.from)
          break
        case 'installed':
          entries.length = 0
          this.#ranges = []
          requiredSnapshot = newerSnapshot(requiredSnapshot, record.meta)
          break
        case 'compacted':
          requiredSnapshot = newerSnapshot(requiredSnapshot, record.meta)
          break
        default:
          unreachable(record)
      }
    }
    if (requiredSnapshot.lastIndex > snapshot.lastIndex)
      throw this.#corruptError(`the snapshot of entry ${requiredSnapshot.lastIndex} is missing`)
    const firstIndex = entries[0]?.index ?? 0
    if (firstIndex > snapshot.lastIndex + 1)
      throw this.#corruptError(`entry ${firstIndex} follows the snapshot of entry ${snapshot.lastIndex}`)
    return { hardState: this.#hardState, entries }
  }

  #recoverEntry(entries: LogEntry[], entry: LogEntry, position: number): void {
    const last = entries.at(-1)
    if (last !== undefined && entry.index !== last.index + 1)
      throw this.#corruptError(`entry ${entry.index} follows entry ${last.index}`)
    entries.push(entry)
    this.#ranges.push({ position, firstIndex: entry.index, lastIndex: entry.index })
  }

  #corruptError(problem: string): WalCorruptError {
    return new WalCorruptError(this.#logName, null, problem)
  }

  /**
   * Appends one of Raft's writes to the write-ahead log: first the term and vote, then the truncation, then
   * the new entries. Each part is optional.
   */
  persist({ write, hardState, truncateFrom, entries = [] }: RaftDiskWrite): void {
    if (hardState !== undefined) {
      this.#hardState = hardState
      this.#append({ type: 'hard-state', hardState })
    }
    if (truncateFrom !== undefined) {
      this.#truncateRanges(truncateFrom)
      this.#append({ type: 'truncate', from: truncateFrom })
    }
    this.#appendEntries(entries)
    this.#pendingWrites.push({ write, position: this.#log.lastPosition })
  }

  #appendEntries(entries: readonly LogEntry[]): void {
    const [first] = entries
    if (first !== undefined) {
      const lastIndex = first.index + entries.length - 1
      this.#ranges.push({ position: this.#log.lastPosition + 1, firstIndex: first.index, lastIndex })
    }
    if (this.#log.appendEntries !== undefined) this.#log.appendEntries(entries)
    else for (const entry of entries) this.#append({ type: 'entry', entry })
  }

  /** Records that the leader's snapshot, which is already on disk, has replaced all of Raft's entries. */
  persistSnapshotInstalled(write: DiskWriteId, meta: SnapshotMeta): void {
    this.#ranges = []
    this.#append({ type: 'installed', meta })
    this.#pendingWrites.push({ write, position: this.#log.lastPosition })
    this.#scheduleDrop(meta)
  }

  /** Records that this member's own snapshot, which is already on disk, covers Raft's log up to its index. */
  persistLogCompacted(meta: SnapshotMeta): void {
    this.#append({ type: 'compacted', meta })
    this.#scheduleDrop(meta)
  }

  /**
   * Appends the whole state again: the snapshot's last index and term, the hard state, and the entries after
   * the snapshot. The write-ahead log must replace all earlier records with these, in one atomic step.
   */
  appendWholeState(meta: SnapshotMeta, entries: readonly LogEntry[]): void {
    this.#ranges = []
    this.#append({ type: 'compacted', meta })
    this.#append({ type: 'hard-state', hardState: this.#hardState })
    this.#appendEntries(entries)
  }

  /**
   * Schedules the drop of the log records that a snapshot covers. Those records may include the only copy
   * of Raft's term and vote, so both are written again first. Nothing is dropped until that new record is
   * durable. By then every earlier truncation is durable too, so a restart cannot bring truncated entries
   * back.
   */
  #scheduleDrop({ lastIndex }: SnapshotMeta): void {
    const afterPosition = this.#append({ type: 'hard-state', hardState: this.#hardState })
    this.#pendingDrop = { afterPosition, upTo: lastIndex }
  }

  #append(record: RaftRecord): number {
    return this.#log.append(RAFT_RECORD_TYPES[record.type], encodeRaftRecordPayload(record))
  }

  #truncateRanges(from: LogIndex): void {
    while ((this.#ranges.at(-1)?.firstIndex ?? 0) >= from) this.#ranges.pop()
    const range = this.#ranges.at(-1)
    if (range !== undefined && range.lastIndex >= from) range.lastIndex = from - 1
  }

  /**
   * Handles the news that all records up to this position are durable. Calls `report` with the newest of
   * Raft's writes that has become durable, if any has.
   */
  onDurable(position: number, report: (write: DiskWriteId) => void): void {
    let count = 0
    while ((this.#pendingWrites[count]?.position ?? Infinity) <= position) count += 1
    const newest = this.#pendingWrites[count - 1]
    this.#pendingWrites = this.#pendingWrites.slice(count)
    if (newest !== undefined) report(newest.write)
    if (this.#pendingDrop !== null && this.#pendingDrop.afterPosition <= position)
      this.#dropNow(this.#pendingDrop)
  }

  #dropNow({ afterPosition, upTo }: { readonly afterPosition: number; readonly upTo: LogIndex }): void {
    this.#pendingDrop = null
    this.#ranges = this.#ranges.filter((range) => range.lastIndex > upTo)
    this.#log.dropBefore(Math.min(this.#ranges[0]?.position ?? afterPosition, afterPosition))
  }
}

const newerSnapshot = (a: SnapshotMeta, b: SnapshotMeta): SnapshotMeta => (b.lastIndex > a.lastIndex ? b : a)

function truncateEntries(entries: LogEntry[], from: LogIndex): void {
  while ((entries.at(-1)?.index ?? 0) >= from) entries.pop()
}
