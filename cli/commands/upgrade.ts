import { changeClusterOptions } from '../../coordinator/manager-process/cluster-znode.ts'
import { protocolVersionOf } from '../../protocol/chain-config.ts'
import { SUPPORTED_PROTOCOL_VERSIONS } from '../../protocol/versions.ts'
import { defineCommand } from '../command.ts'
import {
  coordinatorConnectionOptions,
  withDiscoveredCoordinatorSession,
} from '../connection/connect-coordinators.ts'
import { resolveClusterTarget } from '../connection/target.ts'
import { collectClusterState } from '../health/collect-state.ts'
import { assessUpgrade, type UpgradeProgress } from '../health/upgrade-progress.ts'
import { printToStdout } from '../output/print.ts'

const finishUpgradeCommand = defineCommand({
  command: 'finish',
  describe: 'Let the cluster use the formats of the new release. No node can go back afterwards',
  options: coordinatorConnectionOptions,
  examples: { '$0 upgrade finish': 'when all nodes run the new release, and it has proved itself' },
  epilogue:
    'All nodes, data servers and coordinators must run, with the same release. Remove a node that is lost for good. A separate `catenary manager` is not checked: upgrade it first.',
  handler: async (args) => {
    const cluster = await collectClusterState(resolveClusterTarget(args))
    await withDiscoveredCoordinatorSession(args, async (client) => {
      if (cluster.metadata === undefined)
        throw new Error(
          'the registered servers could not be read: nothing was changed. This command needs an admin; if you are one, see `catenary health`',
        )
      const progress = assessUpgrade(cluster)
      const targetVersion = Math.max(progress.newest, SUPPORTED_PROTOCOL_VERSIONS.newest)
      if (protocolVersionOf(cluster.metadata.options) >= targetVersion)
        return printToStdout('There is nothing to finish: the cluster uses the newest formats.')
      const obstacle = whyUpgradeCannotFinish(progress, targetVersion)
      if (obstacle !== null) throw new Error(`${obstacle}. Nothing was changed`)
      await changeClusterOptions(client, (options) => ({
        protocolVersion: Math.max(protocolVersionOf(options), targetVersion),
      }))
      printToStdout('The upgrade is finished. The cluster uses the newest formats, and no node can go back.')
    })
  },
})

function whyUpgradeCannotFinish(
  { newest, older, absent }: UpgradeProgress,
  targetVersion: number,
): string | null {
  if (absent.length > 0)
    return `the release of ${absent.join(', ')} is unknown. Start what is down, or remove what is lost for good`
  if (newest < targetVersion)
    return 'the cluster runs an earlier release than this command. Upgrade its nodes first'
  return older.length > 0 ? `an earlier release still runs at ${older.join(', ')}` : null
}

export const upgradeCommand = defineCommand({
  command: 'upgrade',
  describe: 'Finish a rolling upgrade. Until then, every node can go back to the release before',
  commands: [finishUpgradeCommand],
  examples: { '$0 upgrade finish': 'makes the upgrade final' },
})
