import type { CoordinatorClient } from '../../client/coordinator/client.ts'
import { isCoordinatorError } from '../../client/coordinator/errors.ts'

/**
 * Writes an *order*: a znode that asks the chain manager to do something, such as to move a head. It replaces
 * an earlier order at the same path.
 */
export async function submitChainManagerOrder(
  client: CoordinatorClient,
  path: string,
  data: string | null,
): Promise<void> {
  try {
    await client.create(path, data)
  } catch (error) {
    if (!isCoordinatorError(error, 'NODE_EXISTS')) throw error
    await client.setData(path, data)
  }
}
