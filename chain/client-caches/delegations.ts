/**
 * A delegation lets a client answer strong reads of one key from its cache for a while
 * (docs/architecture/chain.md). Gray and Cheriton (1989) call this a lease on a file, and NFSv4 a delegation
 * (RFC 8881 §10.4).
 *
 * A write waits for the delegations of its keys. A replica does not report an entry as durable until those
 * delegations have been returned or have expired. The tail commits only what is durable at every member. So
 * no write commits while a client still answers with the old value, and the members of the chain need no
 * extra message for that.
 */
import type { CacheDelegation, ReadCommand, VersionedValue } from '../../protocol/commands.ts'
import type { Entry } from '../../protocol/entry.ts'
import { asMillis, type Key } from '../../protocol/ids.ts'
import type { CacheDelegationHolder, ReplicaOutbox } from '../events.ts'
import { advanceCommitAndRecovery } from '../link-upstream.ts'
import { usesHandedOverSlots } from '../slots/slot-owner.ts'
import { SLOT_HANDOVER_KEY } from '../slots/slot-records.ts'
import type { Replica } from '../state.ts'
import type { CacheDelegationTable } from './delegation-table.ts'

declare module '../state.ts' {
  interface ReplicaExtensionState {
    readonly delegations: CacheDelegationTable
  }
}

/**
 * A client gets the right to cache a key only if that right lasts at least this long. A shorter one would not
 * save enough reads to pay for its messages.
 */
const SHORTEST_MS = 50

/**
 * Grants a delegation with a read that this replica is about to answer locally. The caller has checked that
 * it may answer.
 *
 * A delegation never outlasts the replica's lease. So when the manager removes a failed replica, its
 * delegations have expired too. A delegation does not outlast its key either, by this replica's clock.
 *
 * @param found - the version that the read returns.
 * @returns null if no delegation is granted.
 */
export function grantCacheDelegation(
  replica: Replica,
  command: ReadCommand,
  holder: CacheDelegationHolder,
  found: VersionedValue | null,
): CacheDelegation | null {
  const [key] = command.type === 'get' && command.keys.length === 1 ? command.keys : []
  if (key === undefined) return null
  const { delegations, limits, log, nowMs, leaseUntil } = replica
  // Never let a client cache a dirty key, because the key is about to change. The check is needed at the
  // tail, which answers reads of dirty keys by itself.
  // Mutant: dirty-key-delegated
  if (log.isDirty(key)) return null
  if (log.isDirty(SLOT_HANDOVER_KEY) || delegations.count >= limits.delegationsMax) return null
  if (usesHandedOverSlots(replica, command)) return null // the key is moving to another chain
  const ms = Math.floor(Math.min(limits.delegationMs, leaseUntil - nowMs))
  const expires = found !== null && found.expiresAtWallMs !== 0
  const keyMs = expires ? Math.floor(found.expiresAtWallMs - replica.wallMs) : Infinity
  if (Math.min(ms, keyMs) < SHORTEST_MS) return null
  const recalls = delegations.add(key, holder, nowMs, asMillis(nowMs + ms), asMillis(nowMs + keyMs))
  return expires ? { ms, recalls, keyMs } : { ms, recalls }
}

/**
 * Asks every client that caches a key of this new entry to stop caching it. The entry commits only after
 * that.
 */
export function recallDelegationsForEntry(
  replica: Replica,
  { seq, writes }: Entry,
  out: ReplicaOutbox,
): void {
  const { delegations, nowMs } = replica
  if (delegations.count === 0) return
  // If this entry hands slots over to another chain, recall every cached key. The other chain does not know
  // which clients cache the keys, so its writes would not wait for them.
  const givesUpSlots = writes.some(({ key }) => key === SLOT_HANDOVER_KEY)
  for (const key of givesUpSlots ? delegations.keys : writes.map((write) => write.key))
    for (const holder of delegations.waitFor(key, seq, nowMs)) out.recall?.(holder, key)
}

/**
 * Asks all clients to stop caching the keys that they got from this replica, because it stops answering
 * reads.
 */
export function recallAllCacheDelegations({ delegations }: Replica, out: ReplicaOutbox): void {
  for (const delegation of delegations.askAll()) out.recall?.(delegation, delegation.key)
}

/**
 * Removes the expired delegations (rights of clients to cache a key). Writes that waited for them to end can
 * then commit.
 */
export function expireCacheDelegations(replica: Replica, out: ReplicaOutbox): void {
  if (replica.delegations.count === 0) return
  replica.delegations.expire(replica.nowMs)
  advanceCommitAndRecovery(replica, out)
}

export function onCacheDelegationReturned(
  replica: Replica,
  key: Key,
  holder: CacheDelegationHolder,
  out: ReplicaOutbox,
): void {
  replica.delegations.giveBack(key, holder, replica.nowMs)
  advanceCommitAndRecovery(replica, out)
}
