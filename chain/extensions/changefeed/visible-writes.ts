import {
  collectionPartKeyPrefix,
  decodeCollectionPartKey,
  decodeCollectionRoot,
  isChangefeedHintKey,
  isHideFromChangefeedHintKey,
  isReservedKey,
  partPrefixOfTombstoneOrTrim,
  TOMBSTONE_KEY_PREFIX,
  TRIM_RECORD_KEY_PREFIX,
  targetKeyOfChangefeedHint,
} from '../../../protocol/collections.ts'
import type { ChangeRecord } from '../../../protocol/commands.ts'
import { type Entry, entryVersion, type KeyWrite } from '../../../protocol/entry.ts'
import { type Key, NEVER_EXPIRES } from '../../../protocol/ids.ts'
import {
  decodeHistoryRecord,
  encodeHistoryRecord,
  HISTORY_CHANGE_KEY,
  type HistoryRecord,
} from '../../../protocol/key-history.ts'

/** What one entry does to collections. The keys of all parts of a collection share one *prefix*. */
interface CollectionWrites {
  readonly memberWritesByPrefix: ReadonlyMap<Key, readonly KeyWrite[]>
  /** Maps the key of each collection that the entry deletes or replaces to that collection's prefix. */
  readonly deletedPrefixByKey: ReadonlyMap<Key, Key>
}

/**
 * Returns the writes of one entry as changefeed clients see them. A collection, such as a hash, is stored as
 * a *root* under its own key and as separate *parts*. A *member* here is an element of a collection, such as
 * a field of a hash, and not a server.
 *
 * - A change of a collection appears as the changed parts, with the time to live of the collection's key. The
 *   root appears only if no part has changed, for example with a new time to live.
 * - A deleted collection appears as one delete of its key. Parts that the same entry has changed come first.
 * - If a plain value replaces a collection, that value appears in place of the delete. If a new collection
 *   replaces it, the new parts follow the delete.
 * - Parts that hold no member, such as the order of a sorted set, are omitted.
 * - A *hint* is a write that only the changefeed reads. It replaces or hides the write of one part.
 * - The members that a large trim has removed appear when the head deletes them.
 * - Tombstones, and the later deletions of their parts, are omitted.
 */
export function writesForChangefeed(writes: readonly KeyWrite[]): readonly KeyWrite[] {
  if (!writes.some(({ key }) => isReservedKey(key))) return writes
  if (isTrimStep(writes)) return withHintsApplied(writes).filter(({ key }) => isMemberKey(key))
  const { memberWritesByPrefix, deletedPrefixByKey } = groupByCollection(withHintsApplied(writes))
  const visible: KeyWrite[] = []
  for (const write of writes) {
    const { key, value, expiresAtWallMs } = write
    if (isReservedKey(key)) continue
    const deletedPrefix = deletedPrefixByKey.get(key)
    if (deletedPrefix !== undefined) visible.push(...(memberWritesByPrefix.get(deletedPrefix) ?? []))
    const root = value === null ? null : decodeCollectionRoot(value)
    const isReplacedByCollection = root !== null && deletedPrefix !== undefined
    if (isReplacedByCollection) visible.push({ key, value: null, expiresAtWallMs: NEVER_EXPIRES })
    const memberWrites =
      root === null ? [] : (memberWritesByPrefix.get(collectionPartKeyPrefix(key, root.born)) ?? [])
    if (memberWrites.length === 0) visible.push(write)
    for (const memberWrite of memberWrites) visible.push({ ...memberWrite, expiresAtWallMs })
  }
  return visible
}

/** Returns the writes of one entry as a mirror sees them: plain values and roots, but no parts. */
export const writesForMirror = (writes: readonly KeyWrite[]): readonly KeyWrite[] =>
  writes.filter(({ key }) => !isReservedKey(key))

/**
 * Returns an entry's changes of a prefix as a mirror sees them, after a change that has their record. That
 * change is left out if the entry has no record, or if it is no mark and concerns only other keys.
 */
export function changesWithHistory(entry: Entry, prefix: Key): ChangeRecord[] {
  const position = { seq: entryVersion(entry), epoch: entry.epoch }
  const isShown = ({ key }: KeyWrite) => key.startsWith(prefix) && !isReservedKey(key)
  const changes = entry.writes.filter(isShown).map((write) => ({ ...write, ...position }))
  const record = entry.history && decodeHistoryRecord(entry.history)
  if (record === undefined || (changes.length === 0 && record.prefixes === null)) return changes
  const replaced = entry.writes.flatMap((write, i) => (isShown(write) ? [record.replaced[i] ?? null] : []))
  return [changeWithRecord(entry, { ...record, replaced }), ...changes]
}

export const changeWithRecord = (entry: Entry, record: HistoryRecord): ChangeRecord => ({
  key: HISTORY_CHANGE_KEY,
  value: encodeHistoryRecord(record),
  expiresAtWallMs: NEVER_EXPIRES,
  seq: entryVersion(entry),
  epoch: entry.epoch,
})

function groupByCollection(writes: readonly KeyWrite[]): CollectionWrites {
  const memberWritesByPrefix = new Map<Key, KeyWrite[]>()
  const deletedPrefixByKey = new Map<Key, Key>()
  for (const write of writes) {
    const isTombstone = write.key.startsWith(TOMBSTONE_KEY_PREFIX)
    const part = decodeCollectionPartKey(isTombstone ? partPrefixOfTombstoneOrTrim(write.key) : write.key)
    if (part === null) continue
    if (isTombstone) deletedPrefixByKey.set(part.key, part.partKeyPrefix)
    else if (part.type !== null) {
      const memberWrites = memberWritesByPrefix.get(part.partKeyPrefix)
      if (memberWrites === undefined) memberWritesByPrefix.set(part.partKeyPrefix, [write])
      else memberWrites.push(write)
    }
  }
  return { memberWritesByPrefix, deletedPrefixByKey }
}

/** Whether a key names a part that holds a member of a collection. */
function isMemberKey(key: Key): boolean {
  const part = decodeCollectionPartKey(key)
  return part !== null && part.type !== null
}

/** Replaces the write of a part by the hint about that part. For a hiding hint, it drops both. */
function withHintsApplied(writes: readonly KeyWrite[]): readonly KeyWrite[] {
  const hintedKeys = new Set<Key>()
  for (const { key } of writes) if (isChangefeedHintKey(key)) hintedKeys.add(targetKeyOfChangefeedHint(key))
  if (hintedKeys.size === 0) return writes
  return writes
    .filter(({ key }) => !hintedKeys.has(key) && !isHideFromChangefeedHintKey(key))
    .map((write) =>
      isChangefeedHintKey(write.key) ? { ...write, key: targetKeyOfChangefeedHint(write.key) } : write,
    )
}

/**
 * Whether the head wrote this entry in the background, to delete members that a large trim has removed. Such
 * an entry writes a trim record, and no key that clients see.
 */
export const isTrimStep = (writes: readonly KeyWrite[]): boolean =>
  writes.every(({ key }) => isReservedKey(key)) &&
  writes.some(({ key }) => key.startsWith(TRIM_RECORD_KEY_PREFIX))
