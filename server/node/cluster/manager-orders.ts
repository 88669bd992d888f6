import type { CoordinatorClient } from '../../../client/coordinator/client.ts'
import { isCoordinatorError } from '../../../client/coordinator/errors.ts'
import type { ServerDrainMode } from '../../../protocol/orders.ts'
import {
  CLUSTER_ZNODE_PATHS,
  drainOrderPath,
  drainOrderToZnodeData,
} from '../../../runtime/cluster-znodes.ts'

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

/** Orders a server to leave all its chains. The order stays until `catenary chain add` deletes it. */
export async function submitDrainOrder(
  client: CoordinatorClient,
  server: string,
  mode: ServerDrainMode,
): Promise<void> {
  await client.ensurePath(CLUSTER_ZNODE_PATHS.drain)
  await submitChainManagerOrder(client, drainOrderPath(server), drainOrderToZnodeData(mode))
}
