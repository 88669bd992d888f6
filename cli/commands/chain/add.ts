import type { CoordinatorClient } from '../../../client/coordinator/client.ts'
import { asServerId } from '../../../protocol/ids.ts'
import { nullIfNoNode } from '../../../runtime/cluster-session.ts'
import {
  CLUSTER_ZNODE_PATHS,
  drainOrderPath,
  liftProbationOrderPath,
} from '../../../runtime/cluster-znodes.ts'
import {
  type ClusterMetadata,
  chainsWithServer,
  describeRegisteredServers,
  formatChainMembers,
  readClusterMetadata,
  underReplicatedChainNames,
} from '../../../server/node/cluster/cluster-metadata.ts'
import { submitChainManagerOrder } from '../../../server/node/cluster/manager-orders.ts'
import { readClusterNodes } from '../../../server/node/cluster/nodes.ts'
import { waitForClusterState } from '../../cluster/wait-for.ts'
import { defineCommand } from '../../command.ts'
import {
  coordinatorConnectionOptions,
  withDiscoveredCoordinatorSession,
} from '../../connection/connect-coordinators.ts'
import { flagOptionDefaultOn, requiredStringListOption } from '../../options/option-kinds.ts'
import { printToStdout } from '../../output/print.ts'

export const chainAddCommand = defineCommand({
  command: 'add <ids..>',
  describe: 'End the drain or the probation of servers, and wait until they are members',
  positionals: { ids: requiredStringListOption('Ids of data servers, such as n1') },
  options: {
    wait: flagOptionDefaultOn('Wait until each server is a member, or no chain needs it'),
    ...coordinatorConnectionOptions,
  },
  examples: {
    '$0 chain add n1': 'after catenary chain drain n1, or after the repair of a slow n1',
    '$0 chain add n1 --no-wait': 'only cancels the drain, even if n1 is not running',
    '$0 server --id n4 --data ./n4 --port 7004 --http-port 8004': 'to add a new server, just start it',
  },
  epilogue: [
    'A new server needs no command: once it runs, the manager takes it into every chain that lacks members, at the tail. Servers',
    'that no chain needs are spares, and replace the next one that fails. This command removes the drain marker of the named servers,',
    'and ends their probation. A server that fails its health probes still stays out.',
  ].join(' '),
  handler: async (args) => {
    const { ids: servers, wait } = args
    await withDiscoveredCoordinatorSession({ ...args, endless: wait }, async (client) => {
      const metadata = await readClusterMetadata(client)
      // This read fails with Apache ZooKeeper if that does not list its own members.
      const nodes = await readClusterNodes(client).catch(() => [])
      const removed = nodes.find(({ name, isRemoved }) => isRemoved && servers.includes(name))
      if (removed !== undefined)
        throw new Error(
          `${removed.name} was removed for good. To use its machine again, join with an empty directory and a new token`,
        )

      const unknown: string[] = []
      for (const server of servers) {
        const wasExcluded = await endDrainAndProbation(client, metadata, server)
        // An unregistered server is an error. But one that was drained or on probation may be restarting.
        if (!metadata.servers.has(server) && !wasExcluded) unknown.push(server)
      }
      if (unknown.length > 0) {
        const command =
          nodes.length > 0 ? 'catenary node' : `catenary server --id ${unknown[0]} --data DIRECTORY`
        throw new Error(
          `${unknown.join(', ')} not running (${describeRegisteredServers(metadata)}): start it with ${command}; the manager then adds it by itself`,
        )
      }

      if (!wait) return
      for (const server of servers) {
        await waitUntilMemberOrSpare(client, server)
      }
    })
  },
})

/** Cancels the server's drain, and orders the end of its probation. Returns whether it had either. */
async function endDrainAndProbation(
  client: CoordinatorClient,
  metadata: ClusterMetadata,
  server: string,
): Promise<boolean> {
  const wasDrained = (await nullIfNoNode(client.delete(drainOrderPath(server)))) !== null
  if (wasDrained) printToStdout(`${server} is no longer drained`)
  const isOnProbation = metadata.probations.some((record) => record.server === server && !record.isOver)
  if (isOnProbation) {
    await client.ensurePath(CLUSTER_ZNODE_PATHS.orders)
    await submitChainManagerOrder(client, liftProbationOrderPath(server), null)
    printToStdout(`the manager lifts the probation of ${server}`)
  }
  return wasDrained || isOnProbation
}

async function waitUntilMemberOrSpare(client: CoordinatorClient, server: string): Promise<void> {
  await waitForClusterState(
    client,
    (current) => describePendingJoin(current, server),
    'The manager continues in the background',
  )
  const chains = chainsWithServer(await readClusterMetadata(client), server).map(({ chain }) => chain)
  printToStdout(
    chains.length > 0
      ? `${server} is a member of ${chains.join(', ')}`
      : `${server} is a spare: every chain has all its members`,
  )
}

/**
 * Returns the reason why `catenary chain add` must still wait for this server, or null if the command is
 * done.
 */
export function describePendingJoin(metadata: ClusterMetadata, server: string): string | null {
  if (!metadata.servers.has(server)) return `${server} is not registered: is it running?`
  if (metadata.orders.lifts?.includes(asServerId(server))) return `${server} is still on probation`
  const chains = chainsWithServer(metadata, server)
  const serves = chains.some(({ members }) =>
    members.some((member) => member.server === server && member.serving),
  )
  if (serves) return null
  const incomplete = underReplicatedChainNames(metadata)
  if (chains.length === 0 && incomplete.length === 0) return null
  const descriptions = chains.map(
    ({ chain, members, joining }) => `${chain}: ${formatChainMembers(members, joining)}`,
  )
  if (descriptions.length > 0) return descriptions.join('; ')
  const why = metadata.notes
    .filter(({ chain }) => incomplete.includes(chain))
    .map(({ reason }) => `; ${reason}`)
  return `${server} is in no chain yet; members are missing in ${incomplete.join(', ')}${why.join('')}`
}
