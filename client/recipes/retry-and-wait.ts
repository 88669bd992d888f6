import { awaitUnlessAborted, onAbort } from '../abort.ts'
import type { CoordinatorClient } from '../coordinator/api.ts'
import { CoordinatorError, isCoordinatorError } from '../coordinator/errors.ts'
import { checkCoordinatorOptionFields, ZNODE_CALL_OPTION_FIELDS } from '../coordinator/option-fields.ts'
import type { OptionsSchema } from '../options-schema.ts'

/** Options of every recipe that only reads or writes. */
export interface RecipeOptions {
  /**
   * Rejects with the signal's reason at once, even if no coordinator answers. A write of the recipe may take
   * effect all the same, unless the signal had aborted before the call. Default: no limit.
   */
  readonly signal?: AbortSignal | undefined
}

/** Options of every recipe that waits. */
export interface WaitOptions {
  /**
   * Stops waiting at once, even if no coordinator answers. The recipe rejects with the signal's reason, and
   * deletes what it has created as soon as a coordinator answers. `AbortSignal.timeout(3000)` is a deadline.
   * Default: no limit.
   */
  readonly signal?: AbortSignal
  /**
   * Called each time a watch wakes this client to check whether its wait is over. Counting the calls measures
   * the herd effect: many waiters that wake up although only one can proceed.
   */
  readonly onWakeUp?: () => void
}

export const WAIT_OPTION_FIELDS: OptionsSchema<WaitOptions> = {
  signal: ['AbortSignal'],
  onWakeUp: ['function'],
}

/** Checks the options of a recipe that only reads or writes, and returns its signal. */
export function checkOptionsAndGetSignal(recipe: string, options: RecipeOptions): AbortSignal | undefined {
  checkCoordinatorOptionFields(recipe, options, ZNODE_CALL_OPTION_FIELDS)
  return options.signal
}

/**
 * Retries a request after connection losses, for as long as the session lasts. The request must be
 * idempotent, or check first whether it was already applied.
 *
 * @param signal - rejects with its reason at once, even if no coordinator answers. The last request may still
 * take effect.
 */
export async function retryOnConnectionLoss<Result>(
  request: () => Promise<Result>,
  signal?: AbortSignal,
): Promise<Result> {
  for (;;) {
    signal?.throwIfAborted()
    try {
      return await awaitUnlessAborted(request(), signal)
    } catch (error) {
      // This retry needs no pause, and is still not a busy loop. The client queues the next request until a
      // coordinator answers, or until it has tried all coordinators.
      if (!isCoordinatorError(error, 'CONNECTION_LOSS', 'SESSION_MOVED')) throw error
    }
  }
}

/**
 * Sets a watch and waits until it is called.
 *
 * @param arm - makes a read that sets the given watch, and returns whether there is anything to wait for.
 * @throws {CoordinatorError} `SESSION_EXPIRED`, `CLOSED`: the watches are gone. Or the signal's reason.
 */
export async function waitForWatch(
  client: CoordinatorClient,
  arm: (watch: () => void) => Promise<boolean>,
  { signal, onWakeUp }: WaitOptions = {},
): Promise<void> {
  const { promise, resolve, reject } = Promise.withResolvers<void>()
  promise.catch(() => {}) // avoids an unhandled rejection if the promise rejects before the `await`
  const removeStateListener = client.onState((state) => {
    if (state === 'expired')
      reject(new CoordinatorError('SESSION_EXPIRED', 'the session expired while waiting'))
    if (state === 'closed') reject(new CoordinatorError('CLOSED', 'the client was closed while waiting'))
  })
  const removeAbortListener = onAbort(signal, ({ reason }) => reject(reason))
  try {
    if (!(await retryOnConnectionLoss(() => arm(() => resolve()), signal))) return
    await promise
    onWakeUp?.()
  } finally {
    removeStateListener()
    removeAbortListener()
  }
}

/** Waits until a znode is deleted, if it exists. A change of its data ends the wait too, so check again. */
export const waitUntilDeleted = (
  client: CoordinatorClient,
  path: string,
  options: WaitOptions = {},
): Promise<void> =>
  waitForWatch(client, async (watch) => (await client.exists(path, { watch })) !== null, options)
