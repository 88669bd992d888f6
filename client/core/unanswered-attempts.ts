/**
 * Decides what a request does when its server is silent, long before its attempt times out.
 *
 * A read is *hedged* (Dean and Barroso, "The Tail at Scale"): it asks another replica too, and the first
 * answer wins. Both attempts are ordinary reads that began after the application asked, so either answer
 * keeps every guarantee. Departs: a read is hedged only if its server has answered nothing else meanwhile. A
 * server that is overloaded, or that waits for the tail because of some keys, still answers other requests.
 *
 * A write can go only to the head, so the client asks the other members for the map instead. They send the
 * next configuration as soon as they have it, and the write follows the head (`onMap` in `step.ts`). Under a
 * leaderless protocol, the write must go on waiting, but later writes avoid the silent member.
 */

import { endRequestAttempt, sendRequestAttempt } from './attempts.ts'
import type { ClientOutbox, ReadOperation } from './events.ts'
import { expectedSilenceMs } from './resends.ts'
import { type ChainRoute, mustReadFromTail } from './routing.ts'
import type { ClientState, PendingRequest } from './state.ts'

/** A write waits this many times `hedgeMinMs`, because a commit may need a disk sync and a distant site. */
const WRITE_SILENCE_FACTOR = 5
/** A member of a leaderless chain is suspect after a silence of this many times the last write's latency. */
const LEADERLESS_SILENCE_FACTOR = 2

/** Runs at each tick for a request whose attempt is older than `hedgeMinMs`, and has not timed out. */
export function checkUnansweredAttempt(state: ClientState, request: PendingRequest, out: ClientOutbox): void {
  const { health, limits } = state
  const { operation, server, chain } = request
  const route = chain === null ? null : state.routing.route(chain)
  if (server === null || route === null) return
  // Measure up to the previous tick. If this process has been paused, replies may wait in its sockets now.
  const silentMs = state.tickedAtMs - Math.max(request.sentAtMs, health.heardAtMs(server))
  const isLate = silentMs >= Math.max(limits.hedgeMinMs, health.latencyBoundMs(server))
  if (operation.type === 'read' && hasOtherReaders(route, operation)) {
    if (isLate && state.outages.pauseMs(request, state.nowMs) === 0)
      hedge(state, request, { operation, route, server }, out)
  } else if (route.isLeaderless) {
    // On a slow network, even a healthy member is silent for about as long as a write takes.
    if (isLate && silentMs >= LEADERLESS_SILENCE_FACTOR * (request.session?.window.latencyMs ?? 0))
      health.suspect(server)
  } else if (
    silentMs >= Math.max(limits.hedgeMinMs * WRITE_SILENCE_FACTOR, expectedSilenceMs(state, request))
  )
    askOtherMembers(state, request, route, server, out)
}

const hasOtherReaders = (route: ChainRoute, { policy }: ReadOperation): boolean =>
  !mustReadFromTail(route, policy) && route.allReaders.length > 1

/** Marks the silent `server` as suspect, and sends the read to the healthiest replica not yet asked. */
function hedge(
  state: ClientState,
  request: PendingRequest,
  { operation, route, server }: { operation: ReadOperation; route: ChainRoute; server: string },
  out: ClientOutbox,
): void {
  const { health, limits } = state
  const { call, sentAtMs, hedged } = request
  health.suspect(server)
  const unasked = [...route.readers[operation.policy], ...route.allReaders].filter(
    (name) => name !== server && !hedged.some((earlier) => earlier.server === name),
  )
  const other =
    unasked.find((name) => !health.isAvoided(name)) ??
    unasked.find((name) => !health.isSuspect(name)) ??
    unasked.find((name) => health.tryStartHedge(name, limits.hedgeMinMs))
  if (other === undefined) return
  request.hedged = [...hedged, { call, server, sentAtMs }]
  request.epoch = route.config.epoch
  endRequestAttempt(request, { mayBeAnswered: true })
  sendRequestAttempt(state, request, other, out)
}

/**
 * Learns from the first answer to a hedged read. The replicas that were asked before the winner are slow. If
 * an earlier attempt wins, the hedge was wasted, and that attempt's latency delays the next hedge.
 *
 * @param winner - the id (`call`) of the attempt that was answered. Later attempts have higher ids.
 */
export function recordHedgedReadWinner(state: ClientState, { hedged }: PendingRequest, winner: number): void {
  for (const { call, server, sentAtMs } of hedged) {
    if (call < winner) state.health.markSlow(server)
    else if (call === winner) state.health.onReadReply(server, state.nowMs - sentAtMs)
  }
}

/** Asks a chain's other members for the map, at most once in `tryTimeoutMs`, and less often in an outage. */
function askOtherMembers(
  state: ClientState,
  request: PendingRequest,
  { config }: ChainRoute,
  silentServer: string,
  out: ClientOutbox,
): void {
  const { nowMs, membersAskedAtMs } = state
  const pauseMs = Math.max(state.limits.tryTimeoutMs, state.outages.pauseMs(request, nowMs))
  if (nowMs - (membersAskedAtMs.get(config.chain) ?? -Infinity) < pauseMs) return
  membersAskedAtMs.set(config.chain, nowMs)
  for (const { server } of config.members)
    if (server !== silentServer) out.send(server, { type: 'map-request', call: state.nextCall++ })
}
