import type { CoordinatorClient } from '../../../client/coordinator/client.ts'
import { whyCannotBeHead } from '../../../coordinator/manager/step/reordering.ts'
import { type ChainConfig, headOf } from '../../../protocol/chain-config.ts'
import { asChainId, asServerId } from '../../../protocol/ids.ts'
import { hasFixedMembers } from '../../../protocol/replication.ts'
import { CLUSTER_ZNODE_PATHS, headChangeOrderPath } from '../../../runtime/cluster-znodes.ts'
import {
  type ClusterMetadata,
  describeChainProgress,
  formatChainMembers,
  readClusterMetadata,
  requireChainByName,
} from '../../../server/node/cluster/cluster-metadata.ts'
import { submitChainManagerOrder } from '../../../server/node/cluster/manager-orders.ts'
import { readHealthReports } from '../../cluster/health-reports.ts'
import { buildManagerView } from '../../cluster/manager-view.ts'
import { waitForClusterState } from '../../cluster/wait-for.ts'
import { defineCommand } from '../../command.ts'
import {
  coordinatorConnectionOptions,
  withDiscoveredCoordinatorSession,
} from '../../connection/connect-coordinators.ts'
import { flagOptionDefaultOn, requiredStringOption } from '../../options/option-kinds.ts'
import { printToStdout } from '../../output/print.ts'

export const moveHeadCommand = defineCommand({
  command: 'move-head <chain>',
  describe: 'Make another member the head of a chain, which takes its writes',
  positionals: { chain: requiredStringOption('The chain, such as c0') },
  options: {
    to: requiredStringOption('The member that becomes the head'),
    wait: flagOptionDefaultOn('Wait until it is the head; --no-wait returns at once'),
    ...coordinatorConnectionOptions,
  },
  examples: {
    '$0 chain move-head c0 --to n2': 'after a rolling upgrade one server may be the head of every chain',
  },
  epilogue: [
    'The members before the new head become the tail, one at a time. All members serve throughout, and nothing is copied. Only if a step takes more than a second, the old head may leave and join again.',
    'In a chain with several sites, members of the same site that are before the new head leave and join again behind it, one at a time.',
    'Writes stop for a moment at each step. The manager continues even if this command ends. With settings --auto-balance on, it may move the head again.',
  ].join(' '),
  handler: async (args) => {
    const { chain, to, wait } = args
    await withDiscoveredCoordinatorSession({ ...args, endless: wait }, async (client) => {
      const metadata = await readClusterMetadata(client)
      const { config } = requireChainByName(metadata, chain)
      if (hasFixedMembers(metadata.options.replication))
        throw new Error('the members of a quorum elect their leader themselves: nothing was changed')
      if (config === null) throw new Error(`the znode of ${chain} has no valid configuration`)
      if (headOf(config)?.server === to) return printToStdout(`${to} is the head of ${chain} already`)
      await checkMayBeHead(client, metadata, config, to)

      await client.ensurePath(CLUSTER_ZNODE_PATHS.orders)
      await submitChainManagerOrder(client, headChangeOrderPath(chain), to)
      if (!wait) return printToStdout(`${to} will become the head of ${chain}`)
      await waitForClusterState(
        client,
        (current) => describePendingMove(current, chain, to),
        'The manager continues in the background',
      )

      const { config: after } = requireChainByName(await readClusterMetadata(client), chain)
      if (after === null || headOf(after)?.server !== to)
        throw new Error(`${to} could not become the head of ${chain}: the manager's log says why`)
      printToStdout(`${chain}, epoch ${after.epoch}: ${formatChainMembers(after.members, after.joining)}`)
    })
  },
})

/** @throws if the manager would refuse to make `to` the head. */
async function checkMayBeHead(
  client: CoordinatorClient,
  metadata: ClusterMetadata,
  config: ChainConfig,
  to: string,
): Promise<void> {
  const health = await readHealthReports(client, metadata.servers.has(to) ? [asServerId(to)] : [])
  const refusal = whyCannotBeHead({ ...buildManagerView(metadata), health }, config, asServerId(to))
  if (refusal !== null) throw new Error(refusal)
}

/**
 * Returns a progress message while the order to make `to` the head is pending, or null once the chain
 * manager has finished with it.
 */
function describePendingMove(metadata: ClusterMetadata, chain: string, to: string): string | null {
  if (!metadata.orders.heads.has(asChainId(chain))) return null
  const { config } = requireChainByName(metadata, chain)
  return `${to} is not the head yet${config === null ? '' : `; ${describeChainProgress(metadata, config)}`}`
}
