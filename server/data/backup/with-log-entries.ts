import type { StoredItem } from '../../../chain/store/clean-store.ts'
import { isChangefeedHintKey } from '../../../protocol/collections.ts'
import { type Entry, versionOfWrite } from '../../../protocol/entry.ts'
import { asKey, type Key } from '../../../protocol/ids.ts'
import type { UncountedSnapshot } from '../../../storage/durable-store.ts'

/**
 * Returns what a snapshot would hold if `entries` were applied to it. A stale backup needs them, because an
 * acknowledged write may still be dirty at this member. The store is not changed, because the chain may yet
 * drop these entries.
 *
 * @param entries - the entries that follow the snapshot's position, in order. They are read before this
 * returns.
 */
export function withLogEntries(snapshot: UncountedSnapshot, entries: Iterable<Entry>): UncountedSnapshot {
  let { applied } = snapshot
  /** The last write of each key. Null stands for a deletion. */
  const written = new Map<Key, StoredItem | null>()
  for (const entry of entries) {
    applied = { epoch: entry.epoch, seq: entry.seq }
    for (const [i, { key, value, expiresAtWallMs }] of entry.writes.entries())
      if (!isChangefeedHintKey(key))
        written.set(key, value && { key, value, expiresAtWallMs, version: versionOfWrite(entry, i) })
  }
  const keys = [...written.keys()].sort()
  const get = (key: Key) => (written.has(key) ? (written.get(key) ?? null) : snapshot.get(key))

  /** Merges the written keys into the snapshot's items, in key order. A written key replaces its item. */
  function* items(prefix = asKey('')): Generator<StoredItem | null, void> {
    let nextIndex = countKeysBefore(keys, prefix)
    for (const item of snapshot.items(prefix)) {
      if (item !== null)
        for (let key = keys[nextIndex]; key !== undefined && key <= item.key; key = keys[++nextIndex])
          yield get(key)
      if (item === null || !written.has(item.key)) yield item
    }
    for (let key = keys[nextIndex]; key?.startsWith(prefix); key = keys[++nextIndex]) yield get(key)
  }
  return { applied, get, items, close: () => snapshot.close() }
}

/** Returns how many of the sorted keys are less than `bound`, by binary search. */
function countKeysBefore(sorted: readonly Key[], bound: Key): number {
  let low = 0
  let high = sorted.length
  while (low < high) {
    const middle = (low + high) >>> 1
    if ((sorted[middle] ?? bound) < bound) low = middle + 1
    else high = middle
  }
  return low
}
