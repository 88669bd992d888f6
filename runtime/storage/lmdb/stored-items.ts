import type { Database, RootDatabase, RootDatabaseOptions } from 'lmdb'
import type { StoredItem } from '../../../chain/clean-store.ts'
import type { Due } from '../../../chain/memory-store.ts'
import type { Versioned } from '../../../protocol/commands.ts'
import { asKey, asMillis, asSeq, type Key, type Millis, type Seq } from '../../../protocol/ids.ts'
import {
  groupOf,
  isLong,
  isLongPhysical,
  ORDERED_NUMBER_BYTES,
  orderedNumber,
  PHYSICAL_KEY_ENCODER,
  type PhysicalKey,
  physicalKey,
  readOrderedNumber,
} from './physical-keys.ts'
import type { DatabaseName, PreparedWrites } from './prepared-writes.ts'

/**
 * Version and expiry stand before the value. A long key, with its length, stands between them and the value.
 */
const STAMP_BYTES = 16
const EMPTY = Buffer.alloc(0)

/** A sub-database of byte strings. */
type BinaryDatabase = Database<Uint8Array, PhysicalKey>

/** The library does not export this type by name. */
export type Transaction = ReturnType<RootDatabase['useReadTransaction']>

/** This encoder lets a cursor hand out the library's own buffer. Otherwise it allocates one per value. */
const UNCOPIED = { encode: (bytes: Uint8Array) => bytes, decode: (bytes: Uint8Array) => bytes }

export function openBinary(
  root: RootDatabase,
  name: DatabaseName,
  encoder?: typeof UNCOPIED,
): BinaryDatabase {
  // The library's type of these options lacks `keyEncoder`, which it documents for every database.
  const options: RootDatabaseOptions & { name: string } = {
    name,
    encoding: 'binary',
    ...(encoder && { encoder }),
    keyEncoder: PHYSICAL_KEY_ENCODER,
  }
  return root.openDB<Uint8Array, PhysicalKey>(options)
}

/**
 * The clean versions that have reached LMDB. Reads are synchronous, and copy, because the next read reuses
 * LMDB's own memory. Writes take effect with the transaction that they are prepared for.
 */
export class StoredItems {
  readonly #db: BinaryDatabase

  constructor(root: RootDatabase) {
    this.#db = openBinary(root, 'items', UNCOPIED)
  }

  get(key: Key): Versioned | null {
    const bytes = this.#db.getBinaryFast(physicalKey(key))
    if (bytes === undefined) return null
    return { value: valueIn(key, bytes), version: versionIn(bytes), expiresAtWallMs: expiryIn(bytes) }
  }

  /** Size of the pages in use. The file itself never shrinks. */
  get bytes(): number {
    const stats = this.#db.getStats() as Record<'pageSize' | 'treeLeafPageCount' | 'overflowPages', number>
    return stats.pageSize * (stats.treeLeafPageCount + stats.overflowPages)
  }

  /** Reads only version and expiry. */
  stamp(key: Key): { version: Seq; expiresAtWallMs: Millis } | null {
    const bytes = this.#db.getBinaryFast(physicalKey(key))
    return bytes === undefined ? null : { version: versionIn(bytes), expiresAtWallMs: expiryIn(bytes) }
  }

  /** Yields everything from `start` in byte order, as it is now or as a transaction sees it. */
  *from(start: Key, transaction?: Transaction): Generator<StoredItem, void> {
    let group: StoredItem[] = []
    const range = { start: groupOf(start), ...(transaction !== undefined && { transaction }) }
    for (const { key: physical, value } of this.#db.getRange(range)) {
      const bytes = value as Buffer
      const key = isLongPhysical(physical) ? readLongKey(bytes) : asKey(physical)
      const item = {
        key,
        value: valueIn(key, bytes),
        version: versionIn(bytes),
        expiresAtWallMs: expiryIn(bytes),
      }
      if (group[0] !== undefined && groupOf(group[0].key) !== groupOf(key)) {
        yield* inOrder(group, start)
        group = []
      }
      if (isLong(key)) group.push(item)
      else if (key >= start) yield item
    }
    yield* inOrder(group, start)
  }

  static put(key: Key, item: Versioned, writes: PreparedWrites): void {
    const keyBytes = isLong(key) ? 2 + key.length : 0
    const bytes = writes.reserve('items', physicalKey(key), STAMP_BYTES + keyBytes + item.value.length)
    bytes.writeDoubleLE(item.version, 0)
    bytes.writeDoubleLE(item.expiresAtWallMs, 8)
    if (keyBytes > 0) {
      bytes.writeUInt16LE(key.length, STAMP_BYTES)
      bytes.write(key, STAMP_BYTES + 2, 'latin1')
    }
    bytes.set(item.value, STAMP_BYTES + keyBytes)
  }

  static remove(key: Key, writes: PreparedWrites): void {
    writes.remove('items', physicalKey(key))
  }
}

/** An index of the keys that expire: eight bytes of time, then the key. */
export class StoredExpiries {
  readonly #db: BinaryDatabase

  constructor(root: RootDatabase) {
    this.#db = openBinary(root, 'expiries')
  }

  static put(key: Key, at: Millis, writes: PreparedWrites): void {
    const long = isLong(key) ? Buffer.from(key, 'latin1') : EMPTY
    writes.put('expiries', orderedNumber(at) + physicalKey(key), long)
  }

  static remove(key: Key, at: Millis, writes: PreparedWrites): void {
    writes.remove('expiries', orderedNumber(at) + physicalKey(key))
  }

  /** Yields the keys that are due at `wallMs`, soonest first. */
  *until(wallMs: Millis): Generator<Due, void> {
    for (const { key: physical, value } of this.#db.getRange({ start: '' })) {
      const at = asMillis(readOrderedNumber(physical))
      if (at > wallMs) return
      const key =
        value.length > 0 ? (value as Buffer).toString('latin1') : physical.slice(ORDERED_NUMBER_BYTES)
      yield { key: asKey(key), at }
    }
  }
}

const versionIn = (bytes: Buffer) => asSeq(bytes.readDoubleLE(0))
const expiryIn = (bytes: Buffer) => asMillis(bytes.readDoubleLE(8))
const valueIn = (key: Key, bytes: Buffer) =>
  copyOf(bytes, isLong(key) ? STAMP_BYTES + 2 + key.length : STAMP_BYTES)

const readLongKey = (bytes: Buffer) =>
  asKey(bytes.toString('latin1', STAMP_BYTES + 2, STAMP_BYTES + 2 + bytes.readUInt16LE(STAMP_BYTES)))

const SLAB_BYTES = 8192
let slab = Buffer.allocUnsafeSlow(SLAB_BYTES)
let slabUsed = 0

/**
 * Copies a value. Small values share one buffer, because an ArrayBuffer of their own would cost more than the
 * rest of a read.
 */
function copyOf(bytes: Buffer, from: number): Uint8Array {
  const length = bytes.length - from
  if (length > SLAB_BYTES / 8) {
    const copy = new Uint8Array(length)
    bytes.copy(copy, 0, from, bytes.length)
    return copy
  }
  if (slabUsed + length > SLAB_BYTES) {
    slab = Buffer.allocUnsafeSlow(SLAB_BYTES)
    slabUsed = 0
  }
  bytes.copy(slab, slabUsed, from, bytes.length)
  slabUsed += length
  return new Uint8Array(slab.buffer, slabUsed - length, length)
}

function* inOrder(group: StoredItem[], start: Key): Generator<StoredItem, void> {
  group.sort((a, b) => (a.key < b.key ? -1 : 1))
  for (const item of group) if (item.key >= start) yield item
}
