/**
 * The head recalls the delegations of a write's keys before the write enters the log. Entries commit in
 * order, so an entry that waited for a dead client would hold up all later entries.
 *
 * 1. The head evaluates the write. Only then does it know which keys a program writes.
 * 2. If a client caches one of them, the head discards the outcome, recalls those keys and holds the write.
 *    The keys get no new delegation, so readers cannot starve the write.
 * 3. Once the delegations have ended, the head evaluates the write again, as if it had just arrived.
 *
 * A write that must follow a held write is held, too (`waiting-writes/earlier-writes.ts`). No other write
 * waits.
 */

import { isReservedKey } from '../../../protocol/collections.ts'
import type { KeyWrite } from '../../../protocol/entry.ts'
import type { Key } from '../../../protocol/ids.ts'
import type { ClientWrite, ReplicaOutbox } from '../../events.ts'
import { isServingHead, type Replica } from '../../state.ts'
import { holdWrite, releaseWrites } from '../waiting-writes/hold-and-release.ts'
import { recallForWrite } from './delegations.ts'

/**
 * Holds an evaluated write if a client caches a key that it writes.
 *
 * @returns whether the write was held, or refused because too many are held.
 */
export function holdWriteOfCachedKeys(
  replica: Replica,
  write: ClientWrite,
  writes: readonly KeyWrite[],
  out: ReplicaOutbox,
): boolean {
  // Mutant: recall-inside-the-log
  if (replica.delegations.count === 0) return false
  const cachedKeys: Key[] = []
  for (const keyWrite of writes)
    if (recallForWrite(replica, keyWrite, null, out)) cachedKeys.push(keyWrite.key)
  if (cachedKeys.length === 0) return false
  const waiting = holdWrite(replica, write, 'cached-key', out)
  if (waiting === null) return true
  for (const { key } of writes) if (!isReservedKey(key)) replica.waitingWrites.addKey(waiting, key)
  replica.waitingWrites.addEvaluation(waiting, cachedKeys)
  return true
}

/** Releases the writes that have waited for the last delegation of a key. */
export function releaseWritesOfKey(replica: Replica, key: Key, out: ReplicaOutbox): void {
  if (replica.waitingWrites.count === 0 || replica.delegations.has(key)) return
  const writes = [...replica.waitingWrites.withKey(key)]
  for (const { cachedKeys } of writes) cachedKeys.delete(key)
  const ready = writes.filter(({ reason, cachedKeys }) => reason === 'cached-key' && cachedKeys.size === 0)
  releaseWrites(replica, ready, out)
}

/**
 * Stops waiting for the keys whose delegations have expired. A replica that is no longer the head waits for
 * no key, so that its writes are released and refused.
 */
export function forgetUncachedKeys(replica: Replica): void {
  for (const { cachedKeys } of replica.waitingWrites.withReason('cached-key')) {
    for (const key of cachedKeys) {
      // One key that is still cached keeps the write waiting, so the other keys need no check yet.
      if (isServingHead(replica) && replica.delegations.has(key)) break
      cachedKeys.delete(key)
    }
  }
}
