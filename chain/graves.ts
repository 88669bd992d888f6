/**
 * The end of collections (see `protocol/collections.ts`). Whatever deletes or replaces a root, also a command
 * that knows nothing of collections or the end of its time to live, leaves a grave in the same entry. The
 * head deletes the parts later, some at a time.
 */
import { GRAVES, graveOf, isReserved, partsIn, rootOf } from '../protocol/collections.ts'
import type { Versioned } from '../protocol/commands.ts'
import type { Write } from '../protocol/entry.ts'
import { asMillis, type Key } from '../protocol/ids.ts'
import type { Budget } from './budget.ts'
import type { CleanStore } from './clean-store.ts'

const NEVER = asMillis(0)
const EMPTY = new Uint8Array(0)

/** Returns a grave for each collection whose root these writes delete or replace. */
export function gravesFor(writes: readonly Write[], newest: (key: Key) => Versioned | null): Write[] {
  const graves: Write[] = []
  for (const { key, value } of writes) {
    if (isReserved(key)) continue
    const before = newest(key)
    const root = before === null ? null : rootOf(before.value)
    if (root === null || (value !== null && rootOf(value)?.born === root.born)) continue
    graves.push({ key: graveOf(key, root.born), value: EMPTY, expiresAtWallMs: NEVER })
  }
  return graves
}

/** The place where the search for dead parts goes on: in a grave after one of its parts, or after a grave. */
export interface GraveCursor {
  readonly grave: Key
  /** Null: this grave is done. */
  readonly part: Key | null
}

/**
 * Returns keys that may be deleted now: the parts of dead collections, each followed by its grave. The same
 * store has the same ones at every replica.
 *
 * @param options.from - `next` of the step before, whose keys must have been deleted. So no step walks
 * through keys whose deletion has not reached the disk yet. Null: the first grave.
 * @param options.isOwn - tells the graves of this chain from those of moves. Null: all are its own.
 * @returns the keys, and where to go on; null: no grave follows.
 */
export function deadKeys(
  store: CleanStore,
  budget: Budget,
  { from, isOwn }: { readonly from: GraveCursor | null; readonly isOwn: ((key: Key) => boolean) | null },
): { readonly keys: Key[]; readonly next: GraveCursor | null } {
  const keys: Key[] = []
  let next = from
  while (!budget.isSpent) {
    const grave = next?.part != null ? next.grave : graveAfter(store, next?.grave ?? null)
    if (grave === null) return { keys, next: null }
    const after = next?.part ?? null
    next = { grave, part: null }
    if (isOwn?.(grave) !== false) {
      const parts = store.scan({ prefix: partsIn(grave), after, keysOnly: true, ...budget.scanBounds })
      for (const { key } of parts) {
        keys.push(key)
        budget.spend(key.length)
      }
      if (budget.isSpent) return { keys, next: { grave, part: keys.at(-1) ?? null } }
      keys.push(grave)
    }
    budget.spend(grave.length, GRAVE_ITEMS)
  }
  return { keys, next }
}

/** A grave takes two scans, which cost about as much as the deletion of this many parts. */
const GRAVE_ITEMS = 2

const graveAfter = (store: CleanStore, after: Key | null): Key | null =>
  store.scan({ prefix: GRAVES, after, limit: 1 })[0]?.key ?? null
