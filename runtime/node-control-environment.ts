import type { CoordinatorOptions } from '../client/coordinator/api.ts'
import { coordinator } from '../client/coordinator/client.ts'
import { crashOnBug } from '../client/crash-on-bug.ts'
import { nodeTimers } from '../client/node-timers.ts'
import { openClusterSession } from './cluster-session.ts'
import type { ControlPlaneEnvironment } from './control-environment.ts'
import type { Logger } from './logger.ts'

/** The credentials, ACL and TLS settings with which a process connects to the coordinators. */
export type CoordinatorSecurityOptions = Pick<CoordinatorOptions, 'auth' | 'acl' | 'tls'>

/** Where a node finds its coordinators. They may change while it runs, and an address may change hands. */
export interface CoordinatorSource {
  addresses(): readonly string[]
  /** Returns why the coordinator at `address` must be skipped, given the id in its tree; or null. */
  refusalOf(clusterId: string | null, address: string): string | null
}

/**
 * The `ControlPlaneEnvironment` of a real Node.js process. All its sessions are opened with `access`.
 * @param source - replaces the addresses of each session.
 */
export const nodeControlPlaneEnvironment = (
  logger: Logger,
  access: CoordinatorSecurityOptions = {},
  source?: CoordinatorSource,
): ControlPlaneEnvironment => ({
  openSession: (options) =>
    source === undefined
      ? coordinator({ ...access, ...options })
      : openClusterSession({ ...access, ...options, servers: source.addresses }, source.refusalOf),
  timers: nodeTimers,
  logger,
  onBug: crashOnBug,
})
