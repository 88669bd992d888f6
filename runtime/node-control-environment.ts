import { parseCoordinatorAddresses } from '../client/coordinator/addresses.ts'
import type { CoordinatorOptions } from '../client/coordinator/api.ts'
import { createNodePlatform } from '../client/coordinator/node-platform.ts'
import type { SessionPlatform } from '../client/coordinator/platform.ts'
import { openCoordinatorClient } from '../client/coordinator/session-client.ts'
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
   * Returns why the coordinator at `address` must be skipped, or null if it may be used. A source may
   * remember each call, so the same arguments can get another answer later.
   * @param clusterId - the cluster id in that coordinator's tree.
   */
  refusalOf(clusterId: string | null, address: string): string | null
}

/**
 * Returns the source for a process with a fixed list of coordinators. Once the process knows its cluster, it
 * skips a coordinator of another cluster (a foreign one) as if it were dead. If all are foreign, the session
 * opens anyway, so that the process can report the problem, and can follow an operator's recovery.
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
    refusalOf(clusterId, address) {
      const refusal = foreignCoordinatorRefusal(ownClusterId(), clusterId)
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
 * The `ControlPlaneEnvironment` of a real Node.js process. All its sessions are opened with `security`.
 * @param source - replaces the addresses of each session.
 * @param dial - opens the connections to those addresses, and is ignored without `source`. Default: sockets
 * of this thread.
 */
export const nodeControlPlaneEnvironment = (
  logger: Logger,
  security: CoordinatorSecurityOptions = {},
  source?: CoordinatorSource,
  dial?: SessionPlatform['dial'],
): ControlPlaneEnvironment => ({
  openSession: (options) =>
    source === undefined
      ? openCoordinatorClient(
          { ...security, ...options },
          createNodePlatform(options.tls ?? security.tls ?? null),
        )
      : openClusterSession({ ...security, ...options, servers: source.addresses }, source.refusalOf, dial),
  timers: nodeTimers,
  logger,
  onBug: crashOnBug,
})
