/**
 * Chooses the member for a write in a cluster without a leader. Such a cluster cannot recognise a retry, and
 * would apply the write again with a newer timestamp. So a write that may have arrived is never sent again,
 * and one that goes to a dead member ends with an unknown outcome.
 *
 * Therefore a write is not used to find out whether a member is alive. It goes only to a member that has
 * answered on its present connection. The others are asked for the map, which is harmless.
 */
import type { ServerId } from '../../protocol/ids.ts'
import type { ClientOutbox } from './events.ts'
import type { ChainRoute } from './routing.ts'
import type { ClientState, PendingRequest } from './state.ts'

const LARGE_WRITE_BYTES = 4096

/**
 * Returns the member that gets the write, or null if the write must wait until one answers. Unless the
 * preferred member is known to be alive, this also asks the members that may be dead for the map.
 */
export function chooseMemberForWrite(
  state: ClientState,
  request: PendingRequest,
  route: ChainRoute,
  out: ClientOutbox,
): ServerId | null {
  const { routing, health } = state
  const { operation } = request
  const policy = ('policy' in operation ? operation.policy : null) ?? 'spread'
  const failedServer = request.lastFailure === null ? null : request.server
  // Every member takes both reads and writes, so writes share the router's round-robin for reads. Large
  // writes gain nothing from batching, so each goes to the next member, which spreads the network load.
  if (operation.bytes >= LARGE_WRITE_BYTES) routing.planReplicaSwitch(state.nowMs)
  else routing.planNextRead(state)
  const preferred = routing.chooseReader(route, policy, health, failedServer)
  if (preferred !== null && health.contact(preferred) === 'good') return preferred

  for (const server of route.allReaders) {
    if (health.contact(server) === 'good' || health.isSuspect(server)) continue
    health.suspect(server) // until it answers, so that it is asked only once in a while
    out.send(server, { type: 'map-request', call: state.nextCall++ })
  }

  const members = [...route.readers[policy], ...route.allReaders]
  return (
    members.find((server) => server !== failedServer && health.contact(server) === 'good') ??
    members.find((server) => health.contact(server) !== 'none') ??
    null
  )
}
