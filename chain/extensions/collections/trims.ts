/**
 * Finishes large trims, such as an `LTRIM` of a million items. The command only makes the trimmed parts
 * unreachable, and writes a *trim record* for its collection. While that record exists, the head runs steps
 * that delete such parts. The program runner does each step, because only it knows the collection's layout.
 *
 * A step changes nothing that a reader can see, so it does not write the root. Every step rewrites or deletes
 * the trim record.
 */

import {
  collectionOfTrimRecord,
  decodeCollectionRoot,
  isReservedKey,
  TRIM_RECORD_KEY_PREFIX,
} from '../../../protocol/collections.ts'
import type { KeyWrite } from '../../../protocol/entry.ts'
import { asMillis, type Key, NEVER_EXPIRES } from '../../../protocol/ids.ts'
import { invariant } from '../../../protocol/invariants.ts'
import type { ReplicaOutbox } from '../../events.ts'
import type { Replica } from '../../state.ts'
import { appendAtHead, newestVersionOfKey } from '../../write-path.ts'
import { BackgroundStepBudget } from '../background/budget.ts'
import type { ProgramRunner, ProgramStoreView } from '../programs/programs.ts'
import { scanPageWithDirtyVersions } from '../scans/dirty-scan.ts'
import { ownedKeyFilter } from '../slots/slot-owner.ts'
import { versionOfLastEntry } from '../versions/versions.ts'

/**
 * The newest versions, as a step sees them. They must include expired keys: until its deletion is in the log,
 * a collection may still be alive for a later head whose clock is behind.
 */
export type TrimCleanupStoreView = Pick<ProgramStoreView, 'newest' | 'newestFrom' | 'version'>

const NO_PAYLOAD = new Uint8Array(0)
/** The head scans at most this many trim records to find one that this chain owns and has not deleted. */
const SCANNED_RECORDS_MAX = 64

/** Returns the writes of the next step for one trim record. */
export function nextTrimCleanupWrites(
  recordKey: Key,
  view: TrimCleanupStoreView,
  programRunner: ProgramRunner,
  budget: BackgroundStepBudget,
): KeyWrite[] {
  const { key, born } = collectionOfTrimRecord(recordKey)
  const found = view.newest(key)
  // `born` distinguishes this collection from a later one with the same key.
  // If the collection has been deleted, its tombstone covers all its parts.
  if (found === null || decodeCollectionRoot(found.value)?.born !== born)
    return [{ key: recordKey, value: null, expiresAtWallMs: NEVER_EXPIRES }]
  // `trimBudget` tells the runner what to do, so the call needs no payload.
  const call = { type: 'call', keys: [key], payload: NO_PAYLOAD } as const
  // The time 0 makes sure that no key counts as expired.
  const { writes } = programRunner(call, { trimBudget: budget, wallMs: asMillis(0), ...view })
  invariant(
    'TrimUnseen',
    writes.every((write) => isReservedKey(write.key)),
    () => `a step for ${JSON.stringify(key)} writes a key that clients read`,
  )
  return writes.map((write) => ({
    key: write.key,
    value: write.type === 'put' ? write.value : null,
    expiresAtWallMs: NEVER_EXPIRES,
  }))
}

/** Runs one step of background work. @returns whether trimmed parts may be left. */
export function deleteTrimmedCollectionParts(replica: Replica, out: ReplicaOutbox): boolean {
  const { store, log, limits } = replica
  if (!store.hasParts) return false
  const isOwn = ownedKeyFilter(replica)
  const record = store
    .scan({ prefix: TRIM_RECORD_KEY_PREFIX, after: null, limit: SCANNED_RECORDS_MAX })
    .find(({ key }) => isOwn?.(key) !== false && newestVersionOfKey(replica, key) !== null)
  if (record === undefined) return false
  // A step must see the uncommitted writes, too:
  // 1. A trim cuts off the end of a list.
  // 2. A push writes one of the trimmed parts again, and has not committed yet.
  // 3. The committed root shows the part as unreachable. Deleting it after the push would lose the item.
  // Mutant: trims-see-the-clean-store
  const view: TrimCleanupStoreView = {
    newest: (key) => newestVersionOfKey(replica, key),
    newestFrom: (options) =>
      scanPageWithDirtyVersions(replica, options, (key) => log.newestDirtyVersion(key)).items,
    version: versionOfLastEntry(replica),
  }
  const writes = nextTrimCleanupWrites(
    record.key,
    view,
    replica.programRunner,
    new BackgroundStepBudget(limits),
  )
  if (writes.length > 0) appendAtHead(replica, { origin: null, writes, sessions: null }, out)
  return writes.length > 0
}
