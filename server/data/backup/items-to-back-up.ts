/**
 * Reads what a backup holds of a chain. A collection is saved as its members, and not as the rows (parts) in
 * which it is stored. So a backup does not depend on that layout, and has no parts of deleted collections.
 */

import type { StoredItem } from '../../../chain/store/clean-store.ts'
import {
  type CollectionRoot,
  collectionPartKeyPrefix,
  decodeCollectionRoot,
  isCollectionRoot,
  isReservedKey,
  MEMBER_KEY_TYPE_TAGS,
  MEMBER_NAME_HASH_BYTES,
} from '../../../protocol/collections.ts'
import { asKey } from '../../../protocol/ids.ts'
import { iterateListItems } from '../../../protocol/list-layout.ts'
import { PackedCollectionMembers } from '../../../protocol/packed-members.ts'
import type { RowRun } from '../../../protocol/rows/row-run.ts'
import {
  countSlots,
  rangesContainSlot,
  SLOT_COUNT,
  type SlotRange,
  slotOfKey,
} from '../../../protocol/slots.ts'
import { iterateSortedSetMembers } from '../../../protocol/sorted-set-layout.ts'
import type { UncountedSnapshot } from '../../../storage/durable-store.ts'
import {
  buildCollectionHeaderItem,
  buildCollectionMemberItem,
  type ItemBlock,
  ItemBlockBuilder,
} from './format.ts'

/** A block has at most this many items of collections, which cost more time than plain values. */
const COLLECTION_ITEMS_MAX = 1024

/**
 * Yields the items of the backup in key order, in blocks that are short enough for one iteration of the event
 * loop. A block may be empty, so that the caller can pause among many keys that are left out.
 *
 * @param slots - the slots that the chain owns. During and after a slot move, the store has other keys, too.
 * @throws {DamagedRowError} if a row is damaged or missing. A missing row is detected only at the end.
 */
export function* itemsToBackUp(
  snapshot: UncountedSnapshot,
  slots: readonly SlotRange[],
): Generator<ItemBlock, void> {
  const block = new ItemBlockBuilder()
  const ownsAllSlots = countSlots(slots) === SLOT_COUNT
  const isLeftOut = (run: RowRun, index: number) => {
    if (ownsAllSlots && run.bytes[run.keyOffset(index)] !== 0) return false // no such key is reserved
    const key = run.keyAt(index)
    return isReservedKey(key) || !rangesContainSlot(slots, slotOfKey(key))
  }
  let collectionItemCount = 0
  for (const run of snapshot.runs()) {
    for (let i = 0; i < run.count; i++) {
      if (isLeftOut(run, i)) continue
      if (block.isFull) yield block.take()
      if (!isCollectionRoot(run.bytes, run.valueOffset(i), run.endOffset(i))) {
        block.addRow(run, i)
        continue
      }
      for (const item of collectionItems(snapshot, run.itemAt(i))) {
        if (item !== null) block.addItem(item)
        if (block.isFull || item === null || ++collectionItemCount % COLLECTION_ITEMS_MAX === 0)
          yield block.take()
      }
    }
    yield block.take()
  }
}

/** Yields the item that begins a collection, and one for each member. It yields null where a pause is due. */
function* collectionItems(snapshot: UncountedSnapshot, item: StoredItem): Generator<StoredItem | null, void> {
  const root = decodeCollectionRoot(item.value) as CollectionRoot
  const { key } = item
  yield buildCollectionHeaderItem(item, root)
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
    let isFirstRun = true
    for (const parts of snapshot.runs(prefix)) {
      if (!isFirstRun) yield null
      isFirstRun = false
      for (const part of parts) yield buildCollectionMemberItem(part.key.slice(nameOffset), part.value)
    }
  }
}
