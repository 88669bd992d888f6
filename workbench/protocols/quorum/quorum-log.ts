/**
 * Stores Raft's records in the data server's write-ahead log. Each becomes a record of the type `encoded`,
 * whose payload begins with one byte for its own type. The records have *positions* that count from 1.
 */

import type { ReplicaRecord } from '../../../chain/events.ts'
import { encodeRaftRecordPayload, RAFT_RECORD_TYPES } from '../../../coordinator/process/raft-records.ts'
import type { RaftRecordLog } from '../../../coordinator/process/raft-storage.ts'
import { type LogEntry, raftEntryBytes } from '../../../coordinator/raft/entry.ts'
import { beginPayload } from '../../../protocol/codec/field-writer.ts'
import { payloadToWalRecord } from '../../../server/data/hosting/base-host.ts'
import type { WalRecord } from '../../../storage/wal/replay.ts'
import { decodeRaftEntryBatch, encodeRaftEntryBatch } from './entry-batch.ts'

/**
 * The type of a log record that cancels all earlier records, except Raft's term and vote. It is written when
 * the member empties its store. The leader will then send a snapshot.
 */
const CANCEL_RECORD_TYPE = 255
/** The type of a log record with a batch of Raft entries. */
const ENTRIES_RECORD_TYPE = 254
/** A record takes no more entries once it has this many bytes. */
const ENTRIES_RECORD_BYTES = 256 * 1024
const NO_BYTES = new Uint8Array(0)

/** The log in which a member of a quorum stores Raft's term, vote and entries. */
export class QuorumLog implements RaftRecordLog {
  readonly #persist: (record: ReplicaRecord) => void
  readonly #release: (position: number) => void
  #lastPosition = 0
  /** The payload of the newest record of term and vote. It is kept as text, so that `===` compares it. */
  #termAndVote = ''
  /** The position of the record that `cancelEarlierRecords` wrote, until that record is durable. */
  #cancelRecordPosition: number | null = null
  /**
   * The records that are held back from the disk, with one list for each flush of the store that they wait
   * for, oldest first. For example, the record which says that a snapshot has replaced the log must not reach
   * the disk before the snapshot does. `capture` also adds a list here while it runs.
   */
  #heldRecords: ReplicaRecord[][] = []

  /**
   * @param options.persist - appends a record to the data server's write-ahead log.
   * @param options.release - called with the position up to which the log may be deleted.
   */
  constructor(options: {
    persist: (record: ReplicaRecord) => void
    release: (position: number) => void
  }) {
    this.#persist = options.persist
    this.#release = options.release
  }

  get lastPosition(): number {
    return this.#lastPosition
  }

  append(type: number, payload: Uint8Array): number {
    this.#lastPosition++
    const writer = beginPayload()
    writer.byte(type)
    writer.copy(payload)
    const encoded = payloadToWalRecord(this.#lastPosition, writer.end())
    const record = this.#noteTermAndVote(type, payload) ? { ...encoded, needsSync: true } : encoded
    const held = this.#heldRecords.at(-1)
    if (held === undefined) this.#persist(record)
    else held.push(record)
    return this.#lastPosition
  }

  /**
   * Remembers the term and the vote, if the record holds them.
   *
   * @returns whether they have changed. The record must then be synced in every durability mode: a member
   * that forgot its vote in a power cut could help to elect a second leader in that term (Raft §5.2).
   */
  #noteTermAndVote(type: number, payload: Uint8Array): boolean {
    if (type !== RAFT_RECORD_TYPES['hard-state'] || payload.join() === this.#termAndVote) return false
    this.#termAndVote = payload.join()
    return true
  }

  appendEntries(entries: readonly LogEntry[]): void {
    let from = 0
    let bytes = 0
    for (const [i, entry] of entries.entries()) {
      bytes += raftEntryBytes(entry)
      if (bytes < ENTRIES_RECORD_BYTES && i < entries.length - 1) continue
      this.append(ENTRIES_RECORD_TYPE, encodeRaftEntryBatch(entries.slice(from, i + 1)))
      from = i + 1
      bytes = 0
    }
  }

  /** Holds back new log records until the store is on the disk. `onStoreFlushed` then persists them. */
  holdUntilStoreFlushed(): void {
    this.#heldRecords.push([])
  }

  /** Persists the records that have waited for the oldest pending flush of the store, which has ended. */
  onStoreFlushed(): void {
    for (const record of this.#heldRecords.shift() ?? []) this.#persist(record)
  }

  /** Returns the records that `write` appends, instead of persisting them. */
  capture(write: () => void): ReplicaRecord[] {
    this.#heldRecords.push([])
    write()
    return this.#heldRecords.pop() ?? []
  }

  get isHoldingRecords(): boolean {
    return this.#heldRecords.length > 0
  }

  dropBefore(position: number): void {
    this.#release(position - 1)
  }

  /**
   * Cancels all earlier records except the term and vote. Call it when the store held an incomplete snapshot
   * and was emptied. Later records wait until the empty store is on the disk. Otherwise:
   * 1. n3 receives the leader's entries from the first one on, and acknowledges them.
   * 2. n3 crashes, and finds the incomplete snapshot on its disk again.
   * 3. n3 cancels its records again, and so loses entries that it has acknowledged.
   */
  cancelEarlierRecords(): void {
    this.#cancelRecordPosition = this.append(CANCEL_RECORD_TYPE, NO_BYTES)
    this.holdUntilStoreFlushed()
  }

  /**
   * Returns true, only once, when the record that `cancelEarlierRecords` wrote has become durable. The caller
   * must then write the emptied store to the disk.
   */
  takeDurableCancellation(durablePosition: number): boolean {
    if (this.#cancelRecordPosition === null || durablePosition < this.#cancelRecordPosition) return false
    this.#cancelRecordPosition = null
    return true
  }

  /** Converts the log's records for `RaftStorage` after a restart. New records continue their numbering. */
  replay(records: readonly ReplicaRecord[]): WalRecord[] {
    let raftRecords: WalRecord[] = []
    for (const record of records) {
      if (record.type !== 'encoded') continue
      const type = record.payload[0] ?? 0
      const payload = record.payload.subarray(1)
      const position = record.to.seq
      this.#lastPosition = position
      if (type === CANCEL_RECORD_TYPE) {
        raftRecords = raftRecords.filter((earlier) => earlier.type === RAFT_RECORD_TYPES['hard-state'])
      } else if (type === ENTRIES_RECORD_TYPE) {
        for (const entry of decodeRaftEntryBatch(payload))
          raftRecords.push({
            type: RAFT_RECORD_TYPES.entry,
            payload: encodeRaftRecordPayload({ type: 'entry', entry }),
            position,
          })
      } else {
        raftRecords.push({ type, payload, position })
      }
    }
    return raftRecords
  }
}
