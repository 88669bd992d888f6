/**
 * The registers of one replica in a protocol without a leader. A write goes to the server's log, and to the
 * store once the log has synced it. So the store holds only synced writes, and the others are in memory. The
 * members have no common log: each one numbers its own records.
 */
import { readItem } from '../../../chain/store/byte-table/table-reads.ts'
import type { CleanStore } from '../../../chain/store/clean-store.ts'
import { FieldReader } from '../../../protocol/codec/field-reader.ts'
import { beginPayload } from '../../../protocol/codec/field-writer.ts'
import type { KeyWrite } from '../../../protocol/entry.ts'
import { asEpoch, asKey, asMillis, asSeq, type Epoch, type Key, NO_EPOCH } from '../../../protocol/ids.ts'
import { ShortLivedMap } from '../../../protocol/short-lived-map.ts'
import {
  decodeRegisterFields,
  decodeStoredRegister,
  encodeRegisterFields,
  encodeStoredRegister,
  type TaggedRegister,
  UNWRITTEN_REGISTER,
} from './register.ts'
import { isHigherTag } from './tag.ts'

export interface KeyedRegister {
  readonly key: Key
  readonly register: TaggedRegister
}

export interface RegisterScanPage {
  readonly items: readonly KeyedRegister[]
  /** The `after` of the next page, or null if this is the last one. */
  readonly next: Key | null
}

/** A record of the server's log. */
export interface RegisterLogRecord {
  readonly number: number
  readonly payload: Uint8Array
}

/** The metadata that a replica stores beside its registers. */
interface Summary {
  readonly tombstones: number
  readonly memberEpoch: Epoch
}

/** The content of one record. */
interface Batch {
  readonly number: number
  /** Whether all earlier writes are forgotten. */
  readonly clears: boolean
  readonly writes: UnsyncedWrite[]
  bytes: number
  /** The summary after these writes. */
  summary: Summary
}

interface UnsyncedWrite {
  readonly key: Key
  register: TaggedRegister
  /** The number of the record that holds the write. */
  readonly number: number
}

/** The key under which the store holds the summary. Clients cannot write an empty key. */
const SUMMARY_KEY = asKey('')
const EMPTY_SUMMARY: Summary = { tombstones: 0, memberEpoch: NO_EPOCH }
/** The writes of one iteration share a record until it has this size. */
const RECORD_BYTES = 1024 * 1024
/** An estimate of the memory that an unsynced write needs beside its key and value. */
const WRITE_OVERHEAD_BYTES = 100
const PAGE_KEYS_MAX = 4096
const NO_EXPIRY = asMillis(0)
/** The store needs an epoch for each entry, but registers do not use it. */
const ENTRY_EPOCH = asEpoch(1)

export class RegisterStore {
  readonly #store: CleanStore
  /** The newest write of each key that is not synced yet. */
  #unsynced = new ShortLivedMap<Key, UnsyncedWrite>()
  /** The batches that are not synced yet, oldest first. */
  readonly #batches: Batch[] = []
  /** The number of the newest record that `takeRecords` has returned. */
  #lastTakenRecord: number
  #durable: number
  /** The number of the newest record that clears. Until it is synced, the store's content is ignored. */
  #lastClearRecord = 0
  #unsyncedBytes = 0
  #summary: Summary
  /** The summary in the store, which covers only the synced records. Null if the store has none. */
  #storedSummary: Summary | null

  constructor(store: CleanStore) {
    this.#store = store
    this.#durable = store.meta.applied.seq
    this.#lastTakenRecord = this.#durable
    const stored = store.get(SUMMARY_KEY)
    this.#storedSummary = stored === null ? null : readSummary(new FieldReader(stored.value))
    this.#summary = this.#storedSummary ?? EMPTY_SUMMARY
  }

  // Reading.

  /** Returns the register with the highest tag, which may not be synced yet. */
  newest(key: Key): TaggedRegister {
    return this.#unsynced.get(key)?.register ?? this.synced(key)
  }

  /** Returns the newest register that a power cut cannot take back. */
  synced(key: Key): TaggedRegister {
    const stored = this.#lastClearRecord > this.#durable ? null : readItem(this.#store, key)
    return stored === null ? UNWRITTEN_REGISTER : decodeStoredRegister(stored.value)
  }

  /**
   * Returns the newest registers after the key `after` in byte order, with the tombstones. The page ends once
   * it has about `bytesMax` bytes.
   */
  page(after: Key | null, bytesMax: number): RegisterScanPage {
    const from = after ?? SUMMARY_KEY
    const options = { prefix: asKey(''), after: from, limit: PAGE_KEYS_MAX, bytesMax }
    const stored = this.#lastClearRecord > this.#durable ? [] : this.#store.scan(options)
    const last = stored.at(-1)?.key ?? null
    const found = new Map(stored.map(({ key, value }) => [key, decodeStoredRegister(value)]))
    for (const { key, register } of this.#unsynced.values())
      if (key > from && (last === null || key <= last)) found.set(key, register)
    const items: KeyedRegister[] = []
    let bytes = 0
    for (const [key, register] of [...found].sort(([a], [b]) => (a < b ? -1 : 1))) {
      items.push({ key, register })
      bytes += key.length + (register.value?.length ?? 0)
      if (bytes >= bytesMax || items.length === PAGE_KEYS_MAX) return { items, next: key }
    }
    return { items, next: last }
  }

  /** The number of synced keys that have a value. */
  get keyCount(): number {
    // The store also counts the tombstones, and the row of the summary.
    const summary = this.#storedSummary
    return this.#store.keyCount - (summary === null ? 0 : summary.tombstones + 1)
  }

  /** The newest epoch in which this replica has served, or `NO_EPOCH` if the store is new or was cleared. */
  get memberEpoch(): Epoch {
    return this.#summary.memberEpoch
  }

  // Durability. The *sync point* of a write is the number of its record. An answer that relies on the write
  // may be sent once `durable` has reached that number.

  /** The number of the newest synced record. */
  get durable(): number {
    return this.#durable
  }

  /** The number of the record that covers every change so far. */
  get syncPoint(): number {
    return this.#batches.at(-1)?.number ?? this.#durable
  }

  /** Returns the number of the record with the newest write of a key, or 0 if that write is synced. */
  syncPointOf(key: Key): number {
    return this.#unsynced.get(key)?.number ?? 0
  }

  /** The approximate memory that unsynced writes use. The protocol must bound it. */
  get unsyncedBytes(): number {
    return this.#unsyncedBytes
  }

  // Writing.

  /** Stores a register if its tag is higher than that of the key's newest one. Returns true if stored. */
  put(key: Key, register: TaggedRegister): boolean {
    const unsynced = this.#unsynced.get(key)
    const old = unsynced?.register ?? this.synced(key)
    if (!isHigherTag(register.tag, old.tag)) return false
    const addedTombstones =
      Number(register.value === null) - Number(old.value === null && old !== UNWRITTEN_REGISTER)
    if (addedTombstones !== 0)
      this.#summary = { ...this.#summary, tombstones: this.#summary.tombstones + addedTombstones }
    const batch = this.#openBatch()
    batch.summary = this.#summary
    const bytes = WRITE_OVERHEAD_BYTES + key.length + (register.value?.length ?? 0)
    batch.bytes += bytes
    this.#unsyncedBytes += bytes
    if (unsynced?.number === batch.number) unsynced.register = register
    else {
      const write = { key, register, number: batch.number }
      batch.writes.push(write)
      this.#unsynced.set(key, write)
    }
    return true
  }

  /** Records that the replica serves in this epoch. The epoch reaches the disk after all earlier writes. */
  setMemberEpoch(memberEpoch: Epoch): void {
    if (memberEpoch === this.memberEpoch) return
    this.#summary = { ...this.#summary, memberEpoch }
    this.#openBatch().summary = this.#summary
  }

  /** Forgets all registers and the member epoch. A restart brings them back until this is synced. */
  clear(): void {
    this.#summary = EMPTY_SUMMARY
    this.#unsynced = new ShortLivedMap()
    this.#lastClearRecord = this.#addBatch({ clears: true }).number
  }

  #openBatch(): Batch {
    const last = this.#batches.at(-1)
    const isOpen = last !== undefined && last.number > this.#lastTakenRecord && last.bytes < RECORD_BYTES
    return isOpen ? last : this.#addBatch({ clears: false })
  }

  #addBatch({ clears }: { readonly clears: boolean }): Batch {
    const batch = { number: this.syncPoint + 1, clears, writes: [], bytes: 0, summary: this.#summary }
    this.#batches.push(batch)
    return batch
  }

  // The log.

  /** Returns the changes since the last call, as records for the log. Call it once in each iteration. */
  takeRecords(): RegisterLogRecord[] {
    const count = this.syncPoint - this.#lastTakenRecord
    this.#lastTakenRecord += count
    return count === 0 ? [] : this.#batches.slice(-count).map(encodeBatch)
  }

  /** Moves the writes of the records up to `number` to the store, because the log has synced them. */
  onDurable(number: number): void {
    for (const batch of this.#batches.splice(0, number - this.#durable)) {
      this.#apply(batch)
      this.#unsyncedBytes -= batch.bytes
      for (const write of batch.writes)
        if (this.#unsynced.get(write.key) === write) this.#unsynced.delete(write.key)
    }
  }

  /** Applies the records that the log had at startup, unless the store has them. Call it before any write. */
  restore(records: readonly RegisterLogRecord[]): void {
    // Whether the records so far give the whole state. They do not if the log was trimmed and the store is
    // lost. The state is then whole again only from a later record that clears.
    let isWhole = true
    let last = this.#durable
    for (const record of records) {
      if (record.number <= last) continue
      const batch = decodeBatch(record)
      isWhole = batch.clears || (isWhole && record.number === last + 1)
      if (isWhole) this.#apply(batch)
      last = record.number
    }
    this.#durable = last
    this.#lastTakenRecord = this.#durable
    this.#summary = this.#storedSummary ?? EMPTY_SUMMARY
    if (!isWhole) this.clear()
  }

  #apply({ number, clears, writes: batchWrites, summary }: Batch): void {
    if (clears) this.#store.clear()
    const writes = batchWrites.map(({ key, register }) => storeWrite(key, encodeStoredRegister(register)))
    if (clears || summary !== this.#storedSummary)
      writes.push(storeWrite(SUMMARY_KEY, encodeSummary(summary)))
    this.#store.apply({ epoch: ENTRY_EPOCH, seq: asSeq(number), origin: null, writes, sessions: null })
    this.#storedSummary = summary
    this.#durable = number
  }
}

const storeWrite = (key: Key, value: Uint8Array): KeyWrite => ({ key, value, expiresAtWallMs: NO_EXPIRY })

function encodeSummary({ tombstones, memberEpoch }: Summary): Uint8Array {
  const writer = beginPayload()
  writer.count(tombstones)
  writer.count(memberEpoch)
  return writer.end().slice()
}

const readSummary = (reader: FieldReader): Summary => ({
  tombstones: reader.count(),
  memberEpoch: asEpoch(reader.count()),
})

function encodeBatch({ number, clears, writes, summary }: Batch): RegisterLogRecord {
  const writer = beginPayload()
  writer.flag(clears)
  writer.count(summary.tombstones)
  writer.count(summary.memberEpoch)
  for (const { key, register } of writes) {
    writer.key(key)
    encodeRegisterFields(writer, register)
  }
  return { number, payload: writer.end() }
}

function decodeBatch({ number, payload }: RegisterLogRecord): Batch {
  const reader = new FieldReader(payload)
  const clears = reader.flag()
  const summary = readSummary(reader)
  const writes: UnsyncedWrite[] = []
  while (!reader.done) writes.push({ key: reader.key(), register: decodeRegisterFields(reader), number })
  return { number, clears, writes, bytes: 0, summary }
}
