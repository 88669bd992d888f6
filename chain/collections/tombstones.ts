/**
 * The end of collections (see `protocol/collections.ts`). Whatever deletes or replaces a root, also a command
 * that knows nothing of collections or the end of its time to live, leaves a tombstone in the same entry. The
 * head deletes the parts later, some at a time.
 */
import { isReserved, partsIn, rootOf, TOMBSTONES, tombstoneOf } from '../../protocol/collections.ts'
import type { Versioned } from '../../protocol/commands.ts'
import type { Write } from '../../protocol/entry.ts'
import { asMillis, type Key } from '../../protocol/ids.ts'
import type { Budget } from '../background/budget.ts'
import type { CleanStore } from '../store/clean-store.ts'

const NEVER = asMillis(0)
const EMPTY = new Uint8Array(0)

/** Returns a tombstone for each collection whose root these writes delete or replace. */
export function tombstonesFor(writes: readonly Write[], newest: (key: Key) => Versioned | null): Write[] {
  const tombstones: Write[] = []
  for (const { key, value } of writes) {
    if (isReserved(key)) continue
    const before = newest(key)
    const root = before === null ? null : rootOf(before.value)
    if (root === null || (value !== null && rootOf(value)?.born === root.born)) continue
    tombstones.push({ key: tombstoneOf(key, root.born), value: EMPTY, expiresAtWallMs: NEVER })
  }
  return tombstones
}

/**
 * The position where the search for dead parts goes on: in a tombstone after one of its parts, or after a
 * tombstone.
 */
export interface TombstoneCursor {
  readonly tombstone: Key
  /** Null: this tombstone is done. */
  readonly part: Key | null
}

/**
 * Returns keys that may be deleted now: the parts of dead collections, each followed by its tombstone. The
 * same store has the same ones at every replica.
 *
 * @param options.from - `next` of the step before, whose keys must have been deleted. So no step walks
 * through keys whose deletion has not reached the disk yet. Null: the first tombstone.
 * @param options.isOwn - tells the tombstones of this chain from those of moves. Null: all are its own.
 * @returns the keys, and where to go on; null: no tombstone follows.
 */
export function deadKeys(
  store: CleanStore,
  budget: Budget,
  { from, isOwn }: { readonly from: TombstoneCursor | null; readonly isOwn: ((key: Key) => boolean) | null },
): { readonly keys: Key[]; readonly next: TombstoneCursor | null } {
  const keys: Key[] = []
  let next = from
  while (!budget.isSpent) {
    const tombstone = next?.part != null ? next.tombstone : tombstoneAfter(store, next?.tombstone ?? null)
    if (tombstone === null) return { keys, next: null }
    const after = next?.part ?? null
    next = { tombstone, part: null }
    if (isOwn?.(tombstone) !== false) {
      const parts = store.scan({ prefix: partsIn(tombstone), after, keysOnly: true, ...budget.scanBounds })
      for (const { key } of parts) {
        keys.push(key)
        budget.spend(key.length)
      }
      if (budget.isSpent) return { keys, next: { tombstone, part: keys.at(-1) ?? null } }
      keys.push(tombstone)
    }
    budget.spend(tombstone.length, TOMBSTONE_ITEMS)
  }
  return { keys, next }
}

/** A tombstone takes two scans, which cost about as much as the deletion of this many parts. */
const TOMBSTONE_ITEMS = 2

const tombstoneAfter = (store: CleanStore, after: Key | null): Key | null =>
  store.scan({ prefix: TOMBSTONES, after, limit: 1 })[0]?.key ?? null
