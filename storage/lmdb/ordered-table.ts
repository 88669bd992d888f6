import type { RowRunBuilder } from '../../protocol/rows/row-run.ts'
import type { CheckedDatabase, RowsToCopy, StoredRow } from './checked-database.ts'
import type { EncodedWriteBatch, LongKeyMarkerRow } from './encoded-write-batch.ts'
import { PAGE_BYTES } from './file-options.ts'
import {
  branchOfSegment,
  isLongKey,
  KEY_SEGMENT_BYTES,
  longKeyMarkerRowKey,
  type PhysicalKey,
} from './physical-keys.ts'

type TableName = 'items' | 'expiries'

/** Yields the rows of a sub-database from a key on, as they are now or as a snapshot sees them. */
export type RowSource = (database: CheckedDatabase, start: PhysicalKey) => Generator<StoredRow, void>

const currentRows: RowSource = (database, start) => database.from(start)

/**
 * A key that is too long for LMDB is split into segments, which form a tree like the directories of a path
 * (see `physical-keys.ts`). A level is one such directory.
 */
interface Level {
  /**
   * The beginning that all keys in this level share: the earlier segments of the long key, joined together.
   */
  readonly keyPrefix: string
  /**
   * The hash with which this level's rows begin in the sub-database `tails`, which holds the ends of long
   * keys. It is empty at the top level, whose rows are in the table's own sub-database.
   */
  readonly branch: string
}

/**
 * Keeps values under keys of any length, in the order of the keys. A table uses the sub-database of its name
 * and, for long keys, `tails`. `physical-keys.ts` has the layout.
 */
export class OrderedTable {
  readonly #name: TableName
  readonly #database: CheckedDatabase
  readonly #tails: CheckedDatabase

  constructor(name: TableName, database: CheckedDatabase, tails: CheckedDatabase) {
    this.#name = name
    this.#database = database
    this.#tails = tails
  }

  /** Returns a key's row with its checksums, or undefined. The next read reuses its memory. */
  get(key: string): Buffer | undefined {
    return isLongKey(key) ? this.#tails.get(pathOf(this.#name, key).rowKey) : this.#database.get(key)
  }

  /** Whether a write to this key would replace a row, sound or not. */
  hasRow(key: string): boolean {
    const [database, rowKey] = isLongKey(key)
      ? [this.#tails, pathOf(this.#name, key).rowKey]
      : [this.#database, key]
    try {
      return database.getUnchecked(rowKey) !== undefined
    } catch {
      return false // the pages above the row are damaged, so a write would not find it either
    }
  }

  /**
   * Size of the LMDB pages that this table uses. It includes the whole sub-database for long keys, which all
   * tables share. The file also has free pages, so it may be larger.
   */
  get bytes(): number {
    return bytesOf(this.#database) + bytesOf(this.#tails)
  }

  /** Yields all rows in byte order, beginning at the key `start`. */
  from(start: string, source = currentRows): Generator<StoredRow, void> {
    return readOrderedRows(this.#name, start, (isTail, first) =>
      source(isTail ? this.#tails : this.#database, first),
    )
  }

  /** Copies rows with short keys, as `CheckedDatabase.copyRows` describes. */
  copyRows(run: RowRunBuilder, range: RowsToCopy): void {
    this.#database.copyRows(run, range)
  }

  /**
   * Prepares a put.
   * @returns the bytes that the caller must fill with the value.
   */
  static reserve(name: TableName, key: string, valueBytes: number, writes: EncodedWriteBatch): Buffer {
    if (!isLongKey(key)) return writes.reserve(name, key, valueBytes)
    const { rowKey, markers } = pathOf(name, key)
    for (const marker of markers) writes.updateMarker(marker)
    return writes.reserve('tails', rowKey, valueBytes)
  }

  static remove(name: TableName, key: string, writes: EncodedWriteBatch): void {
    if (!isLongKey(key)) return writes.remove(name, key)
    const { rowKey, markers } = pathOf(name, key)
    for (const marker of markers) writes.updateMarker(marker)
    writes.remove('tails', rowKey)
  }
}

/**
 * Yields the rows of a table in the order of their whole keys, beginning at the key `start`.
 * @param rowsFrom - yields the rows of the table's own sub-database, or those of `tails`.
 */
export function* readOrderedRows(
  name: TableName,
  start: string,
  rowsFrom: (isTail: boolean, first: PhysicalKey) => Iterable<StoredRow>,
  { keyPrefix, branch }: Level = { keyPrefix: '', branch: '' },
): Generator<StoredRow, void> {
  const first = branch + (isLongKey(start) ? longKeyMarkerRowKey(start) : start)
  for (const { key: rowKey, value } of rowsFrom(branch !== '', first)) {
    if (!rowKey.startsWith(branch)) return
    const rest = rowKey.slice(branch.length)
    if (!isLongKey(rest)) {
      yield { key: keyPrefix + rest, value }
      continue
    }
    // The row is a marker, so yield the long keys for which it stands.
    const segment = rest.slice(0, KEY_SEGMENT_BYTES)
    const below = { keyPrefix: keyPrefix + segment, branch: branchOfSegment(branch || name, segment) }
    yield* readOrderedRows(
      name,
      start.startsWith(segment) ? start.slice(KEY_SEGMENT_BYTES) : '',
      rowsFrom,
      below,
    )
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
): { readonly rowKey: PhysicalKey; readonly markers: LongKeyMarkerRow[] } {
  const markers: LongKeyMarkerRow[] = []
  let branch = ''
  let rest = key
  while (isLongKey(rest)) {
    const rowKey = branch + longKeyMarkerRowKey(rest)
    branch = branchOfSegment(branch || name, rest.slice(0, KEY_SEGMENT_BYTES))
    markers.push({ database: markers.length === 0 ? name : 'tails', rowKey, branch })
    rest = rest.slice(KEY_SEGMENT_BYTES)
  }
  return { rowKey: branch + rest, markers }
}

const bytesOf = ({ stats }: CheckedDatabase): number =>
  PAGE_BYTES * (stats.treeLeafPageCount + stats.overflowPages)
