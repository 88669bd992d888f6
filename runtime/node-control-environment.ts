import { parseCoordinatorAddresses } from '../client/coordinator/addresses.ts'
import type { CoordinatorOptions } from '../client/coordinator/api.ts'
import { coordinator } from '../client/coordinator/client.ts'
import type { SessionPlatform } from '../client/coordinator/platform.ts'
import { crashOnBug } from '../client/crash-on-bug.ts'
import { formatAddress } from '../protocol/address.ts'
import { nodeTimers } from '../transport/node-timers.ts'
import { foreignCoordinatorRefusal, openClusterSession } from './cluster-session.ts'
import type { ControlPlaneEnvironment } from './control-environment.ts'
import type { Logger } from './logger.ts'

/** The credentials, ACL and TLS settings with which a process connects to the coordinators. */
export type CoordinatorSecurityOptions = Pick<CoordinatorOptions, 'auth' | 'acl' | 'tls'>

/**
 * Where a process finds its coordinators. They may change while it runs, and another cluster may take over
 * one of their addresses.
 */
export interface CoordinatorSource {
  addresses(): readonly string[]
  /**
   * Returns why the coordinator at `address` must be skipped, given the id in its tree; or null. A source may
   * remember each call, so the same arguments can get another answer later.
   */
  refusalOf(clusterId: string | null, address: string): string | null
}

/**
 * Returns the source for a process whose coordinators an option names. Once the process knows its cluster, it
 * skips a foreign coordinator like a dead one. If all are foreign, the session opens, so that the process
 * itself can report that, and can follow an operator's recovery.
 */
export function ownClusterSource(
  addresses: readonly string[],
  ownClusterId: () => string | null,
  logger: Logger,
): CoordinatorSource {
  const coordinatorCount = new Set(parseCoordinatorAddresses(addresses).addresses.map(formatAddress)).size
  // These coordinators have been foreign since the last time that we reached one of our own cluster.
  const foreignInARow = new Set<string>()
  const reported = new Set<string>()
  return {
    addresses: () => addresses,
    refusalOf(theirs, address) {
      const refusal = foreignCoordinatorRefusal(ownClusterId(), theirs)
      if (refusal === null) {
        foreignInARow.clear()
        return null
      }
      foreignInARow.add(address)
      const areAllForeign = foreignInARow.size >= coordinatorCount
      if (areAllForeign) return null
      if (!reported.has(address)) logger.warn(`the coordinator at ${address} is skipped: ${refusal}`)
      reported.add(address)
      return refusal
    },
  }
}

/**
 * The `ControlPlaneEnvironment` of a real Node.js process. All its sessions are opened with `access`.
 * @param source - replaces the addresses of each session.
 * @param dial - opens the connections to those addresses, and is ignored without `source`. Default: sockets of this thread.
 */
export const nodeControlPlaneEnvironment = (
  logger: Logger,
  access: CoordinatorSecurityOptions = {},
  source?: CoordinatorSource,
  dial?: SessionPlatform['dial'],
): ControlPlaneEnvironment => ({
  openSession: (options) =>
    source === undefined
      ? coordinator({ ...access, ...options })
      : openClusterSession({ ...access, ...options, servers: source.addresses }, source.refusalOf, dial),
  timers: nodeTimers,
  logger,
  onBug: crashOnBug,
})
