import { type Context, createContext, Script } from 'node:vm'
import type { ScriptTimer } from './script-timer.ts'
import { threadCpuTimeMs } from './thread-time.ts'

/** The script timer for production, based on real time. */
export const nodeScriptTimer: ScriptTimer = { nowMs: () => performance.now(), cpuMs: threadCpuTimeMs, runFor }

const CALL = new Script('work()')
let context: Context | undefined

/**
 * Runs `work`, and interrupts it after `ms`. Each call costs about 70 microseconds extra, because Node.js
 * starts a thread for the timeout.
 */
function runFor(ms: number, work: () => number): number | null {
  context ??= createContext()
  context['work'] = work
  try {
    return CALL.runInContext(context, { timeout: Math.ceil(ms), displayErrors: false })
  } catch (error) {
    if ((error as { code?: unknown } | null)?.code !== 'ERR_SCRIPT_EXECUTION_TIMEOUT') throw error
    // Node.js changes a setting of its allocator while it creates a buffer. The timeout may have skipped the
    // `finally` block that restores the setting. Creating another buffer restores it.
    Buffer.allocUnsafeSlow(128)
    return null
  } finally {
    context['work'] = null
  }
}
