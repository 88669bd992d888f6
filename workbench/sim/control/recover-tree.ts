import type { CoordinatorClient } from '../../../client/coordinator/api.ts'
import { chainIdsForCount } from '../../../coordinator/manager/choose/placement.ts'
import {
  recoverChainConfigs,
  withChainCountCoveringKnownChains,
} from '../../../coordinator/manager/restore/recovery.ts'
import {
  readZnodesBeforeRecovery,
  writeRecoveredClusterState,
} from '../../../coordinator/manager-process/write-recovered-state.ts'
import { newestClusterOptions } from '../../../protocol/cluster.ts'
import { toCoordinatorRecoveryReport } from '../../../server/data/status/recovery-report.ts'
import type { SimDataServer } from '../server/sim-data-server.ts'

/**
 * Rebuilds the coordinators' tree from the state of the data servers, after the coordinators were wiped or
 * restored from an old backup.
 *
 * @returns false if the running servers know too little, for example because one that is down may have newer
 * state. The operator then tries again later.
 * @throws {CoordinatorError} the tree has changed meanwhile, or cannot be reached.
 */
export async function recoverZnodeTree(
  client: CoordinatorClient,
  servers: readonly SimDataServer[],
): Promise<boolean> {
  const oldTree = await readZnodesBeforeRecovery(client)
  const statuses = servers.flatMap(({ server }) => (server === null ? [] : [server.status()]))
  const isSomeServerDown = statuses.length < servers.length
  const optionsInTree = oldTree.cluster?.options ?? null
  const newestOptions = newestClusterOptions(statuses.flatMap(({ cluster }) => cluster ?? []))
  if (newestOptions === null) return false
  const reports = statuses.map(toCoordinatorRecoveryReport)
  const options = withChainCountCoveringKnownChains(newestOptions, reports)
  const configsInTree =
    optionsInTree?.clusterId === options.clusterId ? oldTree.chains.flatMap(({ config }) => config ?? []) : []
  const recovered = recoverChainConfigs(chainIdsForCount(options.chainCount), reports, configsInTree)
  if (recovered.unknown.length > 0 && isSomeServerDown) return false
  // A server may have been assigned to a new chain without knowing it yet. Recovery then suspects that the
  // server has lost its disk, and retrying does not help. So once all servers have answered, ignore this
  // suspicion for chains that own no slots, as an operator would with `--force`.
  const chainsWithSlots = recovered.configurations
    .filter(({ slots }) => slots.length > 0)
    .map(({ chain }) => chain)
  const { doubts } = isSomeServerDown
    ? recovered
    : recoverChainConfigs(chainsWithSlots, reports, configsInTree)
  if (doubts.length > 0) return false
  // With a higher generation, the servers ignore any old coordinators that come back.
  const generation = (options.generation ?? 0) + 1
  await writeRecoveredClusterState(client, oldTree, {
    options: { ...options, generation },
    configurations: recovered.configurations,
  })
  return true
}
