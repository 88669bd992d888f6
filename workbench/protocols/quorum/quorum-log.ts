/** Stores Raft's records in the data server's log. Each is an `encoded` record, numbered from 1. */

import type { WriteAheadLogRecord } from '../../../chain/events.ts'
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
const FORGET_RECORD_TYPE = 255
/** The type of a log record with several entries. */
const ENTRIES_RECORD_TYPE = 254
/** A record takes no more entries once it has this many bytes. */
const ENTRIES_RECORD_BYTES = 256 * 1024
const NO_BYTES = new Uint8Array(0)

export class QuorumLog implements RaftRecordLog {
  readonly #persist: (record: WriteAheadLogRecord) => void
  readonly #release: (position: number) => void
  #lastPosition = 0
  /** The bytes of the newest record of term and vote, as text so that they compare with `===`. */
  #termAndVote = ''
  /** The position of the record that `forget` wrote, until it is durable. */
  #forgetRecordPosition: number | null = null
  /**
   * Log records that are held back while a snapshot from the leader is written to the disk, with one list for
   * each such snapshot. They include the record which says that the snapshot has replaced the log. That
   * record must not reach the disk before the snapshot does.
   */
  #heldRecords: WriteAheadLogRecord[][] = []

  /** @param options.release - called with the position up to which the log may be deleted. */
  constructor(options: {
    persist: (record: WriteAheadLogRecord) => void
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
    const record = this.#isNewTermOrVote(type, payload) ? { ...encoded, needsSync: true } : encoded
    const held = this.#heldRecords.at(-1)
    if (held === undefined) this.#persist(record)
    else held.push(record)
    return this.#lastPosition
  }

  /**
   * Whether a record changes the term or the vote. It is then synced in every durability mode: a member that
   * forgot its vote in a power cut could help to elect a second leader in that term (Raft §5.2).
   */
  #isNewTermOrVote(type: number, payload: Uint8Array): boolean {
    if (type !== RAFT_RECORD_TYPES['hard-state'] || payload.join() === this.#termAndVote) return false
    this.#termAndVote = payload.join()
    return true
  }

  appendEntries(entries: readonly LogEntry[]): void {
    let from = 0
    let bytes = 0
    entries.forEach((entry, i) => {
      bytes += raftEntryBytes(entry)
      if (bytes < ENTRIES_RECORD_BYTES && i < entries.length - 1) return
      this.append(ENTRIES_RECORD_TYPE, encodeRaftEntryBatch(entries.slice(from, i + 1)))
      from = i + 1
      bytes = 0
    })
  }

  /** Holds back new log records until the store is on the disk. `onStoreFlushed` releases them. */
  holdUntilStoreFlushed(): void {
    this.#heldRecords.push([])
  }

  /**
   * Called when the oldest pending snapshot from the leader is on the disk. Appends the log records that were
   * held back until then.
   */
  onStoreFlushed(): void {
    for (const record of this.#heldRecords.shift() ?? []) this.#persist(record)
  }

  /** Returns the records that `write` appends, instead of persisting them. */
  capture(write: () => void): WriteAheadLogRecord[] {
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
   * Cancels the earlier records, because the store held an incomplete snapshot and was emptied. Later records
   * wait until the empty store is on the disk. Otherwise:
   * 1. n3 receives the leader's entries from the first one on, and acknowledges them.
   * 2. It crashes, and finds the incomplete snapshot again.
   * 3. It forgets the entries that it has acknowledged.
   */
  forget(): void {
    this.#forgetRecordPosition = this.append(FORGET_RECORD_TYPE, NO_BYTES)
    this.holdUntilStoreFlushed()
  }

  /**
   * Whether the record that `forget` wrote, which cancels all earlier records, has just become durable. It
   * returns true only once. The caller may then write the emptied store to the disk.
   */
  takeForgetCompletion(durable: number): boolean {
    if (this.#forgetRecordPosition === null || durable < this.#forgetRecordPosition) return false
    this.#forgetRecordPosition = null
    return true
  }

  /** Converts the log's records for `RaftStorage` after a restart. New records continue their numbering. */
  read(records: readonly WriteAheadLogRecord[]): WalRecord[] {
    let raftRecords: WalRecord[] = []
    for (const record of records) {
      if (record.type !== 'encoded') continue
      const type = record.payload[0] ?? 0
      const position = record.to.seq
      this.#lastPosition = position
      if (type === FORGET_RECORD_TYPE)
        raftRecords = raftRecords.filter((one) => one.type === RAFT_RECORD_TYPES['hard-state'])
      else if (type !== ENTRIES_RECORD_TYPE)
        raftRecords.push({ type, payload: record.payload.subarray(1), position })
      else
        for (const entry of decodeRaftEntryBatch(record.payload.subarray(1)))
          raftRecords.push({
            type: RAFT_RECORD_TYPES.entry,
            payload: encodeRaftRecordPayload({ type: 'entry', entry }),
            position,
          })
    }
    return raftRecords
  }
}
