import type { ExpiryIndexEntry, ItemReadMode, StoredItem } from '../../chain/store/clean-store.ts'
import { KEYS_ONLY_EMPTY_VALUE } from '../../chain/store/empty-value.ts'
import { mayBeCollectionRoot } from '../../protocol/collections.ts'
import type { VersionedValue } from '../../protocol/commands.ts'
import { asKey, asMillis, asVersion, type Key, type Millis, type Version } from '../../protocol/ids.ts'
import {
  EXPIRY_OFFSET,
  PAYLOAD_OFFSET,
  VALUE_OFFSET,
  VERSION_OFFSET,
} from '../../protocol/rows/row-layout.ts'
import type { RowRunBuilder } from '../../protocol/rows/row-run.ts'
import { SlabAllocator } from '../../protocol/slab.ts'
import { checkPayload, type RowsToCopy, type StoredRow } from './checked-database.ts'
import type { EncodedWriteBatch } from './encoded-write-batch.ts'
import { OrderedTable, type RowSource } from './ordered-table.ts'
import { decodeOrderedNumber, encodeOrderedNumber, isLongKey, ORDERED_NUMBER_BYTES } from './physical-keys.ts'
import { hasSoundPayload, isLargeRow, viewOfRow } from './row-checksums.ts'

/** The items in a store's file, as they are now or as a snapshot sees them. */
export interface ItemRows {
  /** Yields all rows in byte order, beginning at the key `start`. `decodeItemRow` decodes a row. */
  from(start: Key): Generator<StoredRow, void>
  /** Copies some of the rows that `from` would yield next (`CheckedDatabase.copyRows`). */
  copyRows(run: RowRunBuilder, range: RowsToCopy): void
}

/**
 * The clean versions in LMDB. Reads are synchronous, and copy the value, because the next read reuses LMDB's
 * memory. Writes are only encoded here, and are applied with their transaction. Every read throws a
 * `DamagedRowError` rather than return or skip a damaged row.
 */
export class LmdbItemTable implements ItemRows {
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
  header(key: Key): { version: Version; expiresAtWallMs: Millis } | null {
    const bytes = this.#table.get(key)
    if (bytes === undefined) return null
    if (!isLargeRow(bytes)) checkPayload('items', bytes, key)
    return { version: versionIn(bytes), expiresAtWallMs: expiryIn(bytes) }
  }

  /** Whether a write to this key would replace a row, sound or not. It never throws. */
  hasRow(key: Key): boolean {
    return this.#table.hasRow(key)
  }

  from(start: Key, source?: RowSource): Generator<StoredRow, void> {
    return this.#table.from(start, source)
  }

  copyRows(run: RowRunBuilder, range: RowsToCopy): void {
    this.#table.copyRows(run, range)
  }

  static put(key: Key, item: VersionedValue, writes: EncodedWriteBatch): void {
    const payload = OrderedTable.reserve(
      'items',
      key,
      VALUE_OFFSET - PAYLOAD_OFFSET + item.value.length,
      writes,
    )
    payload.writeDoubleLE(item.version, VERSION_OFFSET - PAYLOAD_OFFSET)
    payload.writeDoubleLE(item.expiresAtWallMs, EXPIRY_OFFSET - PAYLOAD_OFFSET)
    payload.set(item.value, VALUE_OFFSET - PAYLOAD_OFFSET)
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

/** Checks a row, and adds it to a run. In a run without values, a damaged value is no error. */
export function addItemRow(run: RowRunBuilder, { key, value }: StoredRow): void {
  if (!run.withoutValues) checkPayload('items', value, asKey(key))
  run.addRow(asKey(key), viewOfRow(value), value.length)
  if (isLongKey(key)) run.convertChecksums(value.length)
  if (run.withoutValues && !isLargeRow(value) && !hasSoundPayload(value)) run.markDamaged()
}

const versionIn = (bytes: Buffer) => asVersion(viewOfRow(bytes).getFloat64(VERSION_OFFSET, true))
const expiryIn = (bytes: Buffer) => asMillis(viewOfRow(bytes).getFloat64(EXPIRY_OFFSET, true))
const valueIn = (bytes: Buffer) => slab.copy(viewOfRow(bytes), VALUE_OFFSET, bytes.length - VALUE_OFFSET)

const slab = new SlabAllocator()
