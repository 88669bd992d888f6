import { cancelSlotMoveOrders } from '../../../coordinator/manager-process/chain-orders.ts'
import { formatSlotRanges } from '../../../protocol/slots.ts'
import { type ClusterMetadata, readClusterMetadata } from '../../../server/node/cluster/cluster-metadata.ts'
import { waitForClusterState } from '../../cluster/wait-for.ts'
import { defineCommand } from '../../command.ts'
import {
  coordinatorConnectionOptions,
  withDiscoveredCoordinatorSession,
} from '../../connection/connect-coordinators.ts'
import { flagOption } from '../../options/option-kinds.ts'
import { printToStdout } from '../../output/print.ts'

export const cancelSlotMoveCommand = defineCommand({
  command: 'cancel',
  describe: 'Cancel the running move of slots, and all pending ones',
  options: { wait: flagOption('Wait until no slots are moving'), ...coordinatorConnectionOptions },
  examples: { '$0 slots cancel --wait': 'returns when the move has been undone' },
  epilogue:
    'Slots that have already arrived stay with their new chain. A chain that is being removed, and still has slots, stays in the cluster. The manager undoes the move, so this command needs the coordinators.',
  handler: async (args) => {
    await withDiscoveredCoordinatorSession({ ...args, endless: args.wait }, async (client) => {
      const { slotOrders } = await readClusterMetadata(client)
      const { orders: cancelledOrders, kept: keptChains } = await cancelSlotMoveOrders(client)
      for (const { name, to, slots } of slotOrders)
        if (cancelledOrders.includes(name))
          printToStdout(`${name} is cancelled: ${to} will not get ${formatSlotRanges(slots)}`)
      for (const chain of keptChains)
        printToStdout(`${chain} is no longer being removed, because it still has slots`)
      if (cancelledOrders.length + keptChains.length === 0) printToStdout('no move of slots is pending')
      if (!args.wait) return
      await waitForClusterState(client, describeRunningMove, 'The manager continues to undo the move')
      printToStdout('no slots are moving; `catenary slots list` shows the slots of each chain')
    })
  },
})

/** Describes a move that the manager has not undone yet, or returns null if no slots are moving. */
function describeRunningMove({ chains }: ClusterMetadata): string | null {
  const [move] = chains.flatMap(({ config }) => config?.moving ?? [])
  return move === undefined
    ? null
    : `slots ${formatSlotRanges(move.slots)} are still on their way to ${move.to}`
}
