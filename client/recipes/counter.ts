import type { CoordinatorClient } from '../coordinator/api.ts'
import { update } from './compare-and-set.ts'
import type { RecipeOptions } from './retry-and-wait.ts'

const decoder = new TextDecoder()
/** A missing or empty znode counts as 0. */
const numberOf = (data: Uint8Array | null): number => (data === null ? 0 : Number(decoder.decode(data)))

/**
 * Adds to a shared counter: a compare-and-set loop over a znode that holds a number as text. A missing znode
 * counts as 0; its parent must exist.
 *
 * @returns the new sum. If all callers add the same positive `delta`, each gets a different sum.
 * @throws {CoordinatorError} as `update` does. After `CONNECTION_LOSS`, `delta` may have been added.
 * @throws {TypeError} the znode holds no whole number, or the sum is not a safe integer.
 */
export async function addTo(
  client: CoordinatorClient,
  path: string,
  delta = 1,
  options: RecipeOptions = {},
): Promise<number> {
  const add = (before: Uint8Array | null) => {
    const sum = numberOf(before) + delta
    if (!Number.isSafeInteger(sum))
      throw new TypeError(`${path} does not hold a whole number, or the sum is too large`)
    return String(sum)
  }
  return numberOf(await update(client, path, add, options))
}
