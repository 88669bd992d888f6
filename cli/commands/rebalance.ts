import { predictBalancingMoves } from '../../coordinator/manager/choose/balance.ts'
import { hasFixedMembers } from '../../protocol/replication.ts'
import { BALANCE_ORDER_PATH, CLUSTER_ZNODE_PATHS } from '../../runtime/cluster-znodes.ts'
import { type ClusterMetadata, readClusterMetadata } from '../../server/node/cluster/cluster-metadata.ts'
import { submitChainManagerOrder } from '../../server/node/cluster/manager-orders.ts'
import { buildManagerView } from '../cluster/manager-view.ts'
import { rebalanceSlots } from '../cluster/rebalance-slots.ts'
import { waitForClusterState } from '../cluster/wait-for.ts'
import { defineCommand } from '../command.ts'
import {
  coordinatorConnectionOptions,
  withDiscoveredCoordinatorSession,
} from '../connection/connect-coordinators.ts'
import { flagOption } from '../options/option-kinds.ts'
import { refuseOptionsIfGiven } from '../options/unused-options.ts'
import { printToStdout } from '../output/print.ts'
import { describePendingReplicaScaling } from './scale.ts'

export const rebalanceCommand = defineCommand({
  command: 'rebalance',
  describe:
    'Spread the members of chains evenly over servers and zones, or spread the slots evenly over chains',
  options: {
    plan: flagOption('Only show what would be moved, and why'),
    by: {
      choices: ['bytes', 'load'] as const,
      describe: 'Move slots instead of members, until all chains have about the same size or request rate',
    },
    wait: flagOption('Wait until everything is moved'),
    ...coordinatorConnectionOptions,
  },
  examples: {
    '$0 rebalance --plan': 'shows what would be moved, and why',
    '$0 rebalance': 'moves members; run it after adding servers, or after a rolling upgrade',
    '$0 rebalance --by bytes --plan': 'shows which slots would go to smaller chains',
    '$0 rebalance --by load': 'counts requests for three seconds, and moves slots away from busy chains',
  },
  epilogue:
    'Without --by, the manager evens out the members, bytes, heads and tails of the servers. It moves one member at a time, and only while all chains are healthy. A chain keeps its number of members meanwhile: a new member serves before the old one leaves, and a replaced head becomes the tail. But if a change of the head takes more than a second, the old head may have to leave and join again. With `catenary settings --auto-balance on`, the manager moves members without this command.',
  handler: async (args) => {
    const { by, plan, wait } = args
    if (plan) refuseOptionsIfGiven(['wait'], 'has no effect with --plan, which changes nothing')
    await withDiscoveredCoordinatorSession({ ...args, endless: wait }, async (client, target) => {
      if (by !== undefined) return rebalanceSlots(client, target, by, args)
      const metadata = await readClusterMetadata(client)
      if (hasFixedMembers(metadata.options.replication))
        throw new Error('the members of a quorum are fixed when the cluster is created: nothing can be moved')
      if (plan) return printToStdout(formatRebalancePlan(metadata))
      await client.ensurePath(CLUSTER_ZNODE_PATHS.orders)
      await submitChainManagerOrder(client, BALANCE_ORDER_PATH, null)
      if (!wait)
        return printToStdout(
          'the manager continues in the background; `catenary chain list` shows the progress',
        )
      await waitForClusterState(client, describePendingRebalance, 'The manager continues in the background')
      printToStdout('the servers are as balanced as possible')
    })
  },
})

/** Describes the progress of the order to rebalance, or returns null once the manager has carried it out. */
function describePendingRebalance(metadata: ClusterMetadata): string | null {
  if (!metadata.orders.balance) return null // the manager deletes the order when it is done
  return (
    describePendingReplicaScaling(metadata) ??
    predictMoves(metadata)[0]?.reason ??
    'waiting for the manager to check again'
  )
}

/** Predicts all moves that the manager would make if it were asked to rebalance the cluster now. */
const predictMoves = (metadata: ClusterMetadata) =>
  predictBalancingMoves(buildManagerView({ ...metadata, orders: { ...metadata.orders, balance: true } }))

/** Returns the output of `--plan`: the numbered moves, and before them what the manager must wait for. */
export function formatRebalancePlan(metadata: ClusterMetadata): string {
  const moves = predictMoves(metadata).map(({ reason }, i) => `${i + 1}. ${reason}`)
  const pendingScaling = describePendingReplicaScaling(metadata)
  return [
    ...(pendingScaling === null ? [] : [`nothing is moved until all chains are healthy: ${pendingScaling}`]),
    ...(moves.length === 0 ? ['nothing to move: the servers are as balanced as possible'] : moves),
  ].join('\n')
}
