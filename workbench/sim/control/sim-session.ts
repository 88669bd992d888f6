import type { CoordinatorClient, CoordinatorOptions } from '../../../client/coordinator/api.ts'
import { openCoordinatorClient } from '../../../client/coordinator/session-client.ts'
import { createSimSessionEnvironment, type SimProcessAndNetwork } from './session-environment.ts'

/**
 * Opens a session of the real coordinator client in the current incarnation of a simulated process.
 * `options.servers` are the coordinators' process names.
 *
 * Before you use the client from outside its own callbacks, call `scheduler.expectPromises()`, so that the
 * scheduler runs the resulting promise callbacks.
 */
export const openSimCoordinatorSession = (
  processAndNetwork: SimProcessAndNetwork,
  options: CoordinatorOptions,
): CoordinatorClient => openCoordinatorClient(options, createSimSessionEnvironment(processAndNetwork))
