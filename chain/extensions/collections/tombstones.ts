/**
 * Deletes collections, such as hashes (see `protocol/collections.ts`). A collection is stored as a *root*
 * under its own key, and as many *parts*. An entry that deletes or replaces a root also writes a *tombstone*,
 * which records that the parts are garbage. That also holds if the root expires, or if a plain value replaces
 * it. The head deletes the parts later, a few at a time.
 */
import {
  changefeedHintKey,
  decodeCollectionPartKey,
  decodeCollectionRoot,
  isReservedKey,
  partKeyPrefixOfAnyCollection,
  partPrefixOfTombstoneOrTrim,
  TOMBSTONE_KEY_PREFIX,
  tombstoneKey,
  tombstoneKeyForPart,
} from '../../../protocol/collections.ts'
import type { VersionedValue } from '../../../protocol/commands.ts'
import type { KeyWrite } from '../../../protocol/entry.ts'
import { asKey, type Key, NEVER_EXPIRES } from '../../../protocol/ids.ts'
import { type CleanStore, DamagedRowError } from '../../store/clean-store.ts'
import type { BackgroundStepBudget } from '../background/budget.ts'

const EMPTY_VALUE = new Uint8Array(0)
/**
 * The budget cost of one tombstone, in items. Handling it takes two scans of the store, which cost about as
 * much as deleting two keys.
 */
const ITEMS_PER_TOMBSTONE = 2

/**
 * Returns a tombstone for each collection, such as a hash, that these writes delete or replace.
 *
 * A *packed* collection keeps its elements in its root, so it has no parts and needs no tombstone. But if the
 * entry also writes reserved keys, the changefeed shows changes of elements. The entry then gets a
 * changefeed hint in place of the tombstone, so that watchers also see the deletion of the collection.
 *
 * @param newest - returns the value of a key before these writes.
 */
export function tombstonesForDeletedCollections(
  writes: readonly KeyWrite[],
  newest: (key: Key) => VersionedValue | null,
): KeyWrite[] {
  const tombstones: KeyWrite[] = []
  // These two are computed at their first use, because most entries delete no collection.
  let writtenPartPrefixes: Set<Key> | undefined
  let writesReservedKey: boolean | undefined
  for (const { key, value } of writes) {
    if (isReservedKey(key)) continue
    const before = newest(key)
    const root = before === null ? null : decodeCollectionRoot(before.value)
    if (root === null) continue
    // `born` distinguishes a collection from a later one with the same key.
    const isSameCollection = value !== null && decodeCollectionRoot(value)?.born === root.born
    if (isSameCollection) continue
    const tombstone = tombstoneKey(key, root.born)
    writesReservedKey ??= writes.some(({ key }) => isReservedKey(key))
    writtenPartPrefixes ??= new Set(
      writes.flatMap(({ key }) =>
        isReservedKey(key) ? (decodeCollectionPartKey(key)?.partKeyPrefix ?? []) : [],
      ),
    )
    // The same entry may have unpacked the collection before it deleted it.
    // Mutant: unpacked-without-tombstone
    const isUnpackedByEntry = writtenPartPrefixes.has(partPrefixOfTombstoneOrTrim(tombstone))
    const hasParts = !root.isPacked || isUnpackedByEntry
    if (hasParts || writesReservedKey)
      tombstones.push({
        key: hasParts ? tombstone : changefeedHintKey(tombstone),
        value: EMPTY_VALUE,
        expiresAtWallMs: NEVER_EXPIRES,
      })
  }
  return tombstones
}

/**
 * Returns a tombstone for each collection that has parts under this key. It is for a damaged value:
 * nothing else tells whether that value was a root, and of which collection.
 */
export function tombstonesForStoredParts(store: CleanStore, key: Key): KeyWrite[] {
  const prefix = partKeyPrefixOfAnyCollection(key)
  const partAfter = (after: Key | null) => {
    let found: Key | null | undefined
    try {
      found = store.scan({ prefix, after, limit: 1, keysOnly: true })[0]?.key
    } catch (error) {
      // Only the key of the part is needed, so a part with a damaged value counts like any other.
      if (!(error instanceof DamagedRowError && error.key?.startsWith(prefix))) throw error
      found = error.key
    }
    return found === undefined ? null : decodeCollectionPartKey(found)
  }
  const tombstones: KeyWrite[] = []
  // In the key of a part, a letter follows the prefix that it shares with its siblings. So a search after
  // that prefix plus 0xff finds the first part of the next collection.
  for (let part = partAfter(null); part !== null; part = partAfter(asKey(`${part.partKeyPrefix}\xff`)))
    tombstones.push({ key: tombstoneKeyForPart(part), value: EMPTY_VALUE, expiresAtWallMs: NEVER_EXPIRES })
  return tombstones
}

/**
 * How far the purge of deleted collections has come. Each deleted collection has a tombstone record, and
 * its parts (such as hash fields) are deleted in key order.
 */
export interface PurgeCursor {
  readonly tombstone: Key
  /** The key of the last part that was chosen for deletion, or null if this collection has no parts left. */
  readonly part: Key | null
}

/**
 * Returns keys that may be deleted now: the parts of each deleted collection, followed by its tombstone.
 * Equal stores give equal results at every replica.
 *
 * @param options.from - `next` of the previous step, whose keys must have been deleted, or null to start at
 * the first tombstone. It keeps a step from scanning keys whose deletion has not reached the disk yet.
 * @param options.isOwn - whether this chain owns the slot of a tombstone. If null, it owns all slots.
 * @returns the keys, and the cursor for the next step, which is null if a new pass must begin.
 */
export function findKeysToPurge(
  store: CleanStore,
  budget: BackgroundStepBudget,
  { from, isOwn }: { readonly from: PurgeCursor | null; readonly isOwn: ((key: Key) => boolean) | null },
): { readonly keys: Key[]; readonly next: PurgeCursor | null } {
  const keys: Key[] = []
  let next = from
  while (!budget.isSpent) {
    // Finish the collection at the cursor, or go on to the next one.
    const tombstone = next?.part != null ? next.tombstone : tombstoneAfter(store, next?.tombstone ?? null)
    if (tombstone === null) return { keys, next: null }
    const after = next?.part ?? null
    next = { tombstone, part: null }
    if (isOwn?.(tombstone) !== false) {
      const prefix = partPrefixOfTombstoneOrTrim(tombstone)
      try {
        for (const { key } of store.scan({ prefix, after, keysOnly: true, ...budget.scanBounds })) {
          keys.push(key)
          budget.spend(key.length)
        }
      } catch (error) {
        // Delete a damaged part like any other. If it stayed in the only copy, every backup and join would
        // fail at that row. The next pass continues with the remaining parts.
        if (!(error instanceof DamagedRowError && error.key?.startsWith(prefix))) throw error
        return { keys: [...keys, error.key], next: null }
      }
      if (budget.isSpent) return { keys, next: { tombstone, part: keys.at(-1) ?? null } }
      keys.push(tombstone)
    }
    budget.spend(tombstone.length, ITEMS_PER_TOMBSTONE)
  }
  return { keys, next }
}

const tombstoneAfter = (store: CleanStore, after: Key | null): Key | null =>
  store.scan({ prefix: TOMBSTONE_KEY_PREFIX, after, limit: 1 })[0]?.key ?? null
