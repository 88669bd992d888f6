/**
 * A member as a replica (Lynch and Shvartsman 1997). It answers a `query` request with its registers. On a
 * `store` request, it keeps the register with the higher tag. It does not know which operation a request
 * belongs to, or who else was asked.
 */
import type { Key } from '../../../../protocol/ids.ts'
import type { TaggedRegister } from '../../leaderless/register.ts'
import type { KeyedRegister, RegisterStore } from '../../leaderless/register-store.ts'
import { isHigherTag } from '../../leaderless/tag.ts'
import type { EchoedRequestHeader, RegisterQuery } from './messages.ts'
import type { AbdOutbox, AbdState } from './state.ts'

export function onQuery(
  abd: AbdState,
  from: number,
  header: EchoedRequestHeader,
  items: readonly RegisterQuery[],
  out: AbdOutbox,
): void {
  const registers: TaggedRegister[] = []
  let bytes = 0
  for (const { key, knownTag } of items) {
    const register = readSyncedRegister(abd.registers, key)
    const isNeeded = knownTag !== null && isHigherTag(register.tag, knownTag)
    // The requester cannot know how large the answers will be. Too many large answers would overflow the
    // link, and so would every retry. So this query is ignored. The requester counts it as lost, and
    // repeats it.
    if (isNeeded && bytes === 0 && out.queuedBytes(from) >= abd.limits.queuedBytesMax) return
    registers.push(isNeeded ? register : { tag: register.tag, value: null, isRmw: false })
    if (isNeeded) bytes += register.value?.length ?? 0
    if (bytes >= abd.limits.roundBytesMax) break
  }
  out.send(from, { type: 'answer', header, isInOrder: abd.heldAcks[from]?.length === 0, registers })
}

export function onStoreRequest(
  abd: AbdState,
  from: number,
  header: EchoedRequestHeader,
  items: readonly KeyedRegister[],
  out: AbdOutbox,
): void {
  const held = abd.heldAcks[from]
  // The requester counts an ignored `store` request as lost, and repeats it while its round is open.
  if (held === undefined || abd.registers.unsyncedBytes >= abd.limits.unsyncedBytesMax) return
  let syncPoint = 0
  for (const { key, register } of items)
    syncPoint = Math.max(syncPoint, storeIfNewer(abd.registers, key, register))
  if (syncPoint === 0) out.send(from, { type: 'ack', header, isInOrder: held.length === 0 })
  else held.push({ header, syncPoint })
}

/** Sends the acks whose registers are synced now. */
export function sendAcksForSyncedWrites(abd: AbdState, out: AbdOutbox): void {
  for (const [requester, held] of abd.heldAcks.entries()) {
    const firstUnsynced = held.findIndex(({ syncPoint }) => syncPoint > abd.registers.durable)
    const syncedCount = firstUnsynced === -1 ? held.length : firstUnsynced
    for (const { header } of held.splice(0, syncedCount))
      out.send(requester, { type: 'ack', header, isInOrder: true })
  }
}

/**
 * Returns the register that this member shows to a read. It must be a synced one:
 * 1. A and B have a write in memory only. A read sees it at both, and returns it in one round.
 * 2. The power fails, and a later read returns the older value.
 */
// Mutant: abd-shows-unsynced
export function readSyncedRegister(registers: RegisterStore, key: Key): TaggedRegister {
  return registers.synced(key)
}

/**
 * Stores a register unless this member has a higher tag. Returns the sync point that the ack must wait for,
 * or 0 if the ack need not wait. The ack of a lower tag also waits, because it relies on the higher one.
 */
export function storeIfNewer(registers: RegisterStore, key: Key, register: TaggedRegister): number {
  registers.put(key, register)
  // Mutant: abd-acks-before-sync
  return registers.syncPointOf(key)
}
