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
import type { KeyWrite } from '../../../protocol/entry.ts'
import { type Key, NEVER_EXPIRES } from '../../../protocol/ids.ts'

/**
 * Returns the writes of one entry as changefeed clients see them. A collection, such as a hash, is stored as
 * a *root* under its own key and as separate *parts*, such as its fields.
 *
 * - A change of a collection appears as the changed parts, with the time to live of the collection's key. The
 *   root appears only if no part has changed, for example with a new time to live.
 * - A deleted or replaced collection appears as one delete of its key, or as the new value.
 * - Parts that hold no member, such as the order of a sorted set, are omitted.
 * - A changefeed hint appears as the part that it is about, in place of any write of that part.
 * - The members that a large trim has removed appear when the head deletes them.
 * - Tombstones, and the later deletions of their parts, are omitted.
 */
export function writesForChangefeed(writes: readonly KeyWrite[]): readonly KeyWrite[] {
  if (!writes.some(({ key }) => isReservedKey(key))) return writes
  if (isTrimStep(writes))
    return withHintsApplied(writes).filter(({ key }) => decodeCollectionPartKey(key)?.type != null)
  /**
   * The writes to parts of collections, such as fields of a hash. They are grouped by the key prefix that all
   * parts of one collection share.
   */
  const parts = new Map<Key, KeyWrite[]>()
  /**
   * Maps the key of each deleted collection to the prefix under which its parts, such as hash fields, are
   * stored.
   */
  const deletedPrefixes = new Map<Key, Key>()
  for (const write of withHintsApplied(writes)) {
    const isTombstone = write.key.startsWith(TOMBSTONE_KEY_PREFIX)
    const part = decodeCollectionPartKey(isTombstone ? partPrefixOfTombstoneOrTrim(write.key) : write.key)
    if (part === null || (part.type === null && !isTombstone)) continue
    const siblings = parts.get(part.partKeyPrefix)
    if (isTombstone) deletedPrefixes.set(part.key, part.partKeyPrefix)
    else if (siblings === undefined) parts.set(part.partKeyPrefix, [write])
    else siblings.push(write)
  }
  const visible: KeyWrite[] = []
  for (const write of writes) {
    const { key, value, expiresAtWallMs } = write
    if (isReservedKey(key)) continue
    const deletedPrefix = deletedPrefixes.get(key)
    if (deletedPrefix !== undefined) visible.push(...(parts.get(deletedPrefix) ?? []))
    const root = value === null ? null : decodeCollectionRoot(value)
    if (root !== null && deletedPrefix !== undefined)
      visible.push({ key, value: null, expiresAtWallMs: NEVER_EXPIRES })
    const changed = root === null ? [] : (parts.get(collectionPartKeyPrefix(key, root.born)) ?? [])
    if (changed.length === 0) visible.push(write)
    for (const part of changed) visible.push({ ...part, expiresAtWallMs })
  }
  return visible
}

/** Returns the writes of one entry as a mirror sees them: plain values and roots, but no parts. */
export const writesForMirror = (writes: readonly KeyWrite[]): readonly KeyWrite[] =>
  writes.filter(({ key }) => !isReservedKey(key))

function withHintsApplied(writes: readonly KeyWrite[]): readonly KeyWrite[] {
  const hinted = new Set<Key>()
  for (const { key } of writes) if (isChangefeedHintKey(key)) hinted.add(targetKeyOfChangefeedHint(key))
  if (hinted.size === 0) return writes
  return writes
    .filter(({ key }) => !hinted.has(key) && !isHideFromChangefeedHintKey(key))
    .map((write) =>
      isChangefeedHintKey(write.key) ? { ...write, key: targetKeyOfChangefeedHint(write.key) } : write,
    )
}

/** Whether these are the writes of a background step after a trim: a trim record, and no root. */
export const isTrimStep = (writes: readonly KeyWrite[]): boolean =>
  writes.every(({ key }) => isReservedKey(key)) &&
  writes.some(({ key }) => key.startsWith(TRIM_RECORD_KEY_PREFIX))
