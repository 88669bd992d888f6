import { parseCoordinatorAddresses } from '../../../client/coordinator/addresses.ts'
import { ensembleClientAddresses } from '../../../coordinator/process/fetch-members.ts'
import type { EnsembleConfig } from '../../../coordinator/znodes/ensemble-rows.ts'
import { formatAddress } from '../../../protocol/address.ts'
import {
  type CoordinatorProbeResult,
  probeCoordinators,
} from '../../../server/node/cluster/coordinator-probe.ts'
import {
  type ClusterNode,
  nodeNameOfCoordinator,
  readClusterNodes,
} from '../../../server/node/cluster/nodes.ts'
import { defineCommand } from '../../command.ts'
import { requireCoordinatorAddresses, withCoordinatorSession } from '../../connection/connect-coordinators.ts'
import { type DiscoveredClusterTarget, discoverCluster } from '../../connection/discover-cluster.ts'
import { resolveClusterTarget } from '../../connection/target.ts'
import {
  ensembleCommandOptions,
  ensembleConfigToJson,
  formatEnsembleConfig,
  readEnsembleConfig,
} from '../../coordinators/ensemble-members.ts'
import { findForeignCoordinators } from '../../coordinators/foreign-coordinators.ts'
import { formatTable, printErrorAndSetExitCode, printJson, printToStdout } from '../../output/print.ts'

export const listCoordinatorsCommand = defineCommand({
  command: 'list',
  describe: 'Show the members of the ensemble, and which of them answer',
  options: ensembleCommandOptions,
  examples: {
    '$0 coordinator list': 'finds the coordinators through a data server',
    '$0 coordinator list --coordinator 10.0.0.1:2181': 'while no data server answers',
  },
  handler: async (args) => {
    const target = await discoverCluster(resolveClusterTarget(args))
    const { tls } = target
    const firstProbes = await probeCoordinators(
      parseCoordinatorAddresses(requireCoordinatorAddresses(target)).addresses,
      tls,
    )
    if (!firstProbes.some(({ serves }) => serves)) return printWithoutMajority(firstProbes, args.json)
    const { config, nodes } = await withCoordinatorSession(target, args, async (session) => ({
      config: await readEnsembleConfig(session),
      nodes: await readClusterNodes(session).catch(() => []), // reading the nodes may need a login
    }))
    const others = ensembleClientAddresses(config).filter(
      (address) => !firstProbes.some(({ client }) => client === formatAddress(address)),
    )
    const probes = [...firstProbes, ...(await probeCoordinators(others, tls))]
    printMembers(config, nodes, probes, args.json)
    await warnOfOtherEnsembles(target, config, probes)
  },
})

/**
 * Warns if the coordinators that we know belong to more than one ensemble (Raft group). That can
 * happen if some were started with empty directories. Data servers would refuse the second ensemble, but
 * other clients could connect to either.
 */
async function warnOfOtherEnsembles(
  target: DiscoveredClusterTarget,
  config: EnsembleConfig,
  probes: readonly CoordinatorProbeResult[],
): Promise<void> {
  const foreign = await findForeignCoordinators(target, config, probes)
  if (foreign.length === 0) return
  printErrorAndSetExitCode(
    `there are several ensembles: ${foreign.map(({ client }) => client).join(', ')} ${foreign.length > 1 ? 'belong' : 'belongs'} to a different ensemble than the one shown here. \`catenary chain list --coordinator ...\` shows which one serves the cluster. Stop the members of the other one, empty their directories, and add them with --join`,
  )
}

/**
 * Prints only the coordinators that an option or a data server names. The full list of coordinators cannot be
 * read while they have no leader. Then reports the missing majority as an error.
 */
function printWithoutMajority(probes: readonly CoordinatorProbeResult[], json: boolean): void {
  const rows = probes.map(({ client, state }) => [client, state])
  if (json) printJson({ majority: false, members: probes })
  else printToStdout(formatTable(['clients', 'state'], rows))
  const count = probes.filter(({ answers }) => answers).length
  printErrorAndSetExitCode(
    `no majority: ${count} of the ${probes.length} known coordinators answer, and none has a leader. Start the others. If they are lost for good, see \`catenary coordinator recover --help\``,
  )
}

function printMembers(
  config: EnsembleConfig,
  nodes: readonly ClusterNode[],
  probes: readonly CoordinatorProbeResult[],
  json: boolean,
): void {
  const stateOf = (address: string) =>
    probes.find(({ client }) => client === address)?.state ?? 'was not asked'
  const nameOf = (address: string) => nodeNameOfCoordinator(nodes, address)
  if (!json) return printToStdout(formatEnsembleConfig(config, stateOf, nameOf))
  const { version, members } = ensembleConfigToJson(config)
  printJson({
    version,
    majority: true,
    members: members.map((one) => ({ ...one, node: nameOf(one.client), state: stateOf(one.client) })),
  })
}
