import { openCoordinatorClient } from '../../../client/coordinator/session-client.ts'
import type { ControlPlaneEnvironment } from '../../../runtime/control-environment.ts'
import type { Logger } from '../../../runtime/logger.ts'
import type { SimProcess } from '../kernel/process.ts'
import {
  createSimSessionEnvironment,
  SimIncarnation,
  type SimProcessAndNetwork,
} from './session-environment.ts'

/**
 * Creates the simulated environment of the chain manager and of a server's membership code. It works
 * until the process crashes.
 */
export function createSimControlPlaneEnvironment(
  processAndNetwork: SimProcessAndNetwork,
  incarnation = new SimIncarnation(processAndNetwork),
): ControlPlaneEnvironment {
  const platform = createSimSessionEnvironment(processAndNetwork, incarnation)
  return {
    openSession: (options) => openCoordinatorClient(options, platform),
    timers: incarnation.timers,
    logger: traceLogger(processAndNetwork.process),
    onBug: incarnation.onBug,
  }
}

/** A logger that writes a process's log lines into the trace. */
export function traceLogger(process: SimProcess): Logger {
  const log = (fields: object | string, text?: string) => {
    if (typeof fields === 'string') process.note(fields)
    else process.note(text ?? '', () => JSON.stringify(fields, jsonReplacer))
  }
  return { debug: log, info: log, warn: log, error: log }
}

/** A JSON replacer for values that JSON cannot express. */
function jsonReplacer(_key: string, value: unknown): unknown {
  if (typeof value === 'bigint') return value.toString(16)
  return value instanceof Error ? value.message : value
}
