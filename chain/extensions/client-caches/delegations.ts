/**
 * A delegation lets a client answer strong reads of one key from its cache for a while
 * (docs/internals/chain.md). Gray and Cheriton (1989) call this a lease on a file, and NFSv4 a delegation
 * (RFC 8881 §10.4).
 *
 * Only the head delegates, so it can recall a key before it appends a write of that key
 * (`cached-key-writes.ts`).
 *
 * Safety does not rest on that early recall. A replica does not report an entry as durable until the
 * delegations of its keys have been returned or have expired. The tail commits only what is durable at every
 * member. So no write commits while a client still answers with the old value, even if another member has
 * become the head meanwhile.
 */

import type { SlotMove } from '../../../protocol/chain-config.ts'
import { decodeCollectionRoot, isCollectionRoot, isReservedKey } from '../../../protocol/collections.ts'
import type { ReadCommand } from '../../../protocol/commands.ts'
import type { Entry, KeyWrite } from '../../../protocol/entry.ts'
import { asMillis, type Key, NEVER_EXPIRES, type Seq } from '../../../protocol/ids.ts'
import { rangesContainSlot, type SlotRange, slotOfKey } from '../../../protocol/slots.ts'
import type { CacheDelegationHolder, ReplicaOutbox } from '../../events.ts'
import type { ValuesReadResult } from '../../hooks.ts'
import { advanceCommitAndRecovery } from '../../link-upstream.ts'
import { orIfDamaged } from '../../recovery/damage.ts'
import { isHead, type Replica } from '../../state.ts'
import { usesHandedOverSlots } from '../slots/slot-owner.ts'
import { decodeSlotRecord, SLOT_HANDOVER_KEY, type SlotHandover } from '../slots/slot-records.ts'
import type { DelegationTable } from './delegation-table.ts'

declare module '../../state.ts' {
  interface ReplicaExtensionState {
    readonly delegations: DelegationTable
  }
}

/**
 * A client gets a delegation only if it lasts at least this long. A shorter one would not save enough reads
 * to pay for its messages.
 */
const DELEGATION_MS_MIN = 50
/** The wall clock counts whole milliseconds, so a key may expire this much sooner than it seems. */
const WALL_CLOCK_STEP_MS = 1

/**
 * Returns how long a new delegation lasts, or 0 if this replica may grant none now. A delegation never
 * outlasts the replica's lease. So when the manager removes a failed replica, its delegations have expired
 * too.
 *
 * @param wantedMs - the length if the lease allows it. Default: that of a cached key.
 */
export function delegationLengthMs(replica: Replica, wantedMs = replica.limits.delegationMs): number {
  const { delegations, limits, nowMs, leaseUntil } = replica
  // Mutant: any-member-delegates
  if (!isHead(replica)) return 0
  if (!replica.serving || replica.leavingSince !== null || delegations.count >= limits.delegationsMax)
    return 0
  // Mutant: delegation-outlasts-lease
  const leaseMs = leaseUntil - nowMs
  const ms = Math.floor(Math.min(wantedMs, leaseMs))
  return ms < DELEGATION_MS_MIN ? 0 : ms
}

/**
 * Adds a delegation to the answer of a read of one key, if that is safe. The caller has checked that this
 * replica may answer locally. A delegation does not outlast its key, by this replica's clock.
 */
export function withCacheDelegation(
  replica: Replica,
  command: ReadCommand,
  holder: CacheDelegationHolder,
  answer: ValuesReadResult,
): ValuesReadResult {
  const [key] = command.type !== 'scan' && command.keys.length === 1 ? command.keys : []
  const ms = delegationLengthMs(replica)
  if (key === undefined || ms === 0) return answer
  const { delegations, log, nowMs } = replica
  // Never let a client cache a dirty key, because the key is about to change. The check is needed in a chain
  // of one, whose head is the tail and answers reads of dirty keys by itself.
  // Mutant: dirty-key-delegated
  if (log.isDirty(key)) return answer
  // Mutant: readers-starve-writes
  if (replica.waitingWrites.blocks(key)) return answer
  const move = moveBeforeHandover(replica)
  if ((move !== null && isInSlots(move.slots)(key)) || usesHandedOverSlots(replica, command)) return answer
  const found = command.type === 'get' ? (answer.values[0] ?? null) : replica.store.get(key, 'without-value')
  if (found !== null && !isCacheable(found.value, command)) return answer
  const expires = found !== null && found.expiresAtWallMs !== NEVER_EXPIRES
  const keyMs = expires ? Math.floor(found.expiresAtWallMs - replica.wallMs) - WALL_CLOCK_STEP_MS : Infinity
  if (keyMs < DELEGATION_MS_MIN) return answer
  const recalls = delegations.add(key, holder, nowMs, asMillis(nowMs + ms), asMillis(nowMs + keyMs))
  return { delegation: expires ? { ms, recalls, keyMs } : { ms, recalls }, ...answer }
}

/**
 * Whether a client may cache this value. The only cacheable collection is a hash that a program has read.
 * Each change of a field writes the root, so a delegation of the root covers all fields. The roots of other
 * types may be written by the head's background work, which cannot wait for a client.
 */
function isCacheable(value: Uint8Array, command: ReadCommand): boolean {
  const root = decodeCollectionRoot(value)
  return root === null || (root.type === 'hash' && command.type !== 'get')
}

/**
 * Returns the move of slots from this chain if its handover is near: the manager has ordered the handover, or
 * the other chain's copy has caught up. Otherwise it returns null.
 */
export function moveBeforeHandover({ config, chain, slots }: Replica): SlotMove | null {
  const move = config?.moving
  const isNear = move?.from === chain && (move.handover === true || slots.caughtUp?.move === move.number)
  return isNear ? move : null
}

/** Returns a predicate that tells whether a key belongs to one of these slots. */
export const isInSlots = (slots: readonly SlotRange[]) => (key: Key) =>
  rangesContainSlot(slots, slotOfKey(key))

/**
 * Asks every client that caches or mirrors the key of a write to stop answering reads of it.
 *
 * @param seq - the write's seq if it is in the log already. It then commits only after the clients stop.
 * @returns whether the write must wait.
 */
export function recallForWrite(
  replica: Replica,
  write: KeyWrite | Pick<KeyWrite, 'key'>,
  seq: Seq | null,
  out: ReplicaOutbox,
): boolean {
  const { delegations, store, nowMs } = replica
  const { key } = write
  const isCached = recallKey(replica, key, out)
  if (seq !== null) delegations.waitFor(key, seq)
  if (delegations.mirrors.count === 0 || isReservedKey(key)) return isCached
  // A mirror does not answer reads of expired keys or of collections, but sends them to the chain. So the
  // head's background work, which writes only such keys and cannot be held, need not wait for mirrors.
  // The deletion of an expired key carries the time at which the head found it expired. Other writes get 0.
  const expiredAtWallMs = 'value' in write && write.value === null ? write.expiresAtWallMs : 0
  const isCollection = () => {
    const found = orIfDamaged(() => store.get(key, 'without-value'), null)
    return found !== null && isCollectionRoot(found.value)
  }
  return delegations.mirrors.announce(key, { expiredAtWallMs, seq, isCollection }, nowMs) || isCached
}

/** Recalls the delegations of one key, but no mirrors. @returns whether a client may still cache the key. */
function recallKey({ delegations, nowMs }: Replica, key: Key, out: ReplicaOutbox): boolean {
  if (!delegations.isCached(key)) return false
  for (const holder of delegations.recall(key, nowMs)) out.recall?.(holder, key)
  return delegations.isCached(key)
}

/**
 * Recalls the keys of slots that are about to move to another chain, and all mirrors.
 *
 * @param seq - the entry that hands the slots over, if it is in the log already.
 */
export function recallSlots(
  replica: Replica,
  slots: readonly SlotRange[],
  out: ReplicaOutbox,
  seq: Seq | null = null,
): void {
  const { delegations } = replica
  delegations.mirrors.recallAll(seq)
  for (const key of delegations.keys.filter(isInSlots(slots))) {
    recallKey(replica, key, out)
    if (seq !== null) delegations.waitFor(key, seq)
  }
}

/** Recalls all keys, because this replica stops answering reads, or is about to stop being the head. */
export function recallAllCacheDelegations(replica: Replica, out: ReplicaOutbox): void {
  replica.delegations.mirrors.recallAll()
  for (const key of replica.delegations.keys) recallKey(replica, key, out)
}

/**
 * Recalls the keys of a new entry, if clients still cache any. The entry commits only after those
 * delegations have ended.
 */
export function recallDelegationsForEntry(replica: Replica, entry: Entry, out: ReplicaOutbox): void {
  const { seq, writes, copied } = entry
  if (copied !== undefined) return // its keys belong to another chain, so this one has delegated none
  // An entry that hands slots over counts as a write of all their keys. The other chain does not know which
  // clients cache them, so its writes would not wait.
  const handover = writes.find(({ key }) => key === SLOT_HANDOVER_KEY)?.value ?? null
  if (handover !== null) return recallSlots(replica, decodeSlotRecord<SlotHandover>(handover).slots, out, seq)
  for (const write of writes) recallForWrite(replica, write, seq, out)
}

/** Tells the server at the end of an iteration which recalls have ended, and whether any is still open. */
export function reportRecalls({ delegations: { recalls } }: Replica, out: ReplicaOutbox): void {
  if (recalls.ended.length > 0) for (const recall of recalls.ended.splice(0)) out.onRecallEnded?.(recall)
  if (recalls.hasOpen) out.onRecallsOpen?.()
}

/** Removes the expired delegations. Entries that waited for them to end can then commit. */
export function expireCacheDelegations(replica: Replica, out: ReplicaOutbox): void {
  if (replica.delegations.count === 0) return
  replica.delegations.expire(replica.nowMs)
  advanceCommitAndRecovery(replica, out)
}
