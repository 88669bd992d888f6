/**
 * Deletes collections (see `protocol/collections.ts`). Every entry that deletes or replaces a root also
 * writes a tombstone, even if the cause is expiry or a command for plain values. The head deletes the parts
 * later, a few at a time.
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
 * The position at which the search for parts to delete continues: after a part of a tombstone, or after the
 * whole tombstone.
 */
export interface TombstoneCursor {
  readonly tombstone: Key
  /** The last part that was found, or null if this tombstone is finished. */
  readonly part: Key | null
}

/**
 * Returns keys that may be deleted now: the parts of each deleted collection, followed by its tombstone.
 * Equal stores give equal results at every replica.
 *
 * @param options.from - `next` of the previous step, whose keys must have been deleted, or null to start at
 * the first tombstone. It keeps a step from scanning keys whose deletion has not reached the disk yet.
 * @param options.isOwn - whether a tombstone belongs to this chain and not to a slot move. If null, all do.
 * @returns the keys, and the cursor for the next step, which is null after the last tombstone.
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
