import { isReserved, partIn, partsIn, partsOf, rootOf, TOMBSTONES } from '../../protocol/collections.ts'
import type { Write } from '../../protocol/entry.ts'
import { asMillis, type Key } from '../../protocol/ids.ts'

/**
 * Returns the writes of one entry as watchers see them.
 *
 * - A change of a collection is shown by the parts that it concerns, with the time to live of their key. Its
 *   root is shown only if no part has changed, as by a new time to live.
 * - The end of a collection is one delete of its key, or the value that replaces it.
 * - Parts that hold no member, such as the order of a sorted set, are not shown.
 * - Tombstones, and the entries that delete what lies in them, are not shown.
 */
export function shownWrites(writes: readonly Write[]): readonly Write[] {
  if (!writes.some(({ key }) => isReserved(key))) return writes
  /** The changed parts, by what the keys of their siblings begin with. */
  const parts = new Map<Key, Write[]>()
  /** The beginning of the keys of all parts of each dead collection, by the key of the collection. */
  const dead = new Map<Key, Key>()
  for (const write of writes) {
    const isTombstone = write.key.startsWith(TOMBSTONES)
    const part = partIn(isTombstone ? partsIn(write.key) : write.key)
    if (part === null || (part.type === null && !isTombstone)) continue
    const siblings = parts.get(part.siblings)
    if (isTombstone) dead.set(part.key, part.siblings)
    else if (siblings === undefined) parts.set(part.siblings, [write])
    else siblings.push(write)
  }
  const shown: Write[] = []
  for (const write of writes) {
    const { key, value, expiresAtWallMs } = write
    if (isReserved(key)) continue
    const old = dead.get(key)
    if (old !== undefined) shown.push(...(parts.get(old) ?? []))
    const root = value === null ? null : rootOf(value)
    if (root !== null && old !== undefined) shown.push({ key, value: null, expiresAtWallMs: asMillis(0) })
    const changed = root === null ? [] : (parts.get(partsOf(key, root.born)) ?? [])
    if (changed.length === 0) shown.push(write)
    for (const part of changed) shown.push({ ...part, expiresAtWallMs })
  }
  return shown
}
