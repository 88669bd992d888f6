/**
 * The head writes a tombstone for each deleted collection, and deletes the collection's parts in the
 * background.
 */

import { isReserved } from '../../protocol/collections.ts'
import type { Entry, Write } from '../../protocol/entry.ts'
import { asMillis } from '../../protocol/ids.ts'
import { Budget } from '../background/budget.ts'
import type { Outbox } from '../events.ts'
import type { Change } from '../hooks.ts'
import { ownKeys } from '../slots/slot-owner.ts'
import type { Replica } from '../state.ts'
import { appendAtHead, newestOf } from '../write-path.ts'
import { deadKeys, type TombstoneCursor, tombstonesFor } from './tombstones.ts'

interface Collections {
  /**
   * Whether any entry in the log has had a part of a collection. While no parts exist, writes skip a lookup.
   */
  hasLoggedParts: boolean
  /** Where the deletion of parts continues, or null to start at the first tombstone. */
  partsFrom: TombstoneCursor | null
}

declare module '../state.ts' {
  interface Extensions {
    readonly collections: Collections
  }
}

export const newCollections = (): Collections => ({ hasLoggedParts: false, partsFrom: null })

export function noteParts({ collections }: Replica, { writes }: Entry): void {
  for (const { key } of writes) collections.hasLoggedParts ||= isReserved(key)
}

export function noteDirtyParts({ collections, log }: Replica): void {
  for (const key of log.dirtyKeys()) collections.hasLoggedParts ||= isReserved(key)
}

/** Returns the writes of a change, plus a tombstone for each collection that they delete or replace. */
export function withTombstones(replica: Replica, { writes, copied }: Change): readonly Write[] {
  // An entry of a slot move needs no new tombstones, because the move copies those of the source.
  // Rule: hashes-without-tombstones
  const mayEndCollections =
    copied === undefined && (replica.store.hasParts || replica.collections.hasLoggedParts)
  if (!mayEndCollections) return writes
  const tombstones = tombstonesFor(writes, (key) => newestOf(replica, key))
  return tombstones.length === 0 ? writes : [...writes, ...tombstones]
}

/** Runs one step of background work. @returns whether parts of deleted collections are left. */
export function deleteDeadParts(replica: Replica, out: Outbox): boolean {
  const { background, collections, store, log, limits } = replica
  if (!store.hasParts) return false
  const from = collections.partsFrom
  // Do not start a new pass while deletions are uncommitted, because it would find the same tombstones.
  if (from === null && background.parts.uncommitted.length > 0) return false
  const { keys, next } = deadKeys(store, new Budget(limits), { from, isOwn: ownKeys(replica) })
  collections.partsFrom = next
  const writes = keys
    .filter((key) => !log.isDirty(key)) // an earlier head has already deleted it
    .map((key) => ({ key, value: null, expiresAtWallMs: asMillis(0) }))
  if (writes.length > 0) appendAtHead(replica, { origin: null, writes, sessions: null }, out)
  return next !== null
}
