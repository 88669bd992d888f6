/**
 * A member as a replica: it shows its registers to a query, and keeps the higher tag at a store (Lynch and
 * Shvartsman 1997). It does not know which operation a request belongs to, or who else was asked.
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
  for (const { key, known } of items) {
    const register = readSyncedRegister(abd.registers, key)
    const isNeeded = known !== null && isHigherTag(register.tag, known)
    // The asker cannot know how large the answers will be. Too many large ones would overflow the link, and
    // again each time that it asks. So this query is ignored, and the asker repeats it as a lost one.
    if (isNeeded && bytes === 0 && out.queuedBytes(from) >= abd.limits.queuedBytesMax) return
    registers.push(isNeeded ? register : { tag: register.tag, value: null, isRmw: false })
    if (isNeeded) bytes += register.value?.length ?? 0
    if (bytes >= abd.limits.roundBytesMax) break
  }
  out.send(from, { type: 'answer', header, settles: abd.heldAcks[from]?.length === 0, registers })
}

export function onStoreRequest(
  abd: AbdState,
  from: number,
  header: EchoedRequestHeader,
  items: readonly KeyedRegister[],
  out: AbdOutbox,
): void {
  const held = abd.heldAcks[from]
  // To the asker, a store that is ignored looks like a lost one. It sends it again if it still needs it.
  if (held === undefined || abd.registers.unsyncedBytes >= abd.limits.unsyncedBytesMax) return
  let syncPoint = 0
  for (const { key, register } of items)
    syncPoint = Math.max(syncPoint, storeIfNewer(abd.registers, key, register))
  if (syncPoint === 0) out.send(from, { type: 'ack', header, settles: held.length === 0 })
  else held.push({ header, syncPoint })
}

/** Sends the acks whose registers are synced now. */
export function sendAcksForDurableWrites(abd: AbdState, out: AbdOutbox): void {
  for (const [asker, held] of abd.heldAcks.entries()) {
    const firstUnsynced = held.findIndex(({ syncPoint }) => syncPoint > abd.registers.durable)
    const syncedCount = firstUnsynced === -1 ? held.length : firstUnsynced
    for (const { header } of held.splice(0, syncedCount))
      out.send(asker, { type: 'ack', header, settles: true })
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
 * Keeps a register unless this member has a higher one. Returns the sync point that the ack must wait for, or
 * 0 if it need not wait. The ack of a lower tag also waits, because it relies on the higher one.
 */
export function storeIfNewer(registers: RegisterStore, key: Key, register: TaggedRegister): number {
  registers.put(key, register)
  // Mutant: abd-acks-before-sync
  return registers.syncPointOf(key)
}
