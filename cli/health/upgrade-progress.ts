/** Says how far a rolling upgrade has come, for `catenary health` and `catenary upgrade finish`. */

import { protocolVersionOf, toServerIds } from '../../protocol/chain-config.ts'
import { SUPPORTED_PROTOCOL_VERSIONS } from '../../protocol/versions.ts'
import type { CollectedClusterState } from './cluster-state.ts'
import { coordinatorLabel } from './coordinator-problems.ts'

export interface UpgradeProgress {
  /** The newest protocol version that any process of the cluster speaks. */
  readonly newest: number
  /** The names of the processes that speak only an older protocol version. */
  readonly older: readonly string[]
  /** The names of the processes whose protocol version is unknown, because they do not run. */
  readonly absent: readonly string[]
}

/** Compares the versions of all nodes, registered servers, members of chains, and coordinators. */
export function assessUpgrade({
  metadata,
  chains,
  coordinators,
  nodes = [],
}: CollectedClusterState): UpgradeProgress {
  const servers = new Set<string>([
    ...nodes.flatMap(({ name, isRemoved }) => (isRemoved ? [] : name)),
    ...chains.flatMap(({ members }) => toServerIds(members)),
    ...(metadata?.servers.keys() ?? []),
  ])
  // Apache ZooKeeper reports no version of ours, and needs no upgrade.
  const areCatenaryCoordinators = nodes.length > 0 || coordinators.some(({ version }) => version !== null)
  // Each process reports its version in its registration or in a probe, unless it does not run.
  const processes = [
    ...[...servers].map((name) => ({ name, report: metadata?.servers.get(name) })),
    ...(areCatenaryCoordinators ? coordinators : []).map((probe) => ({
      name: coordinatorLabel(nodes, probe.client),
      report: probe.version === null ? undefined : probe,
    })),
  ]
  const newest = Math.max(...processes.map(({ report }) => protocolVersionOf(report ?? {})))
  return {
    newest,
    older: processes.flatMap(({ name, report }) =>
      report && protocolVersionOf(report) < newest ? name : [],
    ),
    absent: processes.flatMap(({ name, report }) => (report ? [] : name)),
  }
}

/**
 * Describes an upgrade that has begun and is not finished. That is not a problem, because an operator may
 * watch the new release for days.
 */
export function describeUnfinishedUpgrade(cluster: CollectedClusterState): string[] {
  const { newest, older } = assessUpgrade(cluster)
  if (cluster.metadata === undefined || newest <= protocolVersionOf(cluster.metadata.options)) return []
  const { oldest } = SUPPORTED_PROTOCOL_VERSIONS
  if (protocolVersionOf(cluster.metadata.options) < oldest && newest >= oldest)
    return ['The upgrade is not finished, but no node can go back. Run `catenary upgrade finish`.']
  const next =
    older.length === 0 ? 'When the new release has proved itself' : `Upgrade ${older.join(', ')}. Then`
  return [
    `The upgrade is not finished: every node can still go back, and features that need a new format are off. ${next}, run \`catenary upgrade finish\`.`,
  ]
}
