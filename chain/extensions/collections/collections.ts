/**
 * Cleans up after a collection, such as a hash, is deleted. The entry that deletes it also writes a
 * *tombstone*, a record that names the deleted collection. Later the head *purges* the collection in the
 * background: it deletes its parts, such as the fields of the hash.
 */

import { isChangefeedHintKey, isReservedKey, mayBePartKey } from '../../../protocol/collections.ts'
import type { Entry, KeyWrite } from '../../../protocol/entry.ts'
import { type Key, NEVER_EXPIRES } from '../../../protocol/ids.ts'
import type { ReplicaOutbox } from '../../events.ts'
import type { ProposedEntry } from '../../hooks.ts'
import { UNKNOWN_VERSION } from '../../recovery/damage.ts'
import type { Replica } from '../../state.ts'
import { appendAtHead, versionToOverwrite } from '../../write-path.ts'
import { BackgroundStepBudget } from '../background/budget.ts'
import { ownedKeyFilter } from '../slots/slot-owner.ts'
import {
  findKeysToPurge,
  type PurgeCursor,
  tombstonesForDeletedCollections,
  tombstonesForStoredParts,
} from './tombstones.ts'

interface CollectionsState {
  /**
   * Whether the log may have had a write to a part of a collection, such as a field of a hash. This saves a
   * lookup: as long as no parts exist, a write need not check whether it replaces a collection.
   */
  hasLoggedParts: boolean
  /**
   * Where the background deletion of the parts of deleted collections continues. Null means that it starts at
   * the first tombstone.
   */
  purgeCursor: PurgeCursor | null
}

declare module '../../state.ts' {
  interface ReplicaExtensionState {
    readonly collections: CollectionsState
  }
}

export const newCollectionsState = (): CollectionsState => ({ hasLoggedParts: false, purgeCursor: null })

export function flagIfEntryHasCollectionParts({ collections }: Replica, entry: Entry): void {
  for (const { key } of entry.writes)
    collections.hasLoggedParts ||= mayBePartKey(key) && !isChangefeedHintKey(key)
}

export function flagIfLogHasDirtyCollectionParts({ collections, log }: Replica): void {
  for (const key of log.dirtyKeys()) collections.hasLoggedParts ||= mayBePartKey(key)
}

/**
 * Returns the writes of a proposed entry, plus a tombstone for each collection that they delete or replace.
 */
export function withCollectionTombstones(
  replica: Replica,
  { writes, copied }: ProposedEntry,
): readonly KeyWrite[] {
  // An entry that copies keys from another chain needs no new tombstones.
  // The other chain's tombstones are copied like any other key.
  // Mutant: hashes-without-tombstones
  const mayDeleteCollections =
    copied === undefined &&
    (replica.store.hasParts || replica.collections.hasLoggedParts || writes.some(writesReservedKey))
  if (!mayDeleteCollections) return writes
  const damagedKeys: Key[] = []
  const tombstones = tombstonesForDeletedCollections(writes, (key) => {
    const before = versionToOverwrite(replica, key, 'without-value')
    if (before === UNKNOWN_VERSION) damagedKeys.push(key)
    return before
  })
  // A damaged value may have been a collection, so look for its parts in the store.
  for (const key of damagedKeys) tombstones.push(...tombstonesForStoredParts(replica.store, key))
  return tombstones.length === 0 ? writes : [...writes, ...tombstones]
}

const writesReservedKey = ({ key }: KeyWrite): boolean => isReservedKey(key)

/** Runs one step of the purge at the head. @returns whether its pass over the tombstones is unfinished. */
export function purgeDeletedCollections(replica: Replica, out: ReplicaOutbox): boolean {
  const { background, collections, store, log, limits } = replica
  if (!store.hasParts) return false
  const from = collections.purgeCursor
  // The purge makes passes over the tombstones. Do not start a new pass while the deletions of the last pass
  // are uncommitted. The store does not show those deletions yet, so the new pass would find the same keys.
  if (from === null && background.purge.uncommitted.length > 0) return false
  const { keys, next } = findKeysToPurge(store, new BackgroundStepBudget(limits), {
    from,
    isOwn: ownedKeyFilter(replica),
  })
  collections.purgeCursor = next
  const writes = keys
    .filter((key) => !log.isDirty(key)) // a previous head's deletion is already in the log
    .map((key) => ({ key, value: null, expiresAtWallMs: NEVER_EXPIRES }))
  if (writes.length > 0) appendAtHead(replica, { origin: null, writes, sessions: null }, out)
  return next !== null
}
