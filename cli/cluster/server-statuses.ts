/** Asks all data servers of a cluster for their status, however little of the cluster works. */
import { type ServerStatus, StoreError } from '../../client/index.ts'
import { addressText } from '../../protocol/address.ts'
import { type Asked, askServers } from '../target/ask-servers.ts'
import { withSession } from '../target/connect-coordinators.ts'
import { withClient } from '../target/connect-store.ts'
import { locate } from '../target/locate.ts'
import { RefusedError, type Target } from '../target/target.ts'
import { chainsOf, noteLines } from './cluster-status.ts'
import { type ClusterTree, readClusterTree } from './cluster-tree.ts'

/** @throws if no server answers, or {@link RefusedError} if they do not accept the login. */
export async function serverStatuses(given: Target): Promise<readonly ServerStatus[]> {
  const target = await withServers(given)
  const statuses = await withClient(target, (client) => client.status()).catch((error: Error) => error)
  if (statuses instanceof Error) return askOneByOne(target, statuses)
  // A server that has started without coordinators knows the members of its chains, but not their addresses.
  const ids = statuses.map(({ server }) => server)
  const members = chainsOf(statuses).flatMap((chain) => chain.members)
  if (members.every(({ server }) => ids.includes(server))) return statuses
  return [...statuses, ...statusesIn(await askServers(target)).filter(({ server }) => !ids.includes(server))]
}

/** Whether a second try would fail in the same way. */
export const isForGood = (error: Error & { code?: unknown }): boolean =>
  error.name === 'UsageError' || error.code === 'BAD_ARGUMENT'

/** Completes a target that names only coordinators with the data servers that are registered there. */
export async function withServers(target: Target): Promise<Target> {
  if (target.servers.length > 0) return target
  const tree = await treeOf(target)
  if (tree.servers.size === 0)
    throw new Error(
      `no data server is registered at the coordinators ${target.coordinators.join(',')}: are they running?`,
    )
  return { ...target, servers: registeredIn(tree, target) }
}

const treeOf = async (target: Target) => withSession(await locate(target), {}, readClusterTree)

const registeredIn = ({ servers }: ClusterTree, { transport }: Target): string[] =>
  transport === 'tcp' ? [...servers.values()].map(addressText) : [...servers.keys()]

/**
 * Asks each server directly. A normal client fails if no server is serving, for example after a restart
 * without coordinators. If no known server answers, the coordinators may know others, or the reason.
 */
async function askOneByOne(target: Target, failure: Error): Promise<ServerStatus[]> {
  if (isForGood(failure) || failure instanceof RefusedError) throw failure
  const asked = await askServers(target)
  if (asked.some(({ status }) => status !== null)) return statusesIn(asked)
  const tree = await treeOf(target).catch(() => null)
  if (tree === null) throw failure
  const others = registeredIn(tree, target).filter((address) => !target.servers.includes(address))
  const found = await askServers({ ...target, servers: others })
  if (found.some(({ status }) => status !== null)) return statusesIn(found)
  if (tree.notes.length === 0) throw failure
  throw new Error([failure.message, 'The manager says:', ...noteLines(tree.notes)].join('\n'), {
    cause: failure,
  })
}

/** Lists each server once, under its id if any server knows that. A server may have several addresses. */
function statusesIn(asked: readonly Asked[]): ServerStatus[] {
  const known = asked.flatMap(({ map }) => Object.entries(map?.addresses ?? {}))
  const ids = new Map(known.map(([id, address]) => [addressText(address), id]))
  const byId = new Map<string, ServerStatus>()
  for (const { address, status, error } of asked) {
    const server = status?.server ?? ids.get(address) ?? address
    if (status !== null) byId.set(server, { server, status, error: null })
    else if (!byId.has(server))
      byId.set(server, { server, status, error: new StoreError('CONNECTION_LOST', error) })
  }
  return [...byId.values()]
}
