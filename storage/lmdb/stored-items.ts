import { crc32 } from 'node:zlib'
import type {
  ExpiryIndexEntry,
  ItemReadMode,
  RowChecksum,
  StoredItem,
} from '../../chain/store/clean-store.ts'
import { KEYS_ONLY_EMPTY_VALUE } from '../../chain/store/memory-store.ts'
import { mayBeCollectionRoot } from '../../protocol/collections.ts'
import type { VersionedValue } from '../../protocol/commands.ts'
import { asKey, asMillis, asSeq, type Key, type Millis, type Seq } from '../../protocol/ids.ts'
import { SlabAllocator } from '../../protocol/slab.ts'
import { checkPayload, type StoredRow } from './checked-database.ts'
import type { EncodedWriteBatch } from './encoded-write-batch.ts'
import { OrderedTable, type RowSource } from './ordered-table.ts'
import { decodeOrderedNumber, encodeOrderedNumber, ORDERED_NUMBER_BYTES } from './physical-keys.ts'
import {
  hasSoundPayload,
  isLargeRow,
  PAYLOAD_OFFSET,
  type ROW_LAYOUT,
  storedRowChecksum,
  viewOfRow,
} from './row-checksums.ts'

/**
 * An item's *header* is its version and its expiry time. It precedes the value in a row. The type makes sure
 * that the key checksum of a large row covers exactly the header.
 */
const ITEM_HEADER_BYTES: typeof ROW_LAYOUT.itemHeaderBytes = 16
const EXPIRY_OFFSET = 8
const VALUE_OFFSET = PAYLOAD_OFFSET + ITEM_HEADER_BYTES

/**
 * The clean versions in LMDB. Reads are synchronous, and copy the value, because the next read reuses LMDB's
 * memory. Writes are only encoded here, and are applied with their transaction. Every read throws a
 * `DamagedRowError` rather than return or skip a damaged row.
 */
export class LmdbItemTable {
  readonly #table: OrderedTable

  constructor(table: OrderedTable) {
    this.#table = table
  }

  get(key: Key, mode?: ItemReadMode): VersionedValue | null {
    const bytes = this.#table.get(key)
    if (bytes === undefined) return null
    // The key checksum of a large row has covered all but the value.
    const skipsValue =
      mode === 'without-value' &&
      isLargeRow(bytes) &&
      !mayBeCollectionRoot(bytes.subarray(VALUE_OFFSET, bytes.length))
    if (!skipsValue) checkPayload('items', bytes, key)
    const value = skipsValue ? KEYS_ONLY_EMPTY_VALUE : valueIn(bytes)
    return { value, version: versionIn(bytes), expiresAtWallMs: expiryIn(bytes) }
  }

  /** Size of the pages in use. */
  get bytes(): number {
    return this.#table.bytes
  }

  /** Reads only the version and the expiry time. In a large row, the key checksum has covered them. */
  header(key: Key): { version: Seq; expiresAtWallMs: Millis } | null {
    const bytes = this.#table.get(key)
    if (bytes === undefined) return null
    if (!isLargeRow(bytes)) checkPayload('items', bytes, key)
    return { version: versionIn(bytes), expiresAtWallMs: expiryIn(bytes) }
  }

  /** Whether a write to this key would replace a row, sound or not. It never throws. */
  hasRow(key: Key): boolean {
    return this.#table.hasRow(key)
  }

  /** Yields all rows in byte order, beginning at the key `start`. `decodeItemRow` decodes a row. */
  from(start: Key, source?: RowSource): Generator<StoredRow, void> {
    return this.#table.from(start, source)
  }

  static put(key: Key, item: VersionedValue, writes: EncodedWriteBatch): void {
    const bytes = OrderedTable.reserve('items', key, ITEM_HEADER_BYTES + item.value.length, writes)
    bytes.writeDoubleLE(item.version, 0)
    bytes.writeDoubleLE(item.expiresAtWallMs, EXPIRY_OFFSET)
    bytes.set(item.value, ITEM_HEADER_BYTES)
  }

  static remove(key: Key, writes: EncodedWriteBatch): void {
    OrderedTable.remove('items', key, writes)
  }
}

/** An index of the keys that expire: eight bytes of time, then the key. */
export class LmdbExpiryIndex {
  readonly #table: OrderedTable

  constructor(table: OrderedTable) {
    this.#table = table
  }

  static put(key: Key, at: Millis, writes: EncodedWriteBatch): void {
    OrderedTable.reserve('expiries', encodeOrderedNumber(at) + key, 0, writes)
  }

  static remove(key: Key, at: Millis, writes: EncodedWriteBatch): void {
    OrderedTable.remove('expiries', encodeOrderedNumber(at) + key, writes)
  }

  /**
   * Yields the keys that have expired at `wallMs`, in the order of their expiry, starting at `from`.
   *
   * @param onDamaged - gets each key whose row fails only its row checksum. The key is still yielded,
   * because the key checksum covers everything that a row of this index holds.
   */
  *until(
    wallMs: Millis,
    from: ExpiryIndexEntry,
    onDamaged?: (key: Key) => void,
  ): Generator<ExpiryIndexEntry, void> {
    for (const { key, value } of this.#table.from(encodeOrderedNumber(from.at) + from.key)) {
      const due = { key: asKey(key.slice(ORDERED_NUMBER_BYTES)), at: asMillis(decodeOrderedNumber(key)) }
      if (!hasSoundPayload(value)) onDamaged?.(due.key)
      if (due.at > wallMs) return
      yield due
    }
  }
}

/** Checks a row, and copies its item. The key checksum of a large row covers all but the value. */
export function decodeItemRow({ key, value }: StoredRow, keysOnly: boolean): StoredItem {
  if (!keysOnly || !isLargeRow(value)) checkPayload('items', value, asKey(key))
  return {
    key: asKey(key),
    value: keysOnly ? KEYS_ONLY_EMPTY_VALUE : valueIn(value),
    version: versionIn(value),
    expiresAtWallMs: expiryIn(value),
  }
}

/**
 * Returns the checksum that is stored in a row. For a damaged small row it returns the inverted checksum, so
 * that the row differs from a sound copy and is replaced.
 */
export function checksumOfRow({ key, value }: StoredRow): RowChecksum {
  const stored = storedRowChecksum(value)
  const checksum = isLargeRow(value) || hasSoundPayload(value) ? stored : ~stored
  return { key: asKey(key), version: versionIn(value), checksum }
}

/** Returns the checksum that an item's row will have in the file. */
export function checksumOfItem(
  key: Key,
  value: Uint8Array,
  { version, expiresAtWallMs }: Omit<VersionedValue, 'value'>,
): RowChecksum {
  const header = Buffer.allocUnsafe(ITEM_HEADER_BYTES)
  header.writeDoubleLE(version, 0)
  header.writeDoubleLE(expiresAtWallMs, EXPIRY_OFFSET)
  const headerChecksum = crc32(header, OrderedTable.checksumOfKey('items', key) >>> 0)
  return { key, version, checksum: (value.length === 0 ? headerChecksum : crc32(value, headerChecksum)) | 0 }
}

const versionIn = (bytes: Buffer) => asSeq(viewOfRow(bytes).getFloat64(PAYLOAD_OFFSET, true))
const expiryIn = (bytes: Buffer) =>
  asMillis(viewOfRow(bytes).getFloat64(PAYLOAD_OFFSET + EXPIRY_OFFSET, true))
const valueIn = (bytes: Buffer) => copyOf(bytes, VALUE_OFFSET)

const LOOP_COPY_BYTES_MAX = 256
const slab = new SlabAllocator()

function copyOf(bytes: Buffer, from: number): Uint8Array {
  const length = bytes.length - from
  // For a short value, a loop is faster than the native `copy`.
  if (length <= LOOP_COPY_BYTES_MAX) return slab.copySmall(viewOfRow(bytes), from, length)
  const copy = slab.allocate(length)
  bytes.copy(copy, 0, from, bytes.length)
  return copy
}
