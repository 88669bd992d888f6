import { isReservedKey, RESERVED_KEYS_END } from '../../../protocol/collections.ts'
import type { Key } from '../../../protocol/ids.ts'
import type { CleanStore, StoredItem } from '../../store/clean-store.ts'

/** Selects one page of keys. The fields mean the same as in the store's `ScanOptions`. */
export interface PageOptions {
  prefix: Key
  after: Key | null
  limit: number
  bytesMax: number
  keysOnly?: boolean
  leftOutBytesMax?: number
}

interface Page {
  items: StoredItem[]
  /** Whether more keys follow. */
  more: boolean
}

/**
 * A scan skips stored keys that belong to other chains, and a slot move may have copied millions of them
 * here. After skipping about this many, the scan returns an empty page, so that other clients are served.
 */
export const SCAN_SKIPPED_KEYS_MAX = 2048
/** Number of keys that are read at a time while keys of other chains are skipped. */
const SKIP_BATCH_KEYS = 512

/**
 * Returns a page of keys as clients see them: without the parts of collections and the keys of other chains.
 *
 * @param options.isOwn - whether a key belongs to this chain, and not to another one. Default: all do.
 * @param options.skippedMax - after this many keys of other chains, an empty page is returned. Its
 * `skippedTo` is the key after which the scan must continue. Default: no limit.
 */
export function scanVisibleKeys(
  store: CleanStore,
  options: PageOptions & { readonly isOwn?: ((key: Key) => boolean) | null; readonly skippedMax?: number },
): Page & { readonly skippedTo?: Key } {
  const { isOwn = null, skippedMax = Number.POSITIVE_INFINITY, ...range } = options
  let page = pageWithoutParts(store, range)
  if (isOwn === null) return page
  for (let skipped = 0; ;) {
    const own = page.items.filter(({ key }) => isOwn(key))
    const last = page.items.at(-1)
    if (own.length > 0 || !page.more || last === undefined)
      return { items: own.slice(0, range.limit), more: page.more || own.length > range.limit }
    // Count each page as at least `SKIP_BATCH_KEYS` keys, even if it has fewer because its values are large.
    skipped += Math.max(page.items.length, SKIP_BATCH_KEYS)
    if (skipped >= skippedMax) return { items: [], more: true, skippedTo: last.key }
    page = pageWithoutParts(store, { ...range, after: last.key, limit: SKIP_BATCH_KEYS })
  }
}

/**
 * Scans the store, but leaves out the reserved keys that hold the parts of collections, such as hash fields.
 * They are included only if the prefix asks for them.
 */
function pageWithoutParts(store: CleanStore, options: PageOptions): Page {
  const page = scanWithinSizeLimits(store, options)
  if (isReservedKey(options.prefix)) return page
  const firstPartIndex = page.items.findIndex(({ key }) => isReservedKey(key))
  if (firstPartIndex < 0) return page
  // The reserved keys share one prefix, so they are adjacent in key order. One more scan that starts after
  // them skips them all.
  return firstPartIndex === 0
    ? pageWithoutParts(store, { ...options, after: RESERVED_KEYS_END })
    : { items: page.items.slice(0, firstPartIndex), more: true }
}

/** Scans up to `limit` items or `bytesMax` bytes, and reports whether more keys follow. */
export function scanWithinSizeLimits(store: CleanStore, options: PageOptions): Page {
  const items = store.scan(options)
  const last = items.at(-1)
  if (last === undefined) return { items, more: false }
  return {
    items,
    more: store.scan({ prefix: options.prefix, after: last.key, limit: 1, keysOnly: true }).length > 0,
  }
}
