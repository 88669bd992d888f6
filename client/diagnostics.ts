/** Publishes the client's operations for tracing and metrics (docs/using/CLIENT-EVENTS.md). */
import { tracingChannel } from 'node:diagnostics_channel'
import { StoreError } from '../protocol/errors.ts'
import { isBytes } from '../protocol/is-bytes.ts'

/**
 * The message that `tracingChannel('catenary:operation')` publishes. All events of one operation get the same
 * object. It contains no stored values and no credentials.
 *
 * @example
 * subscribe('tracing:catenary:operation:asyncEnd', (message) => {
 *   const { operation, key, outcome } = message as OperationMessage
 *   console.log(operation, key, outcome)
 * })
 */
export interface OperationMessage {
  /** The name of the client's method, such as `get`. For a hash, it is the Redis command, such as `HGET`. */
  readonly operation: string
  /** The key as UTF-8, the first of several keys, or the prefix of a scan. Null if there is none. */
  readonly key: string | null
  /**
   * How the operation ended. `not-applied`: its condition did not hold. `failed`: its error is definite.
   * `indefinite`: it has failed, but may have happened. It is `pending` in the events `start` and `end`.
   */
  outcome: 'pending' | 'ok' | 'not-applied' | 'failed' | 'indefinite'
  /** The error, if the outcome is `failed` or `indefinite`. */
  error?: unknown
}

const channel = tracingChannel<OperationMessage>('catenary:operation')

/**
 * Runs an operation, and publishes it if anybody has subscribed.
 *
 * @param key - the argument as the application gave it, which may be invalid.
 * @internal
 */
export function runTracedOperation<Result>(
  operation: string,
  key: unknown,
  run: () => Promise<Result>,
): Promise<Result> {
  return channel.hasSubscribers ? publish({ operation, key: textOf(key), outcome: 'pending' }, run) : run()
}

async function publish<Result>(message: OperationMessage, run: () => Promise<Result>): Promise<Result> {
  let result: Result | undefined
  // Node.js publishes what the callback returns. The result may hold stored values, so it is not returned.
  await channel.tracePromise(async () => {
    try {
      result = await run()
      message.outcome = hasConditionFailed(result) ? 'not-applied' : 'ok'
    } catch (error) {
      message.outcome =
        error instanceof StoreError && error.outcome === 'indefinite' ? 'indefinite' : 'failed'
      throw error
    }
  }, message)
  return result as Result
}

/** Whether a result is that of a conditional write or a transaction that was not applied. */
const hasConditionFailed = (result: unknown): boolean =>
  typeof result === 'object' && result !== null && 'applied' in result && result.applied === false

function textOf(key: unknown): string | null {
  if (typeof key === 'string') return key
  return isBytes(key) ? Buffer.from(key).toString('utf8') : null
}
