/**
 * A *run* holds items in the order of their keys, in one buffer. Joins, repairs, scrubs and backups read a
 * store in runs, so they need no object for a row (docs/internals/damage.md). Each item is:
 *
 *     key length (4) | row length (4) | constant byte | key | row (`row-layout.ts`)
 *
 * The row is the one in the store's file. So its checksums travel from the sender's file to the receiver's.
 */
import { copyRange, viewOf } from '../byte-ranges.ts'
import { CodecError, latin1 } from '../codec/field-reader.ts'
import type { VersionedValue } from '../commands.ts'
import { concatBytes } from '../concat-bytes.ts'
import { asKey, asMillis, asVersion, type Key, type Millis, type Version } from '../ids.ts'
import { isNonNegativeSafeInteger, isValidMillis } from '../limits.ts'
import { crcChangeAfter, crcOfRange } from './crc32.ts'
import {
  EXPIRY_OFFSET,
  FIRST_KEY_BYTE,
  hasSoundKeyAt,
  hasSoundPayloadAt,
  ITEMS_DATABASE,
  keyChecksum,
  LARGE_ROW_BYTES,
  PAYLOAD_OFFSET,
  ROW_CHECKSUM_OFFSET,
  restOffset,
  VALUE_OFFSET,
  VERSION_OFFSET,
} from './row-layout.ts'

type Item = { readonly key: Key } & VersionedValue

const ROW_LENGTH_OFFSET = 4
const KEY_OFFSET = 9
/** The size of an item in a run, apart from its key and its value. */
const RUN_OVERHEAD_BYTES = KEY_OFFSET + VALUE_OFFSET

/** A run never changes. Its methods name an item by its index. */
export class RowRun implements Iterable<Item> {
  readonly bytes: Uint8Array
  readonly #view: DataView
  /** The offset of each item, and then the end of the last one. */
  readonly #starts: number[] = [0]

  /** @throws {CodecError} the bytes end within an item. */
  constructor(bytes: Uint8Array) {
    const view = viewOf(bytes)
    this.bytes = bytes
    this.#view = view
    let at = 0
    while (at + RUN_OVERHEAD_BYTES <= bytes.length) {
      at += KEY_OFFSET + view.getUint32(at, true) + view.getUint32(at + ROW_LENGTH_OFFSET, true)
      this.#starts.push(at)
    }
    if (at !== bytes.length) throw new CodecError('a run of rows is cut off')
  }

  /**
   * Reads a run that another process has sent. It checks all but the checksums (`isSound`).
   * @throws {CodecError} no store has such rows.
   */
  static decode(bytes: Uint8Array): RowRun {
    const run = new RowRun(bytes)
    for (let i = 0; i < run.count; i++) {
      const isWellFormed =
        bytes[run.keyOffset(i) - 1] === FIRST_KEY_BYTE &&
        run.valueOffset(i) <= run.endOffset(i) &&
        isNonNegativeSafeInteger(run.versionAt(i)) &&
        isValidMillis(run.expiryAt(i))
      if (!isWellFormed) throw new CodecError('a run has a malformed row')
    }
    if (!run.isInOrder()) throw new CodecError('the rows of a run are out of order')
    return run
  }

  /** Builds a run of items that are in the order of their keys, and computes their checksums. */
  static of(items: Iterable<Item>, { withoutValues = false } = {}): RowRun {
    const builder = new RowRunBuilder({ withoutValues })
    for (const item of items) builder.addItem(item.key, item)
    return builder.end()
  }

  static concat(runs: readonly RowRun[]): RowRun {
    return (runs.length === 1 && runs[0]) || new RowRun(concatBytes(runs.map(({ bytes }) => bytes)))
  }

  get view(): DataView {
    return this.#view
  }

  get count(): number {
    return this.#starts.length - 1
  }

  /** The total size of the keys and values. */
  get contentBytes(): number {
    return this.bytes.length - this.count * RUN_OVERHEAD_BYTES
  }

  /** Null if the run is empty. */
  get lastKey(): Key | null {
    return this.count === 0 ? null : this.keyAt(this.count - 1)
  }

  // An item's key, row and value begin at these offsets of `bytes`. The key ends where the row begins.

  keyOffset(index: number): number {
    return (this.#starts[index] as number) + KEY_OFFSET
  }

  rowOffset(index: number): number {
    const at = this.#starts[index] as number
    return at + KEY_OFFSET + this.#view.getUint32(at, true)
  }

  valueOffset(index: number): number {
    return this.rowOffset(index) + VALUE_OFFSET
  }

  endOffset(index: number): number {
    return this.#starts[index + 1] as number
  }

  keyAt(index: number): Key {
    return asKey(latin1(this.bytes, this.keyOffset(index), this.rowOffset(index)))
  }

  versionAt(index: number): Version {
    return asVersion(this.#view.getFloat64(this.rowOffset(index) + VERSION_OFFSET, true))
  }

  expiryAt(index: number): Millis {
    return asMillis(this.#view.getFloat64(this.rowOffset(index) + EXPIRY_OFFSET, true))
  }

  /** Returns the row checksum, which covers the key, the version, the expiry time and the value. */
  checksumAt(index: number): number {
    return this.#view.getInt32(this.rowOffset(index) + ROW_CHECKSUM_OFFSET, true)
  }

  /** Decodes an item. Its value is a view of the run. */
  itemAt(index: number): Item {
    return {
      key: this.keyAt(index),
      value: this.bytes.subarray(this.valueOffset(index), this.endOffset(index)),
      version: this.versionAt(index),
      expiresAtWallMs: this.expiryAt(index),
    }
  }

  *[Symbol.iterator](): Generator<Item, void> {
    for (let i = 0; i < this.count; i++) yield this.itemAt(i)
  }

  toJSON(): Item[] {
    return [...this]
  }

  /** Returns the number of items whose keys are at most `key`. */
  countUpTo(key: Key): number {
    let low = 0
    let high = this.count
    while (low < high) {
      const middle = (low + high) >>> 1
      if (this.keyAt(middle) <= key) low = middle + 1
      else high = middle
    }
    return low
  }

  /** Returns the index of a key, or -1. */
  indexOf(key: Key): number {
    const index = this.countUpTo(key) - 1
    return index >= 0 && this.keyAt(index) === key ? index : -1
  }

  /** Returns a run of the items that pass the test. */
  filter(isWanted: (index: number) => boolean): RowRun {
    const parts: Uint8Array[] = []
    let from = 0
    for (let i = 0; i < this.count; i++) {
      if (isWanted(i)) continue
      parts.push(this.bytes.subarray(from, this.#starts[i]))
      from = this.endOffset(i)
    }
    return from === 0 ? this : new RowRun(concatBytes([...parts, this.bytes.subarray(from)]))
  }

  /** Whether each key is greater than the one before it. */
  isInOrder(): boolean {
    const { bytes } = this
    for (let i = 1; i < this.count; i++) {
      const beforeEnd = this.rowOffset(i - 1)
      const end = this.rowOffset(i)
      let before = this.keyOffset(i - 1)
      let at = this.keyOffset(i)
      for (; before < beforeEnd && at < end && bytes[before] === bytes[at]; before++) at++
      if (at === end || (before < beforeEnd && (bytes[before] as number) > (bytes[at] as number)))
        return false
    }
    return true
  }

  /** Whether all rows match their checksums. */
  isSound(): boolean {
    const view = this.#view
    for (let i = 0; i < this.count; i++) {
      const at = this.rowOffset(i)
      const end = this.endOffset(i)
      const keyCrc = crcOfRange(view, this.keyOffset(i) - 1, at, ITEMS_DATABASE)
      if (!hasSoundKeyAt(view, at, end, keyCrc) || !hasSoundPayloadAt(view, at, end)) return false
    }
    return true
  }
}

export const NO_ROWS = new RowRun(new Uint8Array(0))

/** A builder's buffer begins small, because many runs are, and then grows by a large factor. */
const BUFFER = { firstBytes: 1280, growth: 4 }

/** Builds a run. The caller adds the items in the order of their keys. */
export class RowRunBuilder {
  readonly withoutValues: boolean
  readonly #limit: number
  readonly #bytesMax: number
  count = 0
  #countedBytes = 0
  #view = new DataView(new ArrayBuffer(BUFFER.firstBytes))
  #usedBytes = 0
  /** Where the key and the row of the newest item begin. */
  #keyAt = 0
  #rowAt = 0

  /**
   * @param options.withoutValues - whether the values are left out. The checksums still cover them.
   * @param options.limit - the number of items with which the run is full.
   * @param options.bytesMax - the size of keys and values with which it is full. Without values, a large row
   * counts as only `LARGE_ROW_BYTES`, so that a run of such rows still has dozens.
   */
  constructor({ withoutValues = false, limit = Infinity, bytesMax = Infinity } = {}) {
    this.withoutValues = withoutValues
    this.#limit = limit
    this.#bytesMax = bytesMax
  }

  get isFull(): boolean {
    return this.count >= this.#limit || (this.count > 0 && this.#countedBytes >= this.#bytesMax)
  }

  /** The key of the newest item. */
  get lastKey(): Key {
    return asKey(latin1(new Uint8Array(this.#view.buffer), this.#keyAt, this.#rowAt))
  }

  /** Adds an item, and computes its checksums. */
  addItem(key: Key, { value, version, expiresAtWallMs }: VersionedValue): void {
    const rowBytes = VALUE_OFFSET + value.length
    const view = this.#beginItem(key.length, rowBytes)
    this.#setKey(key)
    const at = this.#rowAt
    const valueView = viewOf(value)
    view.setFloat64(at + VERSION_OFFSET, version, true)
    view.setFloat64(at + EXPIRY_OFFSET, expiresAtWallMs, true)
    if (!this.withoutValues) copyRange(valueView, 0, value.length, view, at + VALUE_OFFSET)
    const keyCrc = this.#newestKeyCrc()
    const headerCrc = crcOfRange(view, at + PAYLOAD_OFFSET, at + VALUE_OFFSET, keyCrc)
    view.setInt32(at, keyChecksum(view, at, at + rowBytes, keyCrc), true)
    view.setInt32(at + ROW_CHECKSUM_OFFSET, crcOfRange(valueView, 0, value.length, headerCrc), true)
  }

  /** Adds the row of an item with the checksums that it has. It is the first `rowBytes` bytes of `row`. */
  addRow(key: Key, row: DataView, rowBytes: number): void {
    const view = this.#beginItem(key.length, rowBytes)
    this.#setKey(key)
    copyRange(row, 0, this.#usedBytes - this.#rowAt, view, this.#rowAt)
  }

  /** Adds a row like `addRow`, whose key is the range from `keyAt` to `keyEnd` of `key`. */
  copyRow(key: DataView, keyAt: number, keyEnd: number, row: DataView, rowBytes: number): void {
    const view = this.#beginItem(keyEnd - keyAt, rowBytes)
    copyRange(key, keyAt, keyEnd, view, this.#keyAt)
    copyRange(row, 0, this.#usedBytes - this.#rowAt, view, this.#rowAt)
  }

  /**
   * Converts the checksums of the newest row, which was stored under another key than its own. The value is
   * not read, so a damaged one still fails the new checksum.
   */
  convertChecksums(rowBytes: number): void {
    const view = this.#view
    const at = this.#rowAt
    const ofKey = keyChecksum(view, at, at + rowBytes, this.#newestKeyCrc())
    this.#flipRowChecksum(crcChangeAfter(rowBytes - restOffset(rowBytes), ofKey ^ view.getInt32(at, true)))
    view.setInt32(at, ofKey, true)
  }

  /** Inverts the checksum of the newest row, so that the row differs from a sound copy. */
  markDamaged(): void {
    this.#flipRowChecksum(-1)
  }

  end(): RowRun {
    return new RowRun(new Uint8Array(this.#view.buffer, 0, this.#usedBytes))
  }

  #flipRowChecksum(bits: number): void {
    const at = this.#rowAt + ROW_CHECKSUM_OFFSET
    this.#view.setInt32(at, this.#view.getInt32(at, true) ^ bits, true)
  }

  #newestKeyCrc(): number {
    return crcOfRange(this.#view, this.#keyAt - 1, this.#rowAt, ITEMS_DATABASE)
  }

  #setKey(key: Key): void {
    for (let i = 0; i < key.length; i++) this.#view.setUint8(this.#keyAt + i, key.charCodeAt(i))
  }

  /** Writes an item up to its key, and makes room for its key and its row. Returns the view of the buffer. */
  #beginItem(keyBytes: number, rowBytes: number): DataView {
    const at = this.#usedBytes
    const keyAt = at + KEY_OFFSET
    const keptBytes = this.withoutValues ? VALUE_OFFSET : rowBytes
    this.#keyAt = keyAt
    this.#rowAt = keyAt + keyBytes
    this.#usedBytes = this.#rowAt + keptBytes
    this.count++
    const contentBytes = keyBytes + rowBytes - VALUE_OFFSET
    this.#countedBytes += this.withoutValues ? Math.min(contentBytes, LARGE_ROW_BYTES) : contentBytes
    if (this.#usedBytes > this.#view.byteLength) {
      const larger = new DataView(new ArrayBuffer(Math.max(this.#usedBytes, BUFFER.growth * at)))
      copyRange(this.#view, 0, at, larger, 0)
      this.#view = larger
    }
    const view = this.#view
    view.setUint32(at, keyBytes, true)
    view.setUint32(at + ROW_LENGTH_OFFSET, keptBytes, true)
    view.setUint8(keyAt - 1, FIRST_KEY_BYTE)
    return view
  }
}
