/**
 * Distinguishes exceptions that must stop the server from those that only fail a request. An exception in a
 * Redis command is harmless, because the command collects its changes in a private buffer. An exception in
 * the store is fatal, because it may leave the store half changed. A `DamagedRowError` only fails its
 * request. But like a fatal exception it must not be caught by a command or a script, which would then go on
 * without the row.
 */
import { DamagedRowError } from '../../../chain/store/clean-store.ts'
import { InvariantViolation } from '../../../protocol/invariants.ts'

const fatalErrors = new WeakSet<object>()

/** Calls the store or a replica, and marks any exception from it as fatal. */
export function callMarkingErrorsFatal<T>(call: () => T): T {
  try {
    return call()
  } catch (thrown) {
    const error = thrown instanceof Object ? thrown : new Error(String(thrown))
    fatalErrors.add(error)
    throw error
  }
}

/** Whether an exception must pass through commands and scripts, and never become their error reply. */
export const mustPassThroughCommand = (error: unknown): boolean =>
  error instanceof InvariantViolation ||
  error instanceof DamagedRowError ||
  (error instanceof Object && fatalErrors.has(error))
