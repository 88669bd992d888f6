/**
 * Tells apart the exceptions that end a server from those that only end a request. A command works on a
 * private buffer, so its failure leaves nothing behind. The store may be half changed after an exception.
 */
import { InvariantViolation } from '../protocol/invariants.ts'

const ofStore = new WeakSet<object>()

/** Calls the store or a replica. Whatever it throws is fatal. */
export function inStore<T>(call: () => T): T {
  try {
    return call()
  } catch (thrown) {
    const error = thrown instanceof Object ? thrown : new Error(String(thrown))
    ofStore.add(error)
    throw error
  }
}

export const isFatal = (error: unknown): boolean =>
  error instanceof InvariantViolation || (error instanceof Object && ofStore.has(error))
