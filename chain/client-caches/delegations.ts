/**
 * A delegation lets a client answer strong reads of one key from its cache for a while
 * (docs/architecture/chain.md). Gray and Cheriton (1989) call this a lease on a file, and NFSv4 a delegation
 * (RFC 8881 §10.4).
 *
 * Only the head delegates, so it can recall a key before it appends a write of that key (`held-writes.ts`).
 *
 * Safety does not rest on that. A replica does not report an entry as durable until the delegations of its
 * keys have been returned or have expired. The tail commits only what is durable at every member. So no write
 * commits while a client still answers with the old value, even if another member has become the head
 * meanwhile.
 */
import { isCollectionRoot } from '../../protocol/collections.ts'
import type { CacheDelegation, ReadCommand, VersionedValue } from '../../protocol/commands.ts'
import type { Entry } from '../../protocol/entry.ts'
import { asMillis, type Key } from '../../protocol/ids.ts'
import { rangesContainSlot, type SlotRange, slotOfKey } from '../../protocol/slots.ts'
import type { CacheDelegationHolder, ReplicaOutbox } from '../events.ts'
import { advanceCommitAndRecovery } from '../link-upstream.ts'
import { usesHandedOverSlots } from '../slots/slot-owner.ts'
import { decodeSlotRecord, SLOT_HANDOVER_KEY, type SlotHandover } from '../slots/slot-records.ts'
import { isHead, type Replica } from '../state.ts'
import type { CacheDelegationTable } from './delegation-table.ts'
import type { HeldWriteTable } from './held-write-table.ts'

declare module '../state.ts' {
  interface ReplicaExtensionState {
    readonly delegations: CacheDelegationTable
    readonly heldWrites: HeldWriteTable
  }
}

/**
 * A client gets the right to cache a key only if that right lasts at least this long. A shorter one would not
 * save enough reads to pay for its messages.
 */
const SHORTEST_MS = 50
/** The wall clock counts whole milliseconds, so a key may expire this much sooner than it seems. */
const WALL_CLOCK_STEP_MS = 1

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
  // Mutant: any-member-delegates
  if (!isHead(replica)) return null
  if (replica.leavingSince !== null || delegations.count >= limits.delegationsMax) return null
  // Never let a client cache a dirty key, because the key is about to change. The check is needed in a chain
  // of one, whose head is the tail and answers reads of dirty keys by itself.
  // Mutant: dirty-key-delegated
  if (log.isDirty(key)) return null
  // Mutant: readers-starve-writes
  if (replica.heldWrites.blocks(key)) return null
  if (isAboutToMove(replica, key) || usesHandedOverSlots(replica, command)) return null
  // The head's background work may write the root of a collection, and cannot wait for a client.
  if (found !== null && isCollectionRoot(found.value)) return null
  const ms = Math.floor(Math.min(limits.delegationMs, leaseUntil - nowMs))
  const expires = found !== null && found.expiresAtWallMs !== 0
  const keyMs = expires ? Math.floor(found.expiresAtWallMs - replica.wallMs) - WALL_CLOCK_STEP_MS : Infinity
  if (Math.min(ms, keyMs) < SHORTEST_MS) return null
  const recalls = delegations.add(key, holder, nowMs, asMillis(nowMs + ms), asMillis(nowMs + keyMs))
  return expires ? { ms, recalls, keyMs } : { ms, recalls }
}

/** Whether a key is moving to another chain whose copy has caught up, so that the handover is near. */
function isAboutToMove({ config, chain, slots }: Replica, key: Key): boolean {
  const move = config?.moving
  const isNear = move?.from === chain && (move.handover === true || slots.caughtUp?.move === move.number)
  return isNear && isInSlots(move.slots)(key)
}

export const isInSlots = (slots: readonly SlotRange[]) => (key: Key) =>
  rangesContainSlot(slots, slotOfKey(key))

/** Asks every client that caches a key to stop. @returns whether any may still cache it. */
export function recallKey({ delegations, nowMs }: Replica, key: Key, out: ReplicaOutbox): boolean {
  if (!delegations.has(key)) return false
  for (const holder of delegations.recall(key, nowMs)) out.recall?.(holder, key)
  return delegations.has(key)
}

/** Recalls the keys of slots that are about to move to another chain. */
export function recallSlots(replica: Replica, slots: readonly SlotRange[], out: ReplicaOutbox): void {
  for (const key of replica.delegations.keys.filter(isInSlots(slots))) recallKey(replica, key, out)
}

/** Recalls all keys, because this replica stops answering reads, or is about to stop being the head. */
export function recallAllCacheDelegations(replica: Replica, out: ReplicaOutbox): void {
  for (const key of replica.delegations.keys) recallKey(replica, key, out)
}

/**
 * Recalls the keys of a new entry, if clients still cache any. The entry commits only after they have
 * stopped.
 */
export function recallDelegationsForEntry(replica: Replica, entry: Entry, out: ReplicaOutbox): void {
  const { delegations } = replica
  if (delegations.count === 0) return
  const { seq, writes } = entry
  // An entry that hands slots over counts as a write of all their keys. The other chain does not know which
  // clients cache them, so its writes would not wait.
  const handover = writes.find(({ key }) => key === SLOT_HANDOVER_KEY)?.value ?? null
  const keys =
    handover === null
      ? writes.map(({ key }) => key)
      : delegations.keys.filter(isInSlots(decodeSlotRecord<SlotHandover>(handover).slots))
  for (const key of keys) {
    recallKey(replica, key, out)
    delegations.waitFor(key, seq)
  }
}

/**
 * Removes the expired delegations (rights of clients to cache a key). Entries that waited for them to end can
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
