import { coordinatorOver } from '../../client/coordinator/session-client.ts'
import type { ControlPorts } from '../../runtime/control-ports.ts'
import type { Logger } from '../../runtime/logger.ts'
import type { SimProcess } from '../kernel/process.ts'
import { SimLife, type SimSite, sessionPlatform } from './session-platform.ts'

/** The control plane's ports in the present life of a simulated process. */
export function simControlPorts(site: SimSite, life = new SimLife(site)): ControlPorts {
  const platform = sessionPlatform(site, life)
  return {
    openSession: (options) => coordinatorOver(options, platform),
    timers: life.timers,
    logger: traceLogger(site.process),
    onBug: life.onBug,
  }
}

/** A process's log lines, as notes in the trace. */
export function traceLogger(process: SimProcess): Logger {
  const line = (fields: object | string, text?: string) => {
    if (typeof fields === 'string') process.note(fields)
    else process.note(text ?? '', () => JSON.stringify(fields, readable))
  }
  return { debug: line, info: line, warn: line, error: line }
}

/** Writes down values that JSON cannot express. */
function readable(_key: string, value: unknown): unknown {
  if (typeof value === 'bigint') return value.toString(16)
  return value instanceof Error ? value.message : value
}
