/**
 * A delegation lets a client answer strong reads of one key by itself for a while (ARCHITECTURE §3.3). Gray
 * and Cheriton (1989) call this a lease on a file, and NFSv4 a delegation (RFC 8881 §10.4).
 *
 * Writes wait for it. A replica counts no entry as durable while a client may still answer reads of a key
 * that the entry writes: the client must return the delegation first, or its time must end. The tail commits
 * only what is durable at every member. So no write commits while a client still answers with the value
 * before it, and the members of the chain need no message for that.
 */
import type { Delegation, ReadCommand, Versioned } from '../../protocol/commands.ts'
import type { Entry } from '../../protocol/entry.ts'
import { asMillis, type Key } from '../../protocol/ids.ts'
import type { Holder, Outbox } from '../events.ts'
import { advance } from '../link-upstream.ts'
import { touchesGiven } from '../slots/slot-owner.ts'
import { GIVEN_KEY } from '../slots/slot-records.ts'
import type { Replica } from '../state.ts'
import type { Delegations } from './delegation-table.ts'

declare module '../state.ts' {
  interface Extensions {
    readonly delegations: Delegations
  }
}

/** A delegation that ends sooner is not worth its messages. */
const SHORTEST_MS = 50

/**
 * Delegates a key whose read this replica is about to answer by itself. The caller has checked that it may.
 *
 * A delegation never outlasts the lease of this replica. So whoever may drop the replica after its death has
 * also waited for its delegations. It does not outlast its key either, by the clock of this replica.
 *
 * @param found - the version that the read returns.
 * @returns null if there is no delegation.
 */
export function delegate(
  replica: Replica,
  command: ReadCommand,
  holder: Holder,
  found: Versioned | null,
): Delegation | null {
  const [key] = command.type === 'get' && command.keys.length === 1 ? command.keys : []
  if (key === undefined) return null
  const { delegations, limits, log, nowMs, leaseUntil } = replica
  // A dirty key is about to change. The tail shows its clean version, and could delegate it by mistake.
  // Rule: dirty-key-delegated
  if (log.isDirty(key)) return null
  if (log.isDirty(GIVEN_KEY) || delegations.count >= limits.delegationsMax) return null
  if (touchesGiven(replica, command)) return null // its next write would be another chain's
  const ms = Math.floor(Math.min(limits.delegationMs, leaseUntil - nowMs))
  const expires = found !== null && found.expiresAtWallMs !== 0
  const keyMs = expires ? Math.floor(found.expiresAtWallMs - replica.wallMs) : Infinity
  if (Math.min(ms, keyMs) < SHORTEST_MS) return null
  const recalls = delegations.add(key, holder, nowMs, asMillis(nowMs + ms), asMillis(nowMs + keyMs))
  return expires ? { ms, recalls, keyMs } : { ms, recalls }
}

/** Asks for all delegations of keys that this new entry writes. */
export function recallFor(replica: Replica, { seq, writes }: Entry, out: Outbox): void {
  const { delegations, nowMs } = replica
  if (delegations.count === 0) return
  // After it, another chain may write the keys of the slots. It knows nothing of the delegations of this one.
  const givesUpSlots = writes.some(({ key }) => key === GIVEN_KEY)
  for (const key of givesUpSlots ? delegations.keys : writes.map((write) => write.key))
    for (const holder of delegations.waitFor(key, seq, nowMs)) out.recall?.(holder, key)
}

/** Asks for all delegations, because this replica stops answering reads. */
export function recallAll({ delegations }: Replica, out: Outbox): void {
  for (const delegation of delegations.askAll()) out.recall?.(delegation, delegation.key)
}

/** Ends the delegations whose time is over. Entries that waited for them can commit then. */
export function expireDelegations(replica: Replica, out: Outbox): void {
  if (replica.delegations.count === 0) return
  replica.delegations.expire(replica.nowMs)
  advance(replica, out)
}

export function onReturned(replica: Replica, key: Key, holder: Holder, out: Outbox): void {
  replica.delegations.giveBack(key, holder, replica.nowMs)
  advance(replica, out)
}
