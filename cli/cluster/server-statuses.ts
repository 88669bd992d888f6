/** Asks all data servers of a cluster for their status, even if most of the cluster is down. */

import { type ServerStatus, StoreError } from '../../client/index.ts'
import type { SurveyedServer } from '../../client/survey.ts'
import { askServersForStatus } from '../../client/survey-statuses.ts'
import { formatAddress } from '../../protocol/address.ts'
import { type ClusterMetadata, readClusterMetadata } from '../../server/node/cluster/cluster-metadata.ts'
import { readClusterNodes } from '../../server/node/cluster/nodes.ts'
import { withCoordinatorSession } from '../connection/connect-coordinators.ts'
import { withStoreClientForTarget } from '../connection/connect-store.ts'
import { discoverCluster } from '../connection/discover-cluster.ts'
import { type ClusterTarget, RefusedError, toConnectOptions } from '../connection/target.ts'
import { UsageError } from '../options/parse-values.ts'
import { collectReportedChains, formatChainStatusNotes } from './cluster-status.ts'

/** @throws if no server answers, or {@link RefusedError} if they do not accept the login. */
export async function fetchServerStatuses(given: ClusterTarget): Promise<readonly ServerStatus[]> {
  const target = await completeTargetWithDataServers(given)
  let statuses: ServerStatus[]
  try {
    statuses = await withStoreClientForTarget(target, (client) => client.status())
  } catch (error) {
    return askServersDirectly(target, error as Error)
  }
  // A server that has started without coordinators knows the members of its chains, but not their addresses.
  const ids = statuses.map(({ server }) => server)
  const members = collectReportedChains(statuses).flatMap((chain) => chain.members)
  if (members.every(({ server }) => ids.includes(server))) return statuses
  const askedDirectly = toServerStatuses(await askServersForStatus(toConnectOptions(target)))
  return [...statuses, ...askedDirectly.filter(({ server }) => !ids.includes(server))]
}

/**
 * Leaves out the silent servers whose nodes were removed. Servers remember every address until they restart,
 * so only the coordinators know about a removal.
 */
export async function withoutRemovedNodes(servers: readonly ServerStatus[], target: ClusterTarget) {
  const members = collectReportedChains(servers).flatMap((chain) => chain.members)
  const mayBeRemoved = ({ server, error }: ServerStatus) =>
    error !== null && !members.some((member) => member.server === server)
  if (!servers.some(mayBeRemoved) || !servers.some(({ status }) => status?.hearsCoordinators)) return servers
  // A user who is not an admin may not read the nodes.
  const nodes = await discoverCluster(target)
    .then((found) => withCoordinatorSession(found, {}, readClusterNodes))
    .catch(() => [])
  const removed = nodes.flatMap(({ name, isRemoved }) => (isRemoved ? name : []))
  return servers.filter((one) => !(mayBeRemoved(one) && removed.includes(one.server)))
}

/** Whether the command line or an argument is wrong, so that a second try would fail in the same way. */
export const isWrongUsage = (error: Error): boolean =>
  error instanceof UsageError || (error instanceof StoreError && error.code === 'BAD_ARGUMENT')

/** Completes a target that names only coordinators with the data servers that are registered there. */
export async function completeTargetWithDataServers(target: ClusterTarget): Promise<ClusterTarget> {
  if (target.servers.length > 0) return target
  const metadata = await fetchClusterMetadata(target)
  if (metadata.servers.size === 0)
    throw new Error(
      `no data server is registered at the coordinators ${target.coordinators.join(',')}: are they running?`,
    )
  return { ...target, servers: registeredAddresses(metadata, target) }
}

const fetchClusterMetadata = async (target: ClusterTarget) =>
  withCoordinatorSession(await discoverCluster(target), {}, readClusterMetadata)

const registeredAddresses = ({ servers }: ClusterMetadata, { transport }: ClusterTarget): string[] =>
  transport === 'tcp' ? [...servers.values()].map(formatAddress) : [...servers.keys()]

/**
 * Asks each server directly. A normal client fails if no server is serving, for example after a restart
 * without coordinators. If no known server answers, the coordinators may know other servers, or the cause.
 */
async function askServersDirectly(target: ClusterTarget, failure: Error): Promise<ServerStatus[]> {
  if (isWrongUsage(failure) || failure instanceof RefusedError) throw failure
  const asked = await askServersForStatus(toConnectOptions(target))
  if (asked.some(({ status }) => status !== null)) return toServerStatuses(asked)
  const metadata = await fetchClusterMetadata(target).catch(() => null)
  if (metadata === null) throw failure
  const others = registeredAddresses(metadata, target).filter((address) => !target.servers.includes(address))
  const askedOthers = await askServersForStatus(toConnectOptions({ ...target, servers: others }))
  if (askedOthers.some(({ status }) => status !== null)) return toServerStatuses(askedOthers)
  if (metadata.notes.length === 0) throw failure
  const lines = [failure.message, 'The manager says:', ...formatChainStatusNotes(metadata.notes)]
  throw new Error(lines.join('\n'), { cause: failure })
}

/** Lists each server once, under its id if that is known. A server may have several addresses. */
function toServerStatuses(asked: readonly SurveyedServer[]): ServerStatus[] {
  const idsAndAddresses = asked.flatMap(({ map }) => Object.entries(map?.addresses ?? {}))
  const ids = new Map(idsAndAddresses.map(([id, address]) => [formatAddress(address), id]))
  const byId = new Map<string, ServerStatus>()
  for (const { address, status, error } of asked) {
    const server = status?.server ?? ids.get(address) ?? address
    if (status !== null) byId.set(server, { server, status, error: null })
    else if (!byId.has(server))
      byId.set(server, { server, status, error: new StoreError('CONNECTION_LOST', error) })
  }
  return [...byId.values()]
}
