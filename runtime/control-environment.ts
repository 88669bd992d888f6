import type { CoordinatorClient, CoordinatorOptions } from '../client/coordinator/api.ts'
import type { Timers } from '../protocol/timers.ts'
import type { Logger } from './logger.ts'

/**
 * The environment that a process needs in order to talk to the coordinators. Node.js provides it, or the
 * simulator.
 */
export interface ControlPlaneEnvironment {
  /** Opens a new session with the coordinators. */
  readonly openSession: (options: CoordinatorOptions) => CoordinatorClient
  readonly timers: Timers
  readonly logger: Logger
  /** Called with an unexpected error that no caller handles. It must end the process. */
  readonly onBug: (error: unknown) => void
}
