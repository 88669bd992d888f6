import type { WriteInPlace } from '../../../protocol/codec/entry-batch.ts'
import type { VersionedValue } from '../../../protocol/commands.ts'
import type { Key, Version } from '../../../protocol/ids.ts'
import { type AnyKey, KeyBytes, keyAsBytes } from '../../../protocol/key-bytes.ts'
import type { RowRun } from '../../../protocol/rows/row-run.ts'
import { KEYS_ONLY_EMPTY_VALUE } from '../empty-value.ts'
import { firstSlot, nextSlot, TableIndex } from './table-index.ts'
import { RECORD_ALIGNMENT, type Segment, type SegmentOwner, type TableMemory } from './table-memory.ts'
import { type ItemInPlace, recordBytes, TABLE_VALUE_BYTES_MAX, TableRecord } from './table-record.ts'

/** A table compacts a segment instead of growing while less than this share of its memory is live. */
const LIVE_SHARE_MIN = 0.7
/** If the budget has no room, it also compacts a segment that is live up to this share. */
const COMPACTED_SHARE_MAX = 0.85
/** Records have 16 bits for the length of a key. No valid key comes near that. */
const KEY_LENGTH_MAX = 0xffff
const NO_CHUNK = new KeyBytes(new Uint8Array(0))

/**
 * Keeps the newest version of a store's items as bytes outside the JavaScript heap
 * (docs/internals/storage.md). The store passes on every write, so a record is never stale. A key without a
 * record is *absent* if the table is complete, and otherwise *unknown*.
 */
export class ByteTable implements SegmentOwner {
  readonly memory: TableMemory
  /** Whether the table has a record for each item of its store. */
  isComplete = false
  /** Counts the occasions on which the table has lost or missed an item. */
  lossCount = 0
  readonly #index: TableIndex
  readonly #segments = new Set<Segment>()
  /** The segment to which records are added. */
  #current: Segment | null = null
  #liveBytes = 0
  /** Whether the last search for a segment to compact was in vain, and no record has died since. */
  #isCompact = false
  readonly #record = new TableRecord(NO_CHUNK)

  constructor(memory: TableMemory) {
    this.memory = memory
    this.#index = new TableIndex(memory)
  }

  get count(): number {
    return this.#index.count
  }

  /** The memory of the records, without the index. */
  get bytes(): number {
    return this.#segments.size * this.memory.geometry.segmentBytes
  }

  /**
   * Looks up a key. The result is valid only until the next call of this table.
   * @returns the record, null if the key is absent, or undefined if it is unknown.
   */
  find(key: AnyKey): TableRecord | null | undefined {
    const bytes = keyAsBytes(key)
    if (this.#search(bytes, bytes.hash(this.memory.seed)) !== 0) return this.#record
    // Mutant: table-says-absent-while-incomplete
    return this.isComplete ? null : undefined
  }

  /** Follows a write or deletion of the store. Without room, the key becomes unknown. */
  write(write: WriteInPlace, version: Version): void {
    const key = keyAsBytes(write.key)
    const hash = key.hash(this.memory.seed)
    const old = this.#search(key, hash)
    const item = write.bytes === null ? null : (write as ItemInPlace)
    if (old !== 0 && item !== null && this.#record.size === recordBytes(key, item, version))
      return this.#record.write(key, item, version)
    // Mutant: table-keeps-old-record
    if (old !== 0) this.#remove(hash, old)
    // Mutant: table-drops-write-silently
    if (item !== null && !this.#add(key, hash, item, version)) this.noteLoss()
  }

  /**
   * Adds an item that was just read from the store, because its value is not here. No record moves, so values
   * that the reader has borrowed stay valid. Without room, the item is left out, and `TableMemory.trim` makes
   * some.
   */
  admit(key: Key, { value, version, expiresAtWallMs }: VersionedValue): void {
    // A value that was not read counts as too long, so that only the header is kept.
    // Mutant: table-admits-empty-stand-in
    const to = value === KEYS_ONLY_EMPTY_VALUE ? TABLE_VALUE_BYTES_MAX + 1 : value.length
    const item = { bytes: value, from: 0, to, expiresAtWallMs }
    const bytes = keyAsBytes(key)
    if (!this.#makeRoom(bytes, recordBytes(bytes, item, version), 'moves-nothing')) {
      this.memory.isRoomWanted = true
      return
    }
    const hash = bytes.hash(this.memory.seed)
    const old = this.#search(bytes, hash)
    this.#append(bytes, hash, item, version)
    if (old !== 0) this.#remove(hash, old)
  }

  /** Adds those items of a run that are unknown here. The run must have the store's present items. */
  addRun(run: RowRun): void {
    const key = new KeyBytes(run.bytes, run.view)
    for (let i = 0; i < run.count; i++) {
      const hash = key.select(run.keyOffset(i), run.rowOffset(i)).hash(this.memory.seed)
      if (this.#search(key, hash) !== 0) continue
      const expiresAtWallMs = run.expiryAt(i)
      const item = { bytes: run.bytes, from: run.valueOffset(i), to: run.endOffset(i), expiresAtWallMs }
      if (!this.#add(key, hash, item, run.versionAt(i))) return this.noteLoss()
    }
  }

  /** Notes that the store has an item which this table may lack. */
  noteLoss(): void {
    this.isComplete = false
    this.lossCount++
  }

  /** Makes a key unknown. */
  forget(key: AnyKey): void {
    const bytes = keyAsBytes(key)
    const hash = bytes.hash(this.memory.seed)
    const address = this.#search(bytes, hash)
    if (address !== 0) this.#remove(hash, address)
    this.noteLoss()
  }

  /** Makes all keys unknown, and releases the memory. */
  forgetAll(): void {
    for (const segment of this.#segments) this.#release(segment)
    this.#index.clear()
    this.#liveBytes = 0
    this.noteLoss()
  }

  /** Follows the emptying of the store. */
  clear(): void {
    this.forgetAll()
    this.isComplete = true
  }

  evict(segment: Segment): void {
    // Mutant: table-complete-after-eviction
    if (segment.liveBytes > 0) this.noteLoss()
    this.#visitLiveRecords(segment, (hash, address) => this.#index.remove(hash, address))
    this.#liveBytes -= segment.liveBytes
    this.#release(segment)
  }

  /** Returns the address of a key's record, and selects that record. Returns 0 if there is none. */
  #search(key: KeyBytes, hash: number): number {
    const slots = this.#index.slotsFor(hash)
    for (let slot = firstSlot(slots, hash); ; slot = nextSlot(slots, slot)) {
      const address = slots[slot + 1] as number
      if (address === 0 || (slots[slot] === hash && this.#select(address).hasKey(key))) return address
    }
  }

  #select(address: number): TableRecord {
    return this.#record.select(this.memory.chunkAt(address), this.memory.offsetAt(address))
  }

  /** @returns false if there is no room. */
  #add(key: KeyBytes, hash: number, item: ItemInPlace, version: Version): boolean {
    const hasRoom = this.#makeRoom(key, recordBytes(key, item, version), 'may-compact')
    if (hasRoom) this.#append(key, hash, item, version)
    return hasRoom
  }

  /** Tries to give the current segment room for a record. */
  #makeRoom(key: KeyBytes, size: number, mode: 'may-compact' | 'moves-nothing'): boolean {
    const { segmentBytes } = this.memory.geometry
    if (size > segmentBytes || key.length > KEY_LENGTH_MAX) return false
    if (this.#current !== null && this.#current.usedBytes + size <= segmentBytes) return true
    const next = mode === 'may-compact' ? this.#compactOrTake(size) : this.memory.take(this)
    if (next === null) return false
    this.#segments.add(next)
    this.#current = next
    return true
  }

  #append(key: KeyBytes, hash: number, item: ItemInPlace, version: Version): void {
    const segment = this.#current as Segment
    const address = segment.address + segment.usedBytes / RECORD_ALIGNMENT
    const record = this.#select(address)
    record.write(key, item, version)
    const { size } = record
    segment.usedBytes += size
    segment.liveBytes += size
    this.#liveBytes += size
    this.#index.add(hash, address)
  }

  #remove(hash: number, address: number): void {
    const { size } = this.#select(address)
    const segment = this.memory.segmentAt(address)
    this.#record.markDead()
    this.#index.remove(hash, address)
    segment.liveBytes -= size
    this.#liveBytes -= size
    if (segment.liveBytes === 0) this.#release(segment)
    else if (segment.liveBytes <= COMPACTED_SHARE_MAX * this.memory.geometry.segmentBytes)
      this.#isCompact = false
  }

  #release(segment: Segment): void {
    this.#segments.delete(segment)
    this.memory.release(segment)
    if (this.#current === segment) this.#current = null
  }

  /** Returns a segment with room for a record of this size, or null if there is none. */
  #compactOrTake(size: number): Segment | null {
    const isSparse = this.#liveBytes < LIVE_SHARE_MIN * this.bytes
    if (isSparse) return this.#compactEmptiest(size) ?? this.memory.take(this)
    return this.memory.take(this) ?? this.#compactEmptiest(size)
  }

  /** Moves the live records of the emptiest segment to its start, if that makes room for `size` bytes. */
  #compactEmptiest(size: number): Segment | null {
    if (this.#isCompact) return null
    const { segmentBytes } = this.memory.geometry
    let emptiest: Segment | null = null
    for (const one of this.#segments) if (one.liveBytes < (emptiest?.liveBytes ?? Infinity)) emptiest = one
    if (emptiest === null || emptiest.liveBytes + size > segmentBytes) return null
    this.#isCompact = emptiest.liveBytes > COMPACTED_SHARE_MAX * segmentBytes
    if (this.#isCompact) return null
    let to = emptiest.address
    this.#visitLiveRecords(emptiest, (hash, from) => {
      this.#record.moveTo(this.memory.offsetAt(to))
      this.#index.move(hash, { from, to })
      to += this.#record.size / RECORD_ALIGNMENT
    })
    emptiest.usedBytes = emptiest.liveBytes
    return emptiest
  }

  /** Selects each live record of a segment in turn. */
  #visitLiveRecords(segment: Segment, visit: (hash: number, address: number) => void): void {
    const end = segment.address + segment.usedBytes / RECORD_ALIGNMENT
    for (let address = segment.address; address < end;) {
      const record = this.#select(address)
      const next = address + record.size / RECORD_ALIGNMENT
      if (!record.isDead) visit(record.key.hash(this.memory.seed), address)
      address = next
    }
  }
}
