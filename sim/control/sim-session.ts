import type { CoordinatorClient, CoordinatorOptions } from '../../client/coordinator/api.ts'
import { coordinatorOver } from '../../client/coordinator/session-client.ts'
import { type SimSite, sessionPlatform } from './session-platform.ts'

/**
 * Opens a session of the real coordinator client in the present incarnation of a simulated process. `servers`
 * are names of coordinators' processes.
 *
 * Code that uses the client outside of the client's own events must call `scheduler.promised()` first.
 */
export const simSession = (site: SimSite, options: CoordinatorOptions): CoordinatorClient =>
  coordinatorOver(options, sessionPlatform(site))
