import { stepToCreateSlotMoveOrder } from '../../../coordinator/manager-process/chain-orders.ts'
import { isChainMeantToExist } from '../../../protocol/cluster.ts'
import { asChainId } from '../../../protocol/ids.ts'
import { formatSlotRanges, SLOT_COUNT, type SlotRange, subtractRanges } from '../../../protocol/slots.ts'
import { CLUSTER_ZNODE_PATHS } from '../../../runtime/cluster-znodes.ts'
import { type ClusterMetadata, readClusterMetadata } from '../../../server/node/cluster/cluster-metadata.ts'
import { waitForClusterState } from '../../cluster/wait-for.ts'
import { defineCommand } from '../../command.ts'
import {
  coordinatorConnectionOptions,
  withDiscoveredCoordinatorSession,
} from '../../connection/connect-coordinators.ts'
import { flagOption, requiredStringOption } from '../../options/option-kinds.ts'
import { UsageError } from '../../options/parse-values.ts'
import { printToStdout } from '../../output/print.ts'

export const moveSlotsCommand = defineCommand({
  command: 'move <slots>',
  describe: 'Move slots, and their keys, to another chain while the cluster serves',
  positionals: {
    slots: requiredStringOption('Slots from 0 to 16383: ranges and numbers with commas, such as 0-4095,9000'),
  },
  options: {
    to: requiredStringOption('The chain that gets the slots, such as c3'),
    wait: flagOption('Wait until the chain has them'),
    ...coordinatorConnectionOptions,
  },
  examples: {
    '$0 slots move 0-4095 --to c3': 'returns at once; the cluster does the rest',
    '$0 slots move 0-4095 --to c3 --wait': 'returns once c3 has them',
  },
  epilogue:
    'The order is a znode below /catenary/slots, and the manager carries it out, so this command may be interrupted. catenary slots cancel undoes it. Requests for the slots pause for a moment at the end.',
  handler: async (args) => {
    const { to, wait } = args
    await withDiscoveredCoordinatorSession({ ...args, endless: wait }, async (client) => {
      const slots = parseSlotRanges(args.slots)
      const metadata = await readClusterMetadata(client)
      const chainIds = metadata.chains.map(({ chain }) => chain)
      if (!chainIds.includes(asChainId(to)))
        throw new Error(`there is no chain ${to}; the chains are ${chainIds.join(', ')}`)
      if (!isChainMeantToExist(metadata.options, asChainId(to)))
        throw new Error(`${to} is being removed, and takes no slots`)
      await client.ensurePath(CLUSTER_ZNODE_PATHS.slotOrders)
      await client.multi([stepToCreateSlotMoveOrder({ to: asChainId(to), slots })])
      if (!wait)
        return printToStdout(
          `slots ${formatSlotRanges(slots)} will move to ${to}; catenary slots list shows the progress`,
        )
      await waitForClusterState(
        client,
        (current) => describeMissingSlots(current, to, slots),
        'the cluster continues the move',
      )
      printToStdout(`${to} has slots ${formatSlotRanges(slots)}`)
    })
  },
})

/**
 * Describes the slots that the chain still lacks, or returns null if it has them all.
 * @throws if the order was cancelled.
 */
function describeMissingSlots(
  metadata: ClusterMetadata,
  to: string,
  slots: readonly SlotRange[],
): string | null {
  const { chains, notes, slotOrders } = metadata
  const owned = chains.find(({ chain }) => chain === to)?.config?.slots ?? []
  const missing = subtractRanges(slots, owned)
  if (missing.length === 0) return null
  if (!slotOrders.some((order) => order.to === to))
    throw new Error(`the order was cancelled: ${to} lacks slots ${formatSlotRanges(missing)}`)
  const reasons = notes.filter(({ chain }) => chain === to).map(({ reason }) => `; ${reason}`)
  return `${to} lacks slots ${formatSlotRanges(missing)}${reasons.join('')}`
}

/** @throws {UsageError} if the text is not a list of slots. */
function parseSlotRanges(text: string): SlotRange[] {
  return text.split(',').map((part) => {
    const match = /^\s*(\d+)(?:-(\d+))?\s*$/.exec(part)
    const first = Number(match?.[1])
    const last = Number(match?.[2] ?? match?.[1])
    if (!match || first > last || last >= SLOT_COUNT)
      throw new UsageError(
        `"${part}" is not a list of slots: use numbers and ranges from 0 to ${SLOT_COUNT - 1}`,
      )
    return [first, last]
  })
}
