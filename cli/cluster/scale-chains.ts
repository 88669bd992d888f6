/**
 * Changes the number of chains: checks that slots can move, asks the chain manager for the change, and
 * reports the progress.
 */

import type { CoordinatorClient } from '../../client/coordinator/client.ts'
import { isCoordinatorError } from '../../client/coordinator/errors.ts'
import { whySlotsCannotMove } from '../../coordinator/manager/slots/slot-moves.ts'
import { submitChainCountOrder } from '../../coordinator/manager-process/chain-orders.ts'
import { OPEN_ACL } from '../../coordinator/znodes/acl.ts'
import { isChainMeantToExist } from '../../protocol/cluster.ts'
import { asChainId, type ChainId } from '../../protocol/ids.ts'
import { formatSlotRanges, SLOT_COUNT, subtractRanges } from '../../protocol/slots.ts'
import { DEFAULT_PACKET_BYTES_MAX } from '../../protocol/zookeeper/packet-splitter.ts'
import { encodeRequest } from '../../protocol/zookeeper/packets.ts'
import type { Acl } from '../../protocol/zookeeper/records.ts'
import { slotMoveOrderPath, slotMoveOrderToJson } from '../../runtime/cluster-znodes.ts'
import type { ClusterMetadata } from '../../server/node/cluster/cluster-metadata.ts'
import { buildManagerView } from './manager-view.ts'

/** @throws if the number of chains cannot be changed to `count` now. The message says why. */
export function checkChainCount(metadata: ClusterMetadata, count: number): void {
  checkSlotsMayMove(metadata)
  const countMax = SLOT_COUNT - metadata.removed.length
  if (count > countMax)
    throw new Error(
      `a cluster has ${SLOT_COUNT} chain names, and the names of removed chains are not reused, so this one can have at most ${countMax} chains: nothing was changed`,
    )
}

/**
 * Asks the chain manager to change the number of chains to `count`. Call `checkChainCount` first.
 *
 * @param acl - the access list that this session gives to new znodes. It only serves to estimate the
 * size of the request.
 * @returns the names of the chains.
 * @throws if the cluster cannot add that many chains at once. The message names the limit.
 */
export async function requestChainCount(
  client: CoordinatorClient,
  metadata: ClusterMetadata,
  count: number,
  acl: readonly Acl[] = OPEN_ACL,
): Promise<ChainId[]> {
  try {
    return await submitChainCountOrder(client, count)
  } catch (error) {
    // The coordinators do not report their size limit, and just close the connection if a request exceeds it.
    // So after a lost connection, we estimate whether the request was too long.
    const added = count - metadata.chains.length
    const addedMax = addedAtOnceMax(metadata, acl)
    if (!isCoordinatorError(error, 'CONNECTION_LOSS') || added <= addedMax) throw error
    throw new Error(
      `the order for ${added} new chains is too long for the coordinators, which take requests of at most ${DEFAULT_PACKET_BYTES_MAX} bytes by default (--jute-max-buffer): add at most ${addedMax} chains at a time`,
      { cause: error },
    )
  }
}

/**
 * Returns how many chains can be added at once. The new options and one znode per new chain must fit into one
 * request to the coordinators.
 */
function addedAtOnceMax({ options }: ClusterMetadata, acl: readonly Acl[]): number {
  const longestOrder = { to: asChainId(`c${SLOT_COUNT}`), slots: [[SLOT_COUNT, SLOT_COUNT]] } as const
  const request = {
    path: slotMoveOrderPath('order-'),
    data: Buffer.from(slotMoveOrderToJson(longestOrder)),
    acl,
    flags: 0,
  }
  const orderBytes = encodeRequest(0, { type: 'create', ...request }).length
  return Math.floor((DEFAULT_PACKET_BYTES_MAX - JSON.stringify(options).length) / orderBytes)
}

/** @throws if slots cannot be redistributed now. The message says why. */
export function checkSlotsMayMove(metadata: ClusterMetadata): void {
  const obstacle = whySlotsCannotMove(buildManagerView(metadata)) ?? describeWorkUnderWay(metadata)
  if (obstacle !== null) throw new Error(`${obstacle}: nothing was changed`)
}

function describeWorkUnderWay({ options, chains, removed, slotOrders }: ClusterMetadata): string | null {
  if (slotOrders.length > 0) return 'slots are moving (catenary slots list): wait until they have arrived'
  if (chains.length + removed.length < options.chainCount || chains.some(({ config }) => config === null))
    return 'not all chains have been created yet'
  return null
}

/** Describes the chains that still wait for slots or for their removal, or returns null if there are none. */
export function describePendingChainCountChange({
  options,
  chains,
  slotOrders,
  notes,
}: ClusterMetadata): string | null {
  const growing = [...new Set(slotOrders.map(({ to }) => to))]
  const pendingChains =
    growing.length > 0
      ? growing
      : chains.map(({ chain }) => asChainId(chain)).filter((chain) => !isChainMeantToExist(options, chain))
  if (pendingChains.length === 0) return null
  const why = notes.filter(({ chain }) => pendingChains.includes(chain)).map(({ reason }) => `; ${reason}`)
  return `${pendingChains.join(', ')} will ${growing.length > 0 ? 'get more slots' : 'be removed'}${why.join('')}`
}

/**
 * Returns a function for `waitForClusterState`. At its first call, that function remembers the pending orders
 * to move slots. It throws if those orders end before their slots have arrived, as after `slots cancel`.
 */
export function createPendingSlotMovesDescriber(): (metadata: ClusterMetadata) => string | null {
  let orders: ClusterMetadata['slotOrders'] | null = null
  return (metadata) => {
    orders ??= metadata.slotOrders
    const pending = describePendingChainCountChange(metadata)
    if (pending !== null) return pending
    for (const { to, slots } of orders) {
      const missing = subtractRanges(
        slots,
        metadata.chains.find(({ chain }) => chain === to)?.config?.slots ?? [],
      )
      if (missing.length > 0)
        throw new Error(`the order was cancelled: ${to} lacks slots ${formatSlotRanges(missing)}`)
    }
    return null
  }
}
