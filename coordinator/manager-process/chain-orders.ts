/** Writes an operator's orders to add or remove chains and to move slots. The manager carries them out. */
import type { CoordinatorClient, MultiStep } from '../../client/coordinator/api.ts'
import { isCoordinatorError } from '../../client/coordinator/errors.ts'
import { type ClusterOptions, isChainMeantToExist } from '../../protocol/cluster.ts'
import type { ChainId } from '../../protocol/ids.ts'
import type { SlotMoveOrder } from '../../protocol/orders.ts'
import {
  CLUSTER_ZNODE_PATHS,
  chainConfigPath,
  slotMoveOrderPath,
  slotMoveOrderToJson,
} from '../../runtime/cluster-znodes.ts'
import { chainIdsForCount } from '../manager/choose/placement.ts'
import { planEvenSlotMoves } from '../manager/slots/even-slots.ts'
import { type ChainZnode, readChainZnode } from './chain-znode.ts'
import { changeClusterOptions } from './cluster-znode.ts'

export const stepToCreateSlotMoveOrder = (order: Omit<SlotMoveOrder, 'name'>): MultiStep => ({
  type: 'create',
  path: slotMoveOrderPath('order-'),
  data: slotMoveOrderToJson(order),
  sequential: true,
})

/**
 * Orders the cluster to have `count` chains, each with the same number of hash slots. The order is written in
 * one transaction, so a crash of the caller cannot leave half of it.
 *
 * @returns the chains that the cluster is to have.
 */
export async function submitChainCountOrder(client: CoordinatorClient, count: number): Promise<ChainId[]> {
  await client.ensurePath(CLUSTER_ZNODE_PATHS.slotOrders)
  let chosen: ChainId[] = []
  await changeClusterOptions(client, async (options, steps) => {
    const znodesOrNull = await Promise.all(
      chainIdsForCount(options.chainCount).map((chain) => readChainZnode(client, chain)),
    )
    const znodes = new Map(znodesOrNull.flatMap((znode) => (znode === null ? [] : [[znode.chain, znode]])))
    chosen = chooseChains(options, znodes, count)
    for (const chain of chosen) {
      const version = znodes.get(chain)?.dataVersion
      // This chain was marked for removal, and is now wanted again. The manager may be removing it right now,
      // so let the transaction fail if the chain's znode has changed.
      if (version !== undefined && !isChainMeantToExist(options, chain))
        steps.push({ type: 'check', path: chainConfigPath(chain), version })
    }
    const ownedSlots = new Map(chosen.map((chain) => [chain, znodes.get(chain)?.config?.slots ?? []]))
    steps.push(...planEvenSlotMoves(ownedSlots).map(stepToCreateSlotMoveOrder))
    // `chainCount` never falls: it counts all chains that the cluster has ever had, also the removed ones.
    const chainCount = new Set([...chainIdsForCount(options.chainCount), ...chosen]).size
    return {
      chainCount,
      unwantedChains: chainIdsForCount(chainCount).filter((chain) => !chosen.includes(chain)),
    }
  })
  return chosen
}

/** The changes that `cancelSlotMoveOrders` has made. */
interface CancelledOrders {
  /** The names of the orders that were deleted. */
  orders: readonly string[]
  /** The chains that are no longer being removed. */
  kept: readonly ChainId[]
}

/**
 * Deletes all orders to move slots, so that the manager undoes the present move. It also cancels the removal
 * of chains that still have slots, because the manager would move those slots without an order.
 *
 * The same transaction changes the cluster's znode. A manager checks the version of that znode whenever it
 * writes a configuration. So no manager with an older view can complete the move afterwards.
 */
export async function cancelSlotMoveOrders(client: CoordinatorClient): Promise<CancelledOrders> {
  await client.ensurePath(CLUSTER_ZNODE_PATHS.slotOrders)
  const cancelled: CancelledOrders = { orders: [], kept: [] }
  try {
    await changeClusterOptions(client, async ({ unwantedChains = [] }, steps) => {
      cancelled.orders = [...(await client.getChildren(CLUSTER_ZNODE_PATHS.slotOrders))].sort()
      for (const name of cancelled.orders) steps.push({ type: 'delete', path: slotMoveOrderPath(name) })
      cancelled.kept = []
      for (const chain of unwantedChains) {
        const znode = await readChainZnode(client, chain)
        if (!znode?.config?.slots.length) continue
        cancelled.kept = [...cancelled.kept, chain]
        steps.push({ type: 'check', path: chainConfigPath(chain), version: znode.dataVersion })
      }
      if (cancelled.kept.length === 0) return {}
      return { unwantedChains: unwantedChains.filter((chain) => !cancelled.kept.includes(chain)) }
    })
    return cancelled
  } catch (error) {
    if (!isCoordinatorError(error, 'NO_NODE') || cancelled.orders.length === 0) throw error
    return await cancelSlotMoveOrders(client) // the manager has just carried out one of the orders
  }
}

/**
 * Chooses the `count` chains that the cluster is to have. It prefers chains that own hash slots, then older
 * chains. New chains get unused ids.
 */
function chooseChains(
  { chainCount }: ClusterOptions,
  znodes: ReadonlyMap<string, ChainZnode>,
  count: number,
): ChainId[] {
  const usable = chainIdsForCount(chainCount + count).filter((chain) => !znodes.get(chain)?.config?.removed)
  const rank = (chain: ChainId) => (znodes.get(chain)?.config?.slots.length ? 0 : 1)
  const preferred = [...usable].sort((a, b) => rank(a) - rank(b)).slice(0, count)
  return usable.filter((chain) => preferred.includes(chain))
}
