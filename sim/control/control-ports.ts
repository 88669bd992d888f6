import { coordinatorOver } from '../../client/coordinator/session-client.ts'
import type { ControlPorts } from '../../runtime/control-ports.ts'
import type { Logger } from '../../runtime/logger.ts'
import type { SimProcess } from '../kernel/process.ts'
import { SimIncarnation, type SimSite, sessionPlatform } from './session-platform.ts'

/**
 * Creates the simulated interfaces to the outside ("ports") that the chain manager and a server's membership
 * code use. They work until the process crashes.
 */
export function simControlPorts(site: SimSite, incarnation = new SimIncarnation(site)): ControlPorts {
  const platform = sessionPlatform(site, incarnation)
  return {
    openSession: (options) => coordinatorOver(options, platform),
    timers: incarnation.timers,
    logger: traceLogger(site.process),
    onBug: incarnation.onBug,
  }
}

/** A logger that writes a process's log lines into the trace. */
export function traceLogger(process: SimProcess): Logger {
  const line = (fields: object | string, text?: string) => {
    if (typeof fields === 'string') process.note(fields)
    else process.note(text ?? '', () => JSON.stringify(fields, readable))
  }
  return { debug: line, info: line, warn: line, error: line }
}

/** A JSON replacer for values that JSON cannot express. */
function readable(_key: string, value: unknown): unknown {
  if (typeof value === 'bigint') return value.toString(16)
  return value instanceof Error ? value.message : value
}
