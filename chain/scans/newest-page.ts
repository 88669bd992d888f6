import {
  decodeCollectionPartKey,
  isReservedKey,
  RESERVED_KEYS_END,
  trimRecordKeyForPartPrefix,
} from '../../protocol/collections.ts'
import type { VersionedValue } from '../../protocol/commands.ts'
import type { Key } from '../../protocol/ids.ts'
import { type DirtyVersion, dirtyVersionToValue, type InMemoryChainLog } from '../log.ts'
import { scanWithinSizeLimits } from '../recovery/snapshot-outgoing.ts'
import { ownedKeyFilter } from '../slots/slot-owner.ts'
import type { Replica } from '../state.ts'
import type { CleanStore, StoredItem } from '../store/clean-store.ts'

type PageOptions = Parameters<typeof scanWithinSizeLimits>[1]
type Page = ReturnType<typeof scanWithinSizeLimits>

/**
 * A scan skips stored keys that belong to other chains, and a slot move may have copied millions of them
 * here. This is the most that it skips for one page.
 */
export const SCAN_SKIPPED_KEYS_MAX = 2048
/** Number of keys that are read at a time while keys of other chains are skipped. */
const SKIPPED_AT_ONCE = 512

/**
 * Returns a page of keys as clients see them.
 *
 * @param options.isOwn - whether a key belongs to this chain and not to a slot move. Default: all do.
 * @param options.skippedMax - after this many keys of other chains, an empty page with `skippedTo` is
 * returned. Default: no limit.
 */
export function scanPageOfClientVisibleKeys(
  store: CleanStore,
  options: PageOptions & { readonly isOwn?: ((key: Key) => boolean) | null; readonly skippedMax?: number },
): Page & { readonly skippedTo?: Key } {
  const { isOwn = null, skippedMax = Number.POSITIVE_INFINITY, ...range } = options
  let page = pageWithoutParts(store, range)
  if (isOwn === null) return page
  for (let skipped = 0; ; ) {
    const own = page.items.filter(({ key }) => isOwn(key))
    const last = page.items.at(-1)
    if (own.length > 0 || !page.more || last === undefined)
      return { items: own.slice(0, range.limit), more: page.more || own.length > range.limit }
    // Count each page as at least `SKIPPED_AT_ONCE` keys, even if it has fewer because its values are large.
    skipped += Math.max(page.items.length, SKIPPED_AT_ONCE)
    if (skipped >= skippedMax) return { items: [], more: true, skippedTo: last.key }
    page = pageWithoutParts(store, { ...range, after: last.key, limit: SKIPPED_AT_ONCE })
  }
}

/**
 * Scans the store, but leaves out the internal keys that hold the parts of collections, such as hash fields.
 * They are included only if the prefix asks for them.
 */
function pageWithoutParts(store: CleanStore, options: PageOptions): Page {
  const page = scanWithinSizeLimits(store, options)
  const hidden = isReservedKey(options.prefix) ? -1 : page.items.findIndex(({ key }) => isReservedKey(key))
  if (hidden < 0) return page
  // The internal keys share one prefix, so they are adjacent in key order. One more scan that starts after
  // them skips them all.
  return hidden === 0
    ? pageWithoutParts(store, { ...options, after: RESERVED_KEYS_END })
    : { items: page.items.slice(0, hidden), more: true }
}

/**
 * Returns a page of keys in which dirty versions replace clean ones.
 *
 * @param dirtyOf - returns the dirty version to use for a key, or null to use the clean one.
 */
export function scanPageWithDirtyVersions(
  replica: Replica,
  options: Omit<PageOptions, 'bytesMax'> & { readonly skippedMax?: number },
  dirtyOf: (key: Key) => DirtyVersion | null,
): ReturnType<typeof scanPageOfClientVisibleKeys> & { readonly committed: boolean } {
  const { prefix, after, limit, skippedMax = Number.POSITIVE_INFINITY } = options
  const found = new Map<Key, VersionedValue | null>()
  const isOwn = ownedKeyFilter(replica)
  for (const key of dirtyKeysNear(replica.log, prefix)) {
    if (!key.startsWith(prefix) || (after !== null && key <= after)) continue
    if ((isReservedKey(key) && !isReservedKey(prefix)) || isOwn?.(key) === false) continue
    const dirty = dirtyOf(key)
    if (dirty !== null) found.set(key, dirtyVersionToValue(dirty))
  }
  const committed = found.size === 0
  const bytesMax = replica.limits.pageBytesMax
  const hiddenMax = found.size
  let present: StoredItem[] = []
  let more = true
  // Usually this loop runs once. It reads further clean keys only if uncommitted deletions hide all keys read
  // so far. The page must not be empty, because the client continues after the page's last key.
  for (let from = after; more && present.length === 0; ) {
    const range = { prefix, after: from, limit: limit + hiddenMax, bytesMax }
    const clean = scanPageOfClientVisibleKeys(replica.store, { isOwn, skippedMax, ...range })
    more = clean.more
    // Keys after the last clean key that was read belong to a later page.
    const end = more ? (clean.items.at(-1)?.key ?? clean.skippedTo ?? null) : null
    for (const item of clean.items) if (!found.has(item.key)) found.set(item.key, item)
    present = [...found]
      .flatMap(([key, item]) => (item === null || (end !== null && key > end) ? [] : [{ ...item, key }]))
      .sort((a, b) => (a.key < b.key ? -1 : 1))
    if (present.length === 0 && clean.skippedTo !== undefined) return { committed, ...clean }
    from = end
  }
  const items = present.slice(0, Math.min(limit, countWithin(present, bytesMax)))
  return { items, more: more || present.length > items.length, committed }
}

/**
 * Returns the dirty keys with this prefix, and perhaps other dirty keys too. If the prefix is that of one
 * collection's parts, such as the fields of a hash, it looks only at the entries that wrote this collection.
 * So a scan of one collection does not visit unrelated writes.
 */
function dirtyKeysNear(log: InMemoryChainLog, prefix: Key): Iterable<Key> {
  const part = decodeCollectionPartKey(prefix)
  if (part === null) return log.dirtyKeys()
  const keys = new Set<Key>()
  // An entry that changes a part of a living collection also writes the root or the trim record.
  for (const written of [part.key, trimRecordKeyForPartPrefix(part.siblings)])
    for (const { seq } of log.dirtyVersions(written) ?? [])
      for (const { key } of log.entryAt(seq)?.writes ?? []) keys.add(key)
  return keys
}

/** Returns how many items, counted from the first, are needed to reach `bytesMax`. */
function countWithin(items: readonly StoredItem[], bytesMax: number): number {
  let bytes = 0
  const last = items.findIndex(({ key, value }) => {
    bytes += key.length + value.length
    return bytes >= bytesMax
  })
  return last === -1 ? items.length : last + 1
}
