import {
  decodeCollectionRoot,
  decodePartKey,
  isChangeNoteKey,
  isHideChangeNoteKey,
  isReservedKey,
  keyOfChangeNote,
  partKeyPrefix,
  partPrefixOfRecord,
  TOMBSTONE_KEYS_START,
  TRIM_KEYS_START,
} from '../../protocol/collections.ts'
import type { Write } from '../../protocol/entry.ts'
import { asMillis, type Key } from '../../protocol/ids.ts'

/**
 * Returns the writes of one entry as changefeed clients see them. A collection, such as a hash, is stored as
 * a *root* under its own key and as separate *parts*, such as its fields.
 *
 * - A change of a collection appears as the changed parts, with the time to live of the collection's key. The
 *   root appears only if no part has changed, for example with a new time to live.
 * - A deleted or replaced collection appears as one delete of its key, or as the new value.
 * - Parts that hold no member, such as the order of a sorted set, are omitted.
 * - A note appears as the part that it is about, in place of any write of that part.
 * - The members that a large trim has removed appear when the head deletes them.
 * - Tombstones, and the later deletions of their parts, are omitted.
 */
export function writesForChangefeed(writes: readonly Write[]): readonly Write[] {
  if (!writes.some(({ key }) => isReservedKey(key))) return writes
  if (isTrimStep(writes))
    return withNotesApplied(writes).filter(({ key }) => decodePartKey(key)?.type != null)
  /**
   * The writes to parts of collections, such as fields of a hash. They are grouped by the key prefix that all
   * parts of one collection share.
   */
  const parts = new Map<Key, Write[]>()
  /**
   * Maps the key of each deleted collection to the prefix under which its parts, such as hash fields, are
   * stored.
   */
  const dead = new Map<Key, Key>()
  for (const write of withNotesApplied(writes)) {
    const isTombstone = write.key.startsWith(TOMBSTONE_KEYS_START)
    const part = decodePartKey(isTombstone ? partPrefixOfRecord(write.key) : write.key)
    if (part === null || (part.type === null && !isTombstone)) continue
    const siblings = parts.get(part.siblings)
    if (isTombstone) dead.set(part.key, part.siblings)
    else if (siblings === undefined) parts.set(part.siblings, [write])
    else siblings.push(write)
  }
  const shown: Write[] = []
  for (const write of writes) {
    const { key, value, expiresAtWallMs } = write
    if (isReservedKey(key)) continue
    const old = dead.get(key)
    if (old !== undefined) shown.push(...(parts.get(old) ?? []))
    const root = value === null ? null : decodeCollectionRoot(value)
    if (root !== null && old !== undefined) shown.push({ key, value: null, expiresAtWallMs: asMillis(0) })
    const changed = root === null ? [] : (parts.get(partKeyPrefix(key, root.born)) ?? [])
    if (changed.length === 0) shown.push(write)
    for (const part of changed) shown.push({ ...part, expiresAtWallMs })
  }
  return shown
}

function withNotesApplied(writes: readonly Write[]): readonly Write[] {
  const noted = new Set<Key>()
  for (const { key } of writes) if (isChangeNoteKey(key)) noted.add(keyOfChangeNote(key))
  if (noted.size === 0) return writes
  return writes
    .filter(({ key }) => !noted.has(key) && !isHideChangeNoteKey(key))
    .map((write) => (isChangeNoteKey(write.key) ? { ...write, key: keyOfChangeNote(write.key) } : write))
}

/** Whether these are the writes of a background step after a trim: a trim record, and no root. */
const isTrimStep = (writes: readonly Write[]): boolean =>
  writes.every(({ key }) => isReservedKey(key)) && writes.some(({ key }) => key.startsWith(TRIM_KEYS_START))
