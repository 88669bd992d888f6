/** Recovers from lost messages, and from the loss of a member that coordinates a write (Hermes §3.4). */
import type { ServerId } from '../../../../protocol/ids.ts'
import { openInvalidationRound, queueInvalidationRound } from './coordinator.ts'
import { oldestInvalidationRound, sendInvalidation, sendProbeToPeers } from './links.ts'
import type { BusyKey, HermesOutbox, HermesPeer, HermesState } from './state.ts'

/** Replays the keys whose VALs will not come, and sends a probe if anything else has waited too long. */
export function recoverLostMessagesOnTick(state: HermesState): void {
  const isOld = (sinceMs: number | null | undefined) =>
    state.nowMs - (sinceMs ?? state.nowMs) >= state.limits.retryMs
  let isStuck =
    state.unconfirmed.length > 0 ||
    isOld(oldestInvalidationRound(state)?.sentAtMs) ||
    isOld(state.copy.openRequest?.atMs) ||
    state.peers.some(({ echoAwaitedSinceMs }) => isOld(echoAwaitedSinceMs))
  for (const busy of state.keys.values()) {
    if (busy.isValid || busy.round !== null || !isOld(busy.invalidSinceMs)) continue
    if (isAbandoned(busy)) openInvalidationRound(state, busy, [])
    else isStuck = true
  }
  if (isStuck) sendProbeToPeers(state)
}

/** Whether no round is known that would validate an invalid key. */
const isAbandoned = ({ invalidatedBy, invalidatedInRound }: BusyKey): boolean =>
  invalidatedBy === null || invalidatedBy.oldestOpen > invalidatedInRound

/** Repeats the INVs that were sent before a probe, and that the peer has not acknowledged before its echo. */
export function onProbeEcho(state: HermesState, peer: HermesPeer, echo: number, out: HermesOutbox): void {
  peer.echoed = Math.max(peer.echoed, echo)
  peer.echoAwaitedSinceMs = echo < state.lastProbe ? state.nowMs : null
  // INVs were repeated after this probe was sent, so their ACKs may still be on the way.
  if (echo <= peer.repeatedAfterProbe) return
  for (const round of state.rounds.values()) {
    if (round.sentAtMs === null || round.sentAfterProbe >= echo) break
    if ((round.acks & peer.bit) !== 0) continue
    peer.repeatedAfterProbe = state.lastProbe
    sendInvalidation(state, peer, round, out)
  }
}

/**
 * Begins all open rounds again in a new epoch, and replays the other invalid keys, whose writers may be
 * gone. The ACKs of the old epoch are forgotten:
 * 1. n1 and n3 each append to the same value. The tag of n3 is higher, so n3 will never acknowledge n1's INV.
 * 2. n2 acknowledges the INV of n1, and then takes the INV of n3.
 * 3. n3 is dropped. With the old ACK, n1 commits its append. Then n2 replays n3's append, and n1's is lost.
 */
export function restartRoundsInNewEpoch(state: HermesState): void {
  state.unsent = []
  state.unsynced = []
  state.replies = []
  state.inFlightBytes = 0
  for (const round of state.rounds.values()) {
    // Mutant: hermes-acks-outlive-epoch
    round.acks = 0
    round.isOvertaken = false
    round.sentAtMs = null
    queueInvalidationRound(state, round)
  }
  for (const busy of state.keys.values())
    if (!busy.isValid && busy.round === null) openInvalidationRound(state, busy, [])
}

/**
 * Returns a peer that has not echoed a probe for `stallMs`, or null. The time that a probe waits behind other
 * data on the link does not count.
 */
export function stalledPeer({ peers, nowMs, limits }: HermesState, out: HermesOutbox): ServerId | null {
  const isStalled = ({ server, echoAwaitedSinceMs }: HermesPeer) =>
    echoAwaitedSinceMs !== null &&
    (out.deliveredUntilMs?.(server) ?? nowMs) - echoAwaitedSinceMs >= limits.stallMs
  return peers.find(isStalled)?.server ?? null
}
