import type { Database, RootDatabase, RootDatabaseOptions } from 'lmdb'
import {
  hashKeyThroughSegment,
  isLongKey,
  KEY_SEGMENT_BYTES,
  longKeyMarkerRowKey,
  PHYSICAL_KEY_ENCODER,
  type PhysicalKey,
} from './physical-keys.ts'
import type { EncodedWriteBatch, LongKeyMarkerRow, SubDatabaseName } from './prepared-writes.ts'

/** A sub-database of byte strings. */
export type BinaryDatabase = Database<Uint8Array, PhysicalKey>

/** The library does not export this type by name. */
export type LmdbTransaction = ReturnType<RootDatabase['useReadTransaction']>

type TableName = 'items' | 'expiries'

/** A key with its value. The next read reuses the memory of the value. */
export interface OrderedTableRow {
  readonly key: string
  readonly value: Buffer
}

/**
 * A key that is too long for LMDB is split into segments, which form a tree like the directories of a path
 * (see `physical-keys.ts`). A level is one such directory.
 */
interface Level {
  /**
   * The beginning that all keys in this level share: the earlier segments of the long key, joined together.
   */
  readonly before: string
  /**
   * The hash with which this level's rows begin in the sub-database `tails`, which holds the ends of long
   * keys. It is empty at the top level, whose rows are in the table's own database.
   */
  readonly branch: string
}

/**
 * With this encoder, a cursor returns the library's own buffer. Otherwise it allocates a buffer for each
 * value.
 */
const UNCOPIED = { encode: (bytes: Uint8Array) => bytes, decode: (bytes: Uint8Array) => bytes }

export function openBinaryDatabase(
  root: RootDatabase,
  name: SubDatabaseName,
  encoder?: typeof UNCOPIED,
): BinaryDatabase {
  // The library documents the option `keyEncoder` for every database, but its types allow it only for the
  // root database. So use the root's type here.
  const options: RootDatabaseOptions & { name: string } = {
    name,
    encoding: 'binary',
    ...(encoder && { encoder }),
    keyEncoder: PHYSICAL_KEY_ENCODER,
  }
  return root.openDB<Uint8Array, PhysicalKey>(options)
}

/** Keeps values under keys of any length, in the order of the keys. `physical-keys.ts` has the layout. */
export class OrderedTable {
  readonly #name: TableName
  readonly #own: BinaryDatabase
  readonly #tails: BinaryDatabase

  constructor(root: RootDatabase, name: TableName) {
    this.#name = name
    this.#own = openBinaryDatabase(root, name, UNCOPIED)
    this.#tails = openBinaryDatabase(root, 'tails', UNCOPIED)
  }

  /** Returns the value of a key. The next read reuses its memory. */
  get(key: string): Buffer | undefined {
    return isLongKey(key)
      ? this.#tails.getBinaryFast(pathOf(this.#name, key).row)
      : this.#own.getBinaryFast(key)
  }

  /**
   * Size of the LMDB pages that this table uses. It includes the whole sub-database for long keys, which all
   * tables share. The file also has free pages, so it may be larger.
   */
  get bytes(): number {
    return bytesOf(this.#own) + bytesOf(this.#tails)
  }

  /** Yields everything from `start` in byte order, as it is now or as a transaction sees it. */
  from(start: string, transaction?: LmdbTransaction): Generator<OrderedTableRow, void> {
    return this.#rows({ before: '', branch: '' }, start, transaction)
  }

  *#rows(
    { before, branch }: Level,
    start: string,
    transaction?: LmdbTransaction,
  ): Generator<OrderedTableRow, void> {
    const first = branch + (isLongKey(start) ? longKeyMarkerRowKey(start) : start)
    const range = { start: first, ...(transaction !== undefined && { transaction }) }
    for (const { key: row, value } of (branch === '' ? this.#own : this.#tails).getRange(range)) {
      if (!row.startsWith(branch)) return
      const rest = row.slice(branch.length)
      if (!isLongKey(rest)) {
        yield { key: before + rest, value: value as Buffer }
        continue
      }
      const segment = rest.slice(0, KEY_SEGMENT_BYTES)
      const below = { before: before + segment, branch: hashKeyThroughSegment(branch || this.#name, segment) }
      yield* this.#rows(below, start.startsWith(segment) ? start.slice(KEY_SEGMENT_BYTES) : '', transaction)
    }
  }

  /** Prepares a put. @returns the bytes that the caller must fill with the value. */
  static reserve(name: TableName, key: string, valueBytes: number, writes: EncodedWriteBatch): Buffer {
    if (!isLongKey(key)) return writes.reserve(name, key, valueBytes)
    const { row, markers } = pathOf(name, key)
    for (const marker of markers) writes.updateMarker(marker)
    return writes.reserve('tails', row, valueBytes)
  }

  static remove(name: TableName, key: string, writes: EncodedWriteBatch): void {
    if (!isLongKey(key)) return writes.remove(name, key)
    const { row, markers } = pathOf(name, key)
    for (const marker of markers) writes.updateMarker(marker)
    writes.remove('tails', row)
  }
}

/**
 * Returns where a key that is too long for LMDB is stored. Such a key is split into segments. The last
 * segment is a row in the sub-database `tails`. Each earlier segment has a *marker*, a row that keeps the
 * key's place in the sort order (see `physical-keys.ts`).
 */
function pathOf(
  name: TableName,
  key: string,
): { readonly row: PhysicalKey; readonly markers: LongKeyMarkerRow[] } {
  const markers: LongKeyMarkerRow[] = []
  let [branch, rest] = ['', key]
  while (isLongKey(rest)) {
    const row = branch + longKeyMarkerRowKey(rest)
    branch = hashKeyThroughSegment(branch || name, rest.slice(0, KEY_SEGMENT_BYTES))
    markers.push({ database: markers.length === 0 ? name : 'tails', row, branch })
    rest = rest.slice(KEY_SEGMENT_BYTES)
  }
  return { row: branch + rest, markers }
}

function bytesOf(database: BinaryDatabase): number {
  const stats = database.getStats() as Record<'pageSize' | 'treeLeafPageCount' | 'overflowPages', number>
  return stats.pageSize * (stats.treeLeafPageCount + stats.overflowPages)
}
