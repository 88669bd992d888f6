import {
  decodeCollectionPartKey,
  isReservedKey,
  trimRecordKeyForPartPrefix,
} from '../../../protocol/collections.ts'
import type { VersionedValue } from '../../../protocol/commands.ts'
import type { Key } from '../../../protocol/ids.ts'
import { type DirtyVersion, dirtyVersionToValue, type InMemoryChainLog } from '../../log.ts'
import type { Replica } from '../../state.ts'
import type { StoredItem } from '../../store/clean-store.ts'
import { ownedKeyFilter } from '../slots/slot-owner.ts'
import { type PageOptions, scanVisibleKeys } from './visible-keys.ts'

/**
 * Returns a page of keys in which dirty versions replace clean ones.
 *
 * @param options.skippedMax - limits how many keys of other chains are skipped (see `scanVisibleKeys`).
 * @param chooseDirtyVersion - returns the dirty version to use for a key, or null to use the clean one.
 * @returns the page. It is `committed` if no dirty version was chosen for this page or a later one.
 */
export function scanPageWithDirtyVersions(
  replica: Replica,
  options: Omit<PageOptions, 'bytesMax'> & { readonly skippedMax?: number },
  chooseDirtyVersion: (key: Key) => DirtyVersion | null,
): ReturnType<typeof scanVisibleKeys> & { readonly committed: boolean } {
  const { prefix, after, limit, keysOnly = false, skippedMax = Number.POSITIVE_INFINITY } = options
  const isOwn = ownedKeyFilter(replica)
  const dirtyVersions = dirtyVersionsInRange(replica.log, options, isOwn, chooseDirtyVersion)
  const committed = dirtyVersions.size === 0
  const bytesMax = replica.limits.pageBytesMax
  // Each dirty version may delete one of the clean keys.
  const cleanLimit = limit + dirtyVersions.size
  let present: StoredItem[] = []
  let more = true
  // Usually this loop runs once. It reads further clean keys only if uncommitted deletions hide all keys read
  // so far. The page must not be empty, because the client continues after the page's last key.
  for (let from = after; more && present.length === 0;) {
    const range = { prefix, after: from, limit: cleanLimit, bytesMax, keysOnly }
    const clean = scanVisibleKeys(replica.store, { isOwn, skippedMax, ...range })
    more = clean.more
    // Keys after the last clean key that was read belong to a later page.
    const end = more ? (clean.items.at(-1)?.key ?? clean.skippedTo ?? null) : null
    present = clean.items.filter(({ key }) => !dirtyVersions.has(key))
    for (const [key, version] of dirtyVersions)
      if (version !== null && (end === null || key <= end)) present.push({ ...version, key })
    present.sort((a, b) => (a.key < b.key ? -1 : 1))
    if (present.length === 0 && clean.skippedTo !== undefined) return { committed, ...clean }
    from = end
  }
  const items = present.slice(0, Math.min(limit, itemCountToReachBytes(present, bytesMax)))
  return { items, more: more || present.length > items.length, committed }
}

/** Returns the dirty versions that a scan must show, by key. A deletion is null. */
function dirtyVersionsInRange(
  log: InMemoryChainLog,
  { prefix, after }: Pick<PageOptions, 'prefix' | 'after'>,
  isOwn: ((key: Key) => boolean) | null,
  chooseDirtyVersion: (key: Key) => DirtyVersion | null,
): Map<Key, VersionedValue | null> {
  const versionsByKey = new Map<Key, VersionedValue | null>()
  for (const key of candidateDirtyKeys(log, prefix)) {
    if (!key.startsWith(prefix) || (after !== null && key <= after)) continue
    if ((isReservedKey(key) && !isReservedKey(prefix)) || isOwn?.(key) === false) continue
    const dirty = chooseDirtyVersion(key)
    if (dirty !== null) versionsByKey.set(key, dirtyVersionToValue(dirty))
  }
  return versionsByKey
}

/**
 * Returns the dirty keys with this prefix, and perhaps other dirty keys too. If the prefix is that of one
 * collection's parts, such as the fields of a hash, it looks only at the entries that wrote this collection.
 * So a scan of one collection does not visit unrelated writes.
 */
function candidateDirtyKeys(log: InMemoryChainLog, prefix: Key): Iterable<Key> {
  const part = decodeCollectionPartKey(prefix)
  if (part === null) return log.dirtyKeys()
  const keys = new Set<Key>()
  // An entry that changes a part also writes the collection's own key or its trim record.
  for (const written of [part.key, trimRecordKeyForPartPrefix(part.partKeyPrefix)])
    for (const { seq } of log.dirtyVersions(written) ?? [])
      for (const { key } of log.entryAt(seq)?.writes ?? []) keys.add(key)
  return keys
}

/** Returns how many items, counted from the first, are needed to reach `bytesMax`, or else their number. */
function itemCountToReachBytes(items: readonly StoredItem[], bytesMax: number): number {
  let bytes = 0
  const last = items.findIndex(({ key, value }) => {
    bytes += key.length + value.length
    return bytes >= bytesMax
  })
  return last === -1 ? items.length : last + 1
}
