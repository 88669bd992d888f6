/**
 * Reads what a backup holds of a chain. A collection is saved as its members, and not as the rows (parts) in
 * which it is stored. So a backup does not depend on that layout, and has no parts of deleted collections.
 */

import type { StoredItem } from '../../../chain/store/clean-store.ts'
import {
  type CollectionRoot,
  collectionPartKeyPrefix,
  decodeCollectionRoot,
  isReservedKey,
  MEMBER_KEY_TYPE_TAGS,
  MEMBER_NAME_HASH_BYTES,
} from '../../../protocol/collections.ts'
import { asKey, type Key } from '../../../protocol/ids.ts'
import { iterateListItems } from '../../../protocol/list-layout.ts'
import { PackedCollectionMembers } from '../../../protocol/packed-members.ts'
import { rangesContainSlot, type SlotRange, slotOfKey } from '../../../protocol/slots.ts'
import { iterateSortedSetMembers } from '../../../protocol/sorted-set-layout.ts'
import type { UncountedSnapshot } from '../../../storage/durable-store.ts'
import { buildCollectionHeaderItem, buildCollectionMemberItem } from './format.ts'

/**
 * Yields the items of the backup in key order. It yields null for a key that it leaves out, so that the
 * caller can pause among many such keys.
 *
 * @param slots - the slots that the chain owns. During and after a slot move, the store has other keys, too.
 * @throws {DamagedRowError} if a row is damaged or missing. A missing row is detected only at the end.
 */
export function* itemsToBackUp(
  snapshot: UncountedSnapshot,
  slots: readonly SlotRange[],
): Generator<StoredItem | null, void> {
  for (const item of snapshot.items()) {
    if (item === null || isReservedKey(item.key) || !rangesContainSlot(slots, slotOfKey(item.key))) {
      yield null
      continue
    }
    const root = decodeCollectionRoot(item.value)
    if (root === null) yield item
    else {
      yield buildCollectionHeaderItem(item, root)
      yield* memberItems(snapshot, item.key, root)
    }
  }
}

/** Yields one item for each member of a collection, and null wherever the snapshot lets its reader pause. */
function* memberItems(
  snapshot: UncountedSnapshot,
  key: Key,
  root: CollectionRoot,
): Generator<StoredItem | null, void> {
  const { type, body, counts } = root
  const partKeyPrefix = collectionPartKeyPrefix(key, root.born)
  const readPart = (suffix: string) => snapshot.get(asKey(partKeyPrefix + suffix))?.value ?? null
  if (type === 'list') {
    for (const value of iterateListItems(root, readPart)) yield buildCollectionMemberItem('', value)
  } else if (type === 'zset') {
    for (const { name, score } of iterateSortedSetMembers(root, readPart))
      yield buildCollectionMemberItem(name, Buffer.from(String(score)))
  } else if (body !== undefined) {
    // A small collection has all its members packed into its root.
    const packed = new PackedCollectionMembers(type, body, counts[0] ?? 0)
    for (let i = 0; i < packed.size; i++) {
      const { name, value } = packed.at(i)
      yield buildCollectionMemberItem(name, value)
    }
  } else {
    // A large one has one part for each member. The key of that part ends with the member's name.
    const prefix = asKey(partKeyPrefix + MEMBER_KEY_TYPE_TAGS[type])
    const nameOffset = prefix.length + MEMBER_NAME_HASH_BYTES
    for (const part of snapshot.items(prefix))
      yield part && buildCollectionMemberItem(part.key.slice(nameOffset), part.value)
  }
}
