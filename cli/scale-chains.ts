/** Says whether slots can move in a cluster, and how far they are. */
import { whySlotsStay } from '../coordinator/manager/slot-moves.ts'
import { isWanted } from '../protocol/cluster.ts'
import { asChainId } from '../protocol/ids.ts'
import type { ClusterTree } from './cluster-tree.ts'
import { managerView } from './manager-view.ts'

/** @throws slots cannot be shared out anew now. The message says why. */
export function checkSlotsMayMove(tree: ClusterTree): void {
  const obstacle = whySlotsStay(managerView(tree)) ?? workUnderWay(tree)
  if (obstacle !== null) throw new Error(`${obstacle}: nothing was changed`)
}

function workUnderWay({ options, chains, removed, slotOrders }: ClusterTree): string | null {
  if (slotOrders.length > 0) return 'slots are moving (catenary slots list): wait until they have arrived'
  if (chains.length + removed.length < options.chainCount || chains.some(({ config }) => config === null))
    return 'not all chains have been created yet'
  return null
}

/** Says which chains are still to get slots, or to be removed; null: none. */
export function chainsUnderWay({ options, chains, slotOrders, notes }: ClusterTree): string | null {
  const growing = [...new Set(slotOrders.map(({ to }) => to))]
  const late =
    growing.length > 0
      ? growing
      : chains.map(({ chain }) => asChainId(chain)).filter((chain) => !isWanted(options, chain))
  if (late.length === 0) return null
  const why = notes.filter(({ chain }) => late.includes(chain)).map(({ reason }) => `; ${reason}`)
  return `${late.join(', ')} will ${growing.length > 0 ? 'get more slots' : 'be removed'}${why.join('')}`
}
