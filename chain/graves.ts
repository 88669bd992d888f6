/**
 * The end of collections (see `protocol/collections.ts`). Whatever deletes or replaces a root, also a command
 * that knows nothing of collections or the end of its time to live, leaves a grave in the same entry. The
 * head deletes the parts later, some at a time.
 */
import { GRAVES, graveOf, isReserved, partsIn, rootOf } from '../protocol/collections.ts'
import type { Versioned } from '../protocol/commands.ts'
import type { Write } from '../protocol/entry.ts'
import { asMillis, type Key } from '../protocol/ids.ts'
import type { CleanStore } from './clean-store.ts'

const NEVER = asMillis(0)
const EMPTY = new Uint8Array(0)
/** Parts that are deleted in one go. */
const PARTS_MAX = 8192
/** A scan also reads the values of the parts, which must not fill the memory. */
const PART_BYTES_MAX = 16 * 1024 * 1024
const GRAVES_MAX = 1024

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

/**
 * Returns keys that may be deleted now, in this order: the parts of dead collections, and graves that are
 * empty then. The same store has the same ones at every replica.
 *
 * @param isDirty - whether a write of this key is on its way. It was deleted already.
 */
export function deadKeys(store: CleanStore, isDirty: (key: Key) => boolean): Key[] {
  const dead: Key[] = []
  let bytesMax = PART_BYTES_MAX
  for (const { key: grave } of store.scan({ prefix: GRAVES, after: null, limit: GRAVES_MAX })) {
    const limit = PARTS_MAX - dead.length
    if (limit <= 0 || bytesMax <= 0) break
    const parts = store.scan({ prefix: partsIn(grave), after: null, limit, bytesMax })
    for (const { key, value } of parts) bytesMax -= key.length + value.length
    const [first = { key: grave }] = parts
    if (isDirty(first.key)) continue
    for (const { key } of parts) dead.push(key)
    if (parts.length < limit && bytesMax > 0) dead.push(grave)
  }
  return dead
}
