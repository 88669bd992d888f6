import type { CleanStore } from '../../../chain/store/clean-store.ts'
import {
  type CollectionRoot,
  collectionPartKeyPrefix,
  decodeCollectionPartKey,
  decodeCollectionRoot,
  isChangefeedHintKey,
  partPrefixOfTombstoneOrTrim,
  RESERVED_KEYS_START,
  TOMBSTONE_KEY_PREFIX,
  trimRecordKey,
} from '../../../protocol/collections.ts'
import { asKey, type Key } from '../../../protocol/ids.ts'
import { iterateListItems } from '../../../protocol/list-layout.ts'
import { RuleViolation } from './violation.ts'

const NO_STORED_HINTS = {
  rule: 'a changefeed hint travels in the log, and is never stored',
  page: 'docs/internals/extensions.md',
}
const NO_LEAKED_PARTS = {
  rule: 'each part of a collection belongs to a living root, or a tombstone or a trim record covers it',
  page: 'docs/internals/extensions.md',
}

/**
 * Checks for leaked storage. Each part of a collection (a hash, a set and so on) is stored under its own key.
 * Each part must be in use by a collection that still exists, or be scheduled for deletion. A changefeed hint
 * in the store is a leak too, because nothing would delete it.
 */
export function checkNoLeakedCollectionParts(store: CleanStore, who: string): void {
  if (!store.hasParts) return
  const all = { after: null, limit: Number.MAX_SAFE_INTEGER }
  const prefixesToDelete = new Set(
    store.scan({ ...all, prefix: TOMBSTONE_KEY_PREFIX }).map(({ key }) => partPrefixOfTombstoneOrTrim(key)),
  )
  const checked = new Set<Key>()
  for (const { key } of store.scan({ ...all, prefix: RESERVED_KEYS_START })) {
    if (isChangefeedHintKey(key))
      throw new RuleViolation(NO_STORED_HINTS, `${who}: a changefeed hint was stored`)
    const part = decodeCollectionPartKey(key)
    if (part === null || prefixesToDelete.has(part.partKeyPrefix) || checked.has(part.partKeyPrefix)) continue
    checked.add(part.partKeyPrefix)
    const root = decodeCollectionRoot(store.get(part.key)?.value ?? new Uint8Array())
    const isAlive =
      root !== null && !root.isPacked && collectionPartKeyPrefix(part.key, root.born) === part.partKeyPrefix
    const isLeaked =
      !isAlive ||
      (hasUnusedParts(store, root, part.partKeyPrefix) && !store.get(trimRecordKey(part.key, root.born)))
    if (isLeaked)
      throw new RuleViolation(
        NO_LEAKED_PARTS,
        `${who}: nothing uses or will delete a part of ${JSON.stringify(part.key)}`,
      )
  }
}

/** Whether the store holds more parts than the collection uses. Throws if a list lacks one of its parts. */
function hasUnusedParts(store: CleanStore, root: CollectionRoot, prefix: Key): boolean {
  const parts = store.scan({ prefix, after: null, limit: Number.MAX_SAFE_INTEGER })
  const [memberCount = 0] = root.counts
  // Only the parts that hold members have a `type`.
  if (root.type !== 'list')
    return parts.filter(({ key }) => decodeCollectionPartKey(key)?.type != null).length > memberCount
  let used = 0
  const partAt = (suffix: string) => {
    used++
    return store.get(asKey(prefix + suffix))?.value ?? null
  }
  // The items are not needed. Iterating over them counts the parts that the list uses.
  for (const _ of iterateListItems(root, partAt));
  return parts.length > used
}
