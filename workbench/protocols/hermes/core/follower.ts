/** Handles the INVs and VALs of the writes that other members coordinate (Hermes §3.2, §3.6). */
import type { Key } from '../../../../protocol/ids.ts'
import type { TaggedRegister } from '../../leaderless/register.ts'
import { compareTags, sameTag } from '../../leaderless/tag.ts'
import {
  abortInvalidationRound,
  closeInvalidationRound,
  completeInvalidationRound,
  markKeyValid,
} from './coordinator.ts'
import { replyWhenLogSynced, sendInvalidation } from './links.ts'
import { type Invalidation, NO_INVALIDATION_ROUND, type Validation } from './messages.ts'
import {
  type BusyKey,
  beginTrackingKey,
  type HermesOutbox,
  type HermesPeer,
  type HermesState,
} from './state.ts'

/** Stores the INV's register if its tag is higher than the key's, and decides whether the INV gets an ACK. */
export function onInvalidation(
  state: HermesState,
  peer: HermesPeer,
  inv: Invalidation,
  out: HermesOutbox,
): void {
  const { number, key, register } = inv
  if (state.registers.put(key, register)) {
    const busy = markKeyInvalid(state, key, register, out)
    busy.invalidatedBy = peer
    busy.invalidatedInRound = number
    if (number !== NO_INVALIDATION_ROUND) acknowledge(state, peer, number)
    return
  }
  if (number === NO_INVALIDATION_ROUND) return
  const own = state.registers.newest(key)
  if (compareTags(register.tag, own.tag) < 0) return onOlderInv(state, peer, inv, own, out)
  // The tags are equal, so the INV is a repeat or a replay.
  // This member may still abort its own read-modify-write, and evaluate it again. If a replay had committed
  // it meanwhile, it would take effect twice. So only its own round may commit it.
  // Mutant: hermes-own-rmw-replayed
  if (register.isRmw && (state.keys.get(key)?.round?.answers.length ?? 0) > 0) return
  acknowledge(state, peer, number)
}

function acknowledge(state: HermesState, peer: HermesPeer, number: number): void {
  // Mutant: hermes-ack-before-sync
  const syncPoint = state.registers.syncPoint
  replyWhenLogSynced(state, { type: 'ack', peer, number, syncPoint })
}

function onOlderInv(
  state: HermesState,
  peer: HermesPeer,
  inv: Invalidation,
  own: TaggedRegister,
  out: HermesOutbox,
): void {
  // The older read-modify-write must not commit, because the newer update may be based on the same value.
  // So its sender gets the INV of the newer update, which aborts it.
  // Mutant: hermes-old-rmw-acked
  if (inv.register.isRmw)
    return sendInvalidation(state, peer, { number: NO_INVALIDATION_ROUND, key: inv.key, register: own }, out)
  // This member does not store the older write. So its ACK relies on the newer one, and waits for its sync.
  // Mutant: hermes-old-ack-before-sync
  const syncPoint = state.registers.syncPoint
  replyWhenLogSynced(state, { type: 'overtaken', peer, number: inv.number, syncPoint })
}

/** Makes a key invalid, because a register with a higher tag was just stored. */
export function markKeyInvalid(
  state: HermesState,
  key: Key,
  register: TaggedRegister,
  out: HermesOutbox,
): BusyKey {
  const busy = state.keys.get(key) ?? beginTrackingKey(state, key, register)
  const { round } = busy
  busy.register = register
  busy.isValid = false
  busy.round = null
  busy.invalidatedBy = null
  busy.invalidSinceMs = state.nowMs
  // This member's round for the older register continues only if it is a plain write. A replay is no longer
  // needed, and a read-modify-write is aborted.
  if (round?.answers.length === 0) closeInvalidationRound(state, round)
  else if (round?.register.isRmw) abortInvalidationRound(state, busy, round, out)
  return busy
}

export function onValidation(state: HermesState, { key, tag }: Validation, out: HermesOutbox): void {
  const busy = state.keys.get(key)
  if (busy === undefined || busy.isValid || !sameTag(tag, busy.register.tag)) return
  // Another member has replayed this write, and so has finished this member's round for it.
  if (busy.round !== null) completeInvalidationRound(state, busy.round, out)
  busy.round = null
  markKeyValid(state, busy, out)
}
