import type { CoordinatorOptions } from '../client/coordinator/api.ts'
import { coordinator } from '../client/coordinator/client.ts'
import { crashOnBug } from '../client/crash-on-bug.ts'
import { nodeTimers } from '../client/node-timers.ts'
import type { ControlPlaneEnvironment } from './control-environment.ts'
import type { Logger } from './logger.ts'

/** The credentials, ACL and TLS settings with which a process connects to the coordinators. */
export type CoordinatorSecurityOptions = Pick<CoordinatorOptions, 'auth' | 'acl' | 'tls'>

/**
 * The `ControlPlaneEnvironment` of a real Node.js process. All its sessions are opened with `access`.
 * @param servers - returns the present addresses of the coordinators, which replace those of each session.
 */
export const nodeControlPlaneEnvironment = (
  logger: Logger,
  access: CoordinatorSecurityOptions = {},
  servers?: () => readonly string[],
): ControlPlaneEnvironment => ({
  openSession: (options) => coordinator({ ...access, ...options, ...(servers && { servers }) }),
  timers: nodeTimers,
  logger,
  onBug: crashOnBug,
})
