import type { VersionedValue } from '../../../protocol/commands.ts'
import type { Key } from '../../../protocol/ids.ts'
import { SlabAllocator } from '../../../protocol/slab.ts'
import type { CleanStore, ItemReadMode } from '../clean-store.ts'
import { KEYS_ONLY_EMPTY_VALUE } from '../empty-value.ts'
import { TABLE_VALUE_BYTES_MAX } from './table-record.ts'

const slab = new SlabAllocator()

/**
 * Reads an item for a request: from the store's table if it can, and otherwise from the store's own rows.
 *
 * @param isBorrowed - whether the caller drops the value before the next write, so that it needs no copy.
 * @throws {DamagedRowError}
 */
export function readItem(
  store: Pick<CleanStore, 'get' | 'table'>,
  key: Key,
  mode?: ItemReadMode,
  isBorrowed = false,
): VersionedValue | null {
  const { table } = store
  const record = table?.find(key)
  if (record === null) return null
  if (record !== undefined && mode === 'without-value' && !record.isCollectionRoot)
    return record.toItem(KEYS_ONLY_EMPTY_VALUE)
  if (record?.hasValue)
    return record.toItem(
      isBorrowed ? record.borrowValue() : slab.copy(record.view, record.valueAt, record.valueLength),
    )
  const item = store.get(key, mode)
  if (item !== null && (record === undefined || item.value.length <= TABLE_VALUE_BYTES_MAX))
    table?.admit(key, item)
  return item
}
