import type { StoredItem } from '../../../chain/store/clean-store.ts'
import { isChangefeedHintKey } from '../../../protocol/collections.ts'
import { type Entry, versionOfWrite } from '../../../protocol/entry.ts'
import { asKey, type Key } from '../../../protocol/ids.ts'
import { NO_ROWS, RowRun } from '../../../protocol/rows/row-run.ts'
import type { UncountedSnapshot } from '../../../storage/durable-store.ts'

/** The log may add many keys between two of the store. They are yielded in runs of at most this many. */
const RUN_ITEMS_MAX = 1024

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

  /** Merges the written keys into the snapshot's runs. A written key replaces its item. */
  function* runs(prefix = asKey('')): Generator<RowRun, void> {
    let nextIndex = countKeysBefore(keys, prefix)
    /** Yields the items of a run with the written ones up to the key `last`, or with all that are left. */
    function* merged(run: RowRun, last: Key | null): Generator<RowRun, void> {
      const items = [...run].filter(({ key }) => !written.has(key))
      for (
        let key = keys[nextIndex];
        key?.startsWith(prefix) && (last === null || key <= last);
        key = keys[++nextIndex]
      ) {
        const item = written.get(key)
        if (item) items.push(item)
      }
      items.sort((a, b) => (a.key < b.key ? -1 : 1))
      while (items.length > 0) yield RowRun.of(items.splice(0, RUN_ITEMS_MAX))
    }
    for (const run of snapshot.runs(prefix)) yield* run.count === 0 ? [run] : merged(run, run.lastKey)
    yield* merged(NO_ROWS, null)
  }
  return { applied, get, runs, close: () => snapshot.close() }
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
