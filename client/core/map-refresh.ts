/**
 * Keeps the client's cluster map (its list of chains and servers) up to date. A new map arrives in three
 * ways:
 * - A server that redirects a request attaches its map.
 * - The client requests a map periodically, and when it cannot route a request.
 * - The server that was asked last sends a map by itself when a server is added.
 */
import type { ClusterMap } from '../../protocol/cluster.ts'
import type { ChainId } from '../../protocol/ids.ts'
import { type ClientOutbox, NO_CALL } from './events.ts'
import type { ClientState } from './state.ts'

/** Notes that a newer map is wanted. Requests it now, unless a request is pending or was just answered. */
export function requestClusterMapIfDue(state: ClientState, out: ClientOutbox): void {
  state.mapWanted = true
  sendClusterMapRequest(state, out)
}

/**
 * How long an idle client waits for a cluster map before it asks the next server. This is longer than a
 * failed attempt to connect takes. With a shorter wait, some attempt would always be pending, and would keep
 * the process from exiting.
 */
const IDLE_ATTEMPT_MS = 3_000

/**
 * Runs at each `slow-tick`. Requests a cluster map if ours is old, or if we have lost the connection to the
 * server that sends us updates.
 */
export function refreshStaleClusterMap(state: ClientState, out: ClientOutbox): void {
  const { mapRequest, nowMs, limits } = state
  if (state.closed || (mapRequest !== null && nowMs < mapRequest.sentAtMs + IDLE_ATTEMPT_MS)) return
  // If no server answers or accepts our password, slow down instead of asking every second for ever.
  const hasAskedAllTwice = state.mapFailures > 2 * (state.routing.servers.length + state.bootstrap.length)
  if (hasAskedAllTwice && nowMs < state.mapNotBeforeMs + limits.mapAgeMaxMs) return
  if (state.mapFrom === null || nowMs - state.mapAtMs > limits.mapAgeMaxMs) state.mapWanted = true
  sendClusterMapRequest(state, out)
}

/** Gives up a request for the map that has timed out. Then sends a new one, if a map is wanted and due. */
export function sendClusterMapRequest(state: ClientState, out: ClientOutbox): void {
  const { mapRequest, nowMs, limits } = state
  if (mapRequest !== null) {
    const timeoutMs = Math.max(limits.tryTimeoutMs, state.outages.longestPauseMs(nowMs))
    if (nowMs < mapRequest.sentAtMs + timeoutMs) return
  }
  giveUpMapRequest(state)
  if (!state.mapWanted || nowMs < state.mapNotBeforeMs || state.startFailure !== null) return
  const peer = choosePeer(state)
  if (peer === null) return
  const call = state.nextCall++
  state.mapRequest = { call, peer, sentAtMs: nowMs }
  out.send(peer, { type: 'map-request', call })
}

function giveUpMapRequest(state: ClientState): void {
  if (state.mapRequest === null) return
  state.health.suspect(state.mapRequest.peer)
  state.mapFailures++
  state.mapRequest = null
}

/**
 * Chooses the next server to ask for a cluster map. Servers that have not failed recently come first. If they
 * do not answer, the addresses that were given to `connect` are tried too, because a new server may listen at
 * one of them by now. They are also tried if the map lacks addresses, because its sender may be partitioned
 * permanently.
 */
function choosePeer(state: ClientState): string | null {
  const { routing, health, bootstrap } = state
  const healthy = routing.servers.filter((server) => !health.isSuspect(server))
  const knowsEnoughServers =
    healthy.length > 0 && state.mapFailures < routing.servers.length && !routing.lacksAddresses
  const peers = knowsEnoughServers ? healthy : [...routing.servers, ...bootstrap]
  return peers[state.mapCursor++ % peers.length] ?? null
}

/** Handles a failed request for the cluster map: asks the next server. */
export function onClusterMapRequestLost(state: ClientState, out: ClientOutbox): void {
  giveUpMapRequest(state)
  // Do not ask a thousand times a second while no server of the cluster listens.
  state.mapNotBeforeMs = Math.max(state.mapNotBeforeMs, state.nowMs + state.limits.mapPauseMs / 2)
  sendClusterMapRequest(state, out)
}

/**
 * Merges a received cluster map into the routing table. Tells the outbox about changed addresses, and forgets
 * the servers that are gone.
 *
 * @returns the chains that have a newer configuration now.
 */
export function mergeClusterMap(state: ClientState, map: ClusterMap, out: ClientOutbox): ChainId[] {
  return state.routing.adopt(map, (server, address) => {
    if (address === null) {
      state.health.forget(server)
      state.loginRefusals.delete(server)
    }
    out.setAddress(server, address)
  })
}

/**
 * Whether a map answers a request that has timed out. Such a map also ends the current request. Otherwise a
 * client of slow servers would ask for ever, and log in again and again at the addresses given to `connect`.
 * A map with `NO_CALL` answers no request.
 */
export const isLateMapReply = (
  { mapRequest, mapFailures, routing }: ClientState,
  { call, map }: { readonly call: number; readonly map: ClusterMap },
): boolean =>
  mapFailures > 0 && mapRequest !== null && call > NO_CALL && call < mapRequest.call && routing.accepts(map)

/** Ends the pending request for the map, which `from` has answered. `mergeClusterMap` adopts the map. */
export function onClusterMapArrived(state: ClientState, from: string): void {
  const { nowMs, limits } = state
  state.mapRequest = null
  state.mapAtMs = nowMs
  state.mapFailures = 0
  // Remember the server that sent this map, because it will also send us updates. If we reached it through an
  // address given to `connect`, remember no server, because that connection is about to be released.
  state.mapFrom = state.routing.servers.find((server) => server === from) ?? null
  state.mapNotBeforeMs = nowMs + limits.mapPauseMs
  // A server that has just started may send a map without chains. In that case, ask again.
  state.mapWanted = !state.routing.hasMap
}

/** Releases the connection to an address given to `connect`, once it has sent a map, even a late one. */
export function releaseBootstrapPeer(state: ClientState, peer: string, out: ClientOutbox): void {
  if (state.routing.hasMap && state.mapRequest?.peer !== peer && state.bootstrap.includes(peer))
    out.release(peer)
}
