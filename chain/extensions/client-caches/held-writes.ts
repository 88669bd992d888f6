/**
 * The head recalls the delegations of a write's keys before the write gets its place in the log. Commits are
 * a prefix of the log, so an entry that waited for a dead client would hold up all later entries.
 *
 * 1. The head evaluates the write. Only then does it know which keys a script writes.
 * 2. If a client caches one of them, the head discards the outcome, recalls those keys and holds the write.
 *    The keys get no new delegation, so readers cannot starve it.
 * 3. Once the delegations have ended, the head evaluates the write again, as if it had just arrived.
 *
 * A write that names a held one as its predecessor is held, too. All other writes pass.
 */

import { isReservedKey } from '../../../protocol/collections.ts'
import { keysOfCommand } from '../../../protocol/command-keys.ts'
import type { KeyWrite } from '../../../protocol/entry.ts'
import type { Key, RequestId } from '../../../protocol/ids.ts'
import { newFailure } from '../../commands/validation.ts'
import type { ClientWrite, ReplicaOutbox } from '../../events.ts'
import type { Replica } from '../../state.ts'
import { isServingHead } from '../../state.ts'
import { onWrite } from '../../write-path.ts'
import { recallForWrite } from './delegations.ts'
import type { HeldWrite } from './held-write-table.ts'

/**
 * The most held writes, as a share of those of dirty entries. It is below the share of waiting requests
 * that a server allows one user, so that the user's other writes are not refused.
 */
const HELD_SHARE = 1 / 8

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
  const cached: Key[] = []
  for (const one of writes) if (recallForWrite(replica, one, null, out)) cached.push(one.key)
  if (cached.length === 0) return false
  const held = holdUnlessFull(replica, write, out)
  if (held === null) return true
  replica.heldWrites.large.delete(held) // the large writes behind it need not wait for these clients
  for (const { key } of writes) if (!isReservedKey(key)) replica.heldWrites.addKey(held, key)
  replica.heldWrites.addEvaluation(held, cached)
  return true
}

/**
 * Holds a write that must follow a held one. The head would otherwise refuse it, and the client would send
 * its whole pipeline again for each cached key.
 *
 * @returns whether the write was held, or refused because too many are held.
 */
export function holdWriteBehindHeldOnes(replica: Replica, write: ClientWrite, out: ReplicaOutbox): boolean {
  const { heldWrites } = replica
  const { identity, command } = write
  if (heldWrites.count === 0 || identity === null) return false
  heldWrites.noteAnswered(identity)
  if (identity.after === undefined) return false
  // An honest client names only lower numbers. Others could make writes wait for each other for ever.
  if (identity.after.some((number) => number >= identity.requestNumber)) return false
  const earlier = heldWrites.namedBy(identity)
  if (earlier.length === 0) return false
  const held = holdUnlessFull(replica, write, out)
  if (held === null) return true
  for (const one of earlier) {
    held.earlier.add(one)
    one.later.add(held)
  }
  // Recall its keys now, so that the recalls of a pipeline take one round trip together. A transaction may
  // only read some of its keys, and its user may have no right to write those.
  const keys = command.type === 'transaction' ? command.writes.map(({ key }) => key) : keysOfCommand(command)
  for (const key of keys) {
    recallForWrite(replica, { key }, null, out)
    heldWrites.addKey(held, key)
  }
  return true
}

/** Holds a write. @returns null if it was refused, because too many are held. */
export function holdUnlessFull(replica: Replica, write: ClientWrite, out: ReplicaOutbox): HeldWrite | null {
  const { heldWrites, limits, chain } = replica
  const isFull =
    heldWrites.count >= HELD_SHARE * limits.dirtyEntriesMax || heldWrites.bytes >= limits.dirtyBytesMax
  if (heldWrites.get(write.request) !== undefined) return heldWrites.hold(write)
  if (!isFull) {
    out.onWriteHeld?.(write.request)
    return heldWrites.hold(write)
  }
  const message = `${chain}: ${heldWrites.count} writes wait for caching clients or for large writes; try again later`
  out.reply(write.request, newFailure('OVERLOADED', message))
  return null
}

/** Releases the writes that have waited for the last delegation of a key. */
export function releaseWritesOfKey(replica: Replica, key: Key, out: ReplicaOutbox): void {
  if (replica.heldWrites.count === 0 || replica.delegations.has(key)) return
  const writes = [...replica.heldWrites.ofKey(key)]
  for (const { cachedKeys } of writes) cachedKeys.delete(key)
  release(replica, writes, out)
}

/**
 * Releases the writes whose delegations have expired, and forgets those that nobody waits for. A replica that
 * is no longer the head releases all, so that they are refused.
 */
export function reviewHeldWrites(replica: Replica, out: ReplicaOutbox): void {
  const { heldWrites, delegations } = replica
  if (heldWrites.count === 0) return
  for (const held of heldWrites.all) {
    if (out.isWanted?.(held.write.request) === false) heldWrites.delete(held)
    for (const key of held.cachedKeys) {
      if (isServingHead(replica) && delegations.has(key)) break
      held.cachedKeys.delete(key)
    }
  }
  release(replica, heldWrites.all, out)
}

/**
 * Lets those of these writes go on that wait for nothing. One return may release thousands, so they come back
 * through the scheduler. Their keys stay without delegations until then.
 */
function release(replica: Replica, writes: Iterable<HeldWrite>, out: ReplicaOutbox): void {
  for (const held of writes) {
    const waitsForTurn = replica.heldWrites.large.has(held) && isServingHead(replica)
    if (!waitsForTurn && held.cachedKeys.size === 0 && held.earlier.size === 0)
      releaseWrite(replica, held, out)
  }
}

export function releaseWrite(replica: Replica, held: HeldWrite, out: ReplicaOutbox): void {
  if (held.isReleased) return
  held.isReleased = true
  const { request } = held.write
  if (out.defer === undefined) onWriteReleased(replica, request, out)
  else out.defer({ type: 'released-write', request })
}

/** Handles a held write again, and then releases the writes behind it. */
export function onWriteReleased(replica: Replica, request: RequestId, out: ReplicaOutbox): void {
  const held = replica.heldWrites.get(request)
  if (held === undefined) return // its client has gone
  // A write that has timed out may take effect at any time. But it should not undo its client's next write.
  // Mutant: abandoned-write-overtakes
  const isGivenUp = replica.heldWrites.isGivenUp(held)
  if (isGivenUp) out.reply(request, newFailure('OUT_OF_ORDER', 'the client gave up on this write'))
  else onWrite(replica, held.write, out)
  if (!held.isReleased) return // it is held again
  replica.heldWrites.delete(held)
  release(replica, held.later, out)
}
