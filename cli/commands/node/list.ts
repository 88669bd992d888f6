import { ensembleClientAddresses } from '../../../coordinator/process/fetch-members.ts'
import {
  type ClusterMetadata,
  chainsWithServer,
  readClusterMetadata,
} from '../../../server/node/cluster/cluster-metadata.ts'
import {
  type CoordinatorProbeResult,
  probeCoordinators,
} from '../../../server/node/cluster/coordinator-probe.ts'
import { readClusterNodes } from '../../../server/node/cluster/nodes.ts'
import { defineCommand } from '../../command.ts'
import {
  coordinatorConnectionOptions,
  withDiscoveredCoordinatorSession,
} from '../../connection/connect-coordinators.ts'
import { jsonOption } from '../../connection/connect-store.ts'
import { readEnsembleConfig } from '../../coordinators/ensemble-members.ts'
import { markForeignCoordinators } from '../../coordinators/foreign-coordinators.ts'
import { formatTable, printJson, printToStdout } from '../../output/print.ts'

export const listNodesCommand = defineCommand({
  command: 'list',
  describe: 'Show the machines of the cluster, and what each of them does',
  options: { ...jsonOption, ...coordinatorConnectionOptions },
  examples: { '$0 node list': 'one line for each node that was not removed' },
  handler: (args) =>
    withDiscoveredCoordinatorSession(args, async (client, target) => {
      const [nodes, metadata] = await Promise.all([readClusterNodes(client), readClusterMetadata(client)])
      if (nodes.length === 0)
        throw new Error('no process of this cluster was started by `catenary node`: see `catenary health`')
      const config = await readEnsembleConfig(client)
      const rawProbes = await probeCoordinators(ensembleClientAddresses(config), target.tls)
      const probes = await markForeignCoordinators(target, config, rawProbes)
      const rows = nodes
        .filter(({ isRemoved }) => !isRemoved)
        .map(({ name, host, coordinator }) => ({
          node: name,
          host,
          data: describeServer(metadata, name),
          coordinator: describeCoordinator(
            probes.find((probe) => probe.client === coordinator),
            metadata.servers.has(name),
          ),
        }))
      if (args.json) printJson(rows)
      else printToStdout(formatTable(['node', 'host', 'data', 'coordinator'], rows.map(Object.values)))
    }),
})

/** Describes the state of a node's data server, for the column `data`. */
export function describeServer(metadata: ClusterMetadata, server: string): string {
  const incarnation = metadata.servers.get(server)?.incarnation
  if (incarnation === undefined) return 'down'
  const chains = chainsWithServer(metadata, server)
  if (chains.length === 0) return metadata.drains.includes(server) ? 'drained' : 'spare'
  const memberships = chains.flatMap(({ members }) => members.filter((member) => member.server === server))
  // A chain that is down still lists the member as it was before its restart.
  if (memberships.some((member) => member.incarnation !== incarnation)) return 'restarted, not serving yet'
  const servedChains = chains.filter(({ members }) =>
    members.some((member) => member.server === server && member.serving),
  )
  const servedText = servedChains.length === 1 ? servedChains[0]?.chain : `${servedChains.length} chains`
  if (servedChains.length === chains.length) return `serves ${servedText}`
  return servedChains.length === 0 ? 'joining' : `serves ${servedText}, is joining others`
}

/** @param probe - undefined if the node runs no coordinator. */
function describeCoordinator(probe: CoordinatorProbeResult | undefined, isServerUp: boolean): string {
  if (probe === undefined) return 'none'
  if (!probe.answers) return isServerUp ? 'does not answer' : 'down'
  return probe.state === 'observer' ? 'learner, no vote' : probe.state
}
