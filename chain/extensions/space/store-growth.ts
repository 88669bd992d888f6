import {
  decodeCollectionRoot,
  isChangefeedHintKey,
  PACKED_COLLECTION_BYTES_MAX,
} from '../../../protocol/collections.ts'
import type { VersionedValue } from '../../../protocol/commands.ts'
import type { KeyWrite } from '../../../protocol/entry.ts'
import type { Key } from '../../../protocol/ids.ts'

/** Every row counts for this many bytes besides its key and its value. */
const ROW_OVERHEAD_BYTES = 1
/** The growth of writes that only delete. Callers need only its sign, so the old values are not read. */
const GROWTH_OF_DELETES = -1

/**
 * Returns by how many bytes of keys and values these writes grow the store. The result is negative if they
 * shrink it.
 *
 * @param newest - returns the version of a key that a write would replace, or null if the key is absent.
 * @param enoughBytes - counting stops once the store shrinks by more, so that few of many large values are read.
 */
export function storeGrowthBytes(
  writes: readonly KeyWrite[],
  newest: (key: Key) => VersionedValue | null,
  enoughBytes = Infinity,
): number {
  if (writes.every(({ value }) => value === null)) return writes.length === 0 ? 0 : GROWTH_OF_DELETES
  const stored = writes.filter(({ key }) => !isChangefeedHintKey(key)) // no store keeps a hint
  let bytes = stored.reduce((sum, { key, value }) => sum + rowBytes(key, value), 0)
  for (const { key, value } of stored) {
    if (bytes < -enoughBytes) break
    const old = newest(key)?.value ?? null
    bytes -= rowBytes(key, old)
    // Removing elements from a collection may first add a record, and free their parts only later. Subtract
    // an allowance for that record, so that the removal counts as shrinking the store.
    if (elementCount(value) < elementCount(old)) bytes -= key.length + PACKED_COLLECTION_BYTES_MAX
  }
  return bytes
}

const rowBytes = (key: Key, value: Uint8Array | null): number =>
  value === null ? 0 : ROW_OVERHEAD_BYTES + key.length + value.length

/** Returns the number of elements if the value is the root of a collection, and otherwise 0. */
const elementCount = (value: Uint8Array | null): number =>
  value === null ? 0 : (decodeCollectionRoot(value)?.counts[0] ?? 0)
