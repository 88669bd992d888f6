import type { RowChecksum, ScanOptions, StoredItem } from '../../chain/store/clean-store.ts'
import { KEYS_ONLY_EMPTY_VALUE, scanStartKey } from '../../chain/store/memory-store.ts'
import { asKey, type Key } from '../../protocol/ids.ts'
import type { StoredRow } from './checked-database.ts'
import { PAGE_BYTES } from './file-options.ts'
import type { Overlay, UnflushedItem } from './overlay.ts'
import { checksumOfItem, checksumOfRow, decodeItemRow } from './stored-items.ts'

/**
 * Returns the overlays (sets of changes that are not in LMDB yet) that a read must check, newest first. If
 * the store was cleared in one overlay, all older ones are left out.
 */
export function overlaysSinceLastClear(overlays: readonly Overlay[]): readonly Overlay[] {
  const cleared = overlays.findIndex((overlay) => overlay.cleared)
  return cleared === -1 ? overlays : overlays.slice(0, cleared + 1)
}

/**
 * Scans the overlays and LMDB together. A newer version of a key hides an older one.
 *
 * @param overlays - the overlays, newest first.
 * @param stored - LMDB's rows from `scanStartKey` on, or null if a cleared overlay hides them.
 */
export function scanOverlaysAndLmdb(
  overlays: readonly Overlay[],
  stored: Generator<StoredRow, void> | null,
  options: ScanOptions,
): StoredItem[] {
  const { after, limit, bytesMax = Infinity, keysOnly = false } = options
  const found: StoredItem[] = []
  let bytes = 0
  if (limit <= 0) return found
  for (const [key, newest] of newestVersions(overlays, stored, options)) {
    const item = key === after ? null : itemOf(key, newest, keysOnly)
    if (item === null) continue
    found.push(item)
    bytes += key.length + item.value.length
    if (found.length >= limit || bytes >= bytesMax) break
  }
  return found
}

/** Reads a range of the overlays and LMDB together, as `scanOverlaysAndLmdb` does. */
export type RangeReader<Row> = (...range: Parameters<typeof scanOverlaysAndLmdb>) => Row[]

/**
 * Returns the checksums of the items in a range. A large row counts as only one page towards `bytesMax`, so
 * that a range of large values still has dozens of rows.
 */
export const checksumsOfOverlaysAndLmdb: RangeReader<RowChecksum> = (overlays, stored, options) => {
  const { after, limit, bytesMax = Infinity } = options
  const found: RowChecksum[] = []
  let bytes = 0
  for (const [key, newest] of newestVersions(overlays, stored, options)) {
    const { value } = newest
    if (key === after || value === null) continue
    found.push(isStoredRow(newest) ? checksumOfRow(newest) : checksumOfItem(key, value, newest))
    bytes += Math.min(key.length + value.length, PAGE_BYTES)
    if (found.length >= limit || bytes >= bytesMax) break
  }
  return found
}

/**
 * Yields the newest version of each key with the prefix, including deletions. It stops at the first key
 * without the prefix, so that a scan does not walk through deleted keys after its range.
 */
function* newestVersions(
  overlays: readonly Overlay[],
  stored: Generator<StoredRow, void> | null,
  options: ScanOptions,
): Generator<readonly [Key, UnflushedItem | StoredRow], void> {
  const cursors = overlays.map((overlay) => {
    const source = overlay.from(scanStartKey(options))
    return { overlay, source, key: nextOf(source) }
  })
  try {
    let lmdbRow = stored === null ? null : nextOf(stored)
    for (;;) {
      let smallestKey = lmdbRow === null ? null : asKey(lmdbRow.key)
      for (const { key } of cursors)
        if (key !== null && (smallestKey === null || key < smallestKey)) smallestKey = key
      if (smallestKey === null || !smallestKey.startsWith(options.prefix)) return
      let overlaid: UnflushedItem | undefined
      for (const cursor of cursors) {
        if (cursor.key !== smallestKey) continue
        overlaid ??= cursor.overlay.items.get(smallestKey)
        cursor.key = nextOf(cursor.source)
      }
      const newest = overlaid ?? lmdbRow
      if (newest !== null) yield [smallestKey, newest]
      // Advance LMDB's cursor only now, because that overwrites the memory of the row's value.
      if (stored !== null && lmdbRow?.key === smallestKey) lmdbRow = nextOf(stored)
    }
  } finally {
    stored?.return() // closes the cursor
  }
}

const isStoredRow = (version: UnflushedItem | StoredRow): version is StoredRow => 'key' in version

/** Returns the item that a scan reports for this version, or null if the key was deleted. */
function itemOf(key: Key, newest: UnflushedItem | StoredRow, keysOnly: boolean): StoredItem | null {
  if (isStoredRow(newest)) return decodeItemRow(newest, keysOnly)
  const { value, version, expiresAtWallMs } = newest
  return value === null
    ? null
    : { key, value: keysOnly ? KEYS_ONLY_EMPTY_VALUE : value, version, expiresAtWallMs }
}

function nextOf<Item>(source: Iterator<Item, void>): Item | null {
  const next = source.next()
  return next.done === true ? null : next.value
}
