/** Says which server and which coordinator belong to each machine that runs `catenary node`. */
import type { CoordinatorClient } from '../../../client/coordinator/api.ts'
import { ensembleClientAddresses } from '../../../coordinator/process/fetch-members.ts'
import { formatAddress } from '../../../protocol/address.ts'
import { isCoordinatorInRoster } from '../ensemble-step.ts'
import { readEnsembleAndRoster, serverIdForNode } from '../roster.ts'

export interface ClusterNode {
  /** The node's name, `n<number>`, which is also the id of its data server. */
  readonly name: string
  readonly number: number
  readonly host: string
  /** The client port. An old record of the roster may lack it. */
  readonly port?: number | undefined
  /** The client address of its coordinator, or null if it runs none. */
  readonly coordinator: string | null
  readonly isRemoved: boolean
}

/** Reads all nodes that have ever joined. A cluster of separately started processes has none. */
export async function readClusterNodes(client: CoordinatorClient): Promise<ClusterNode[]> {
  const { config, roster } = await readEnsembleAndRoster(client)
  return roster.map((node) => {
    const { number, host, port, isRemoved = false } = node
    const rows = config.rows.filter((one) => isCoordinatorInRoster(one, [node]))
    const [coordinator = null] = ensembleClientAddresses({ ...config, rows }).map(formatAddress)
    return { name: serverIdForNode(number), number, host, port, coordinator, isRemoved }
  })
}

/** Returns the name of the node that runs the coordinator with this client address, if a node does. */
export const nodeNameOfCoordinator = (nodes: readonly ClusterNode[], address: string): string | undefined =>
  nodes.find(({ coordinator }) => coordinator === address)?.name
