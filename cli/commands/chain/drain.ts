import { hasFixedMembers } from '../../../protocol/replication.ts'
import { drainPath, drainToData, PATHS } from '../../../runtime/cluster-znodes.ts'
import {
  type ClusterTree,
  chainStory,
  chainsWith,
  knownServers,
  readClusterTree,
} from '../../cluster/cluster-tree.ts'
import { writeOrder } from '../../cluster/manager-orders.ts'
import { waitFor } from '../../cluster/wait-for.ts'
import { command } from '../../command.ts'
import { flag, flagOn, required } from '../../options/option-kinds.ts'
import { say } from '../../output/print.ts'
import { ensembleOptions, withEnsemble } from '../../target/connect-coordinators.ts'

export const drainCommand = command({
  command: 'drain <server>',
  describe: 'Remove a server from each of its chains as soon as its replacement serves',
  positionals: { server: required('Id of a data server, such as n1') },
  options: {
    force: flag('Leave each chain at once, even without a replacement; the last serving member always stays'),
    wait: flagOn('Wait until the server is in no chain; --no-wait only sets the marker'),
    ...ensembleOptions,
  },
  examples: {
    '$0 chain drain n1': 'then n1 may be stopped',
    '$0 chain drain n1 --no-wait': 'marks it and returns',
  },
  epilogue: [
    'The marker is the znode /catenary/drain/SERVER. It stays until catenary chain add, even if the server restarts.',
    'A server stays in a chain until enough others serve: start another server first, or use --force. Ctrl-C ends the command, not the draining.',
  ].join(' '),
  handler: async (args) => {
    const { server, force, wait } = args
    await withEnsemble({ ...args, endless: wait }, async (client) => {
      const tree = await readClusterTree(client)
      if (!tree.servers.has(server) && chainsWith(tree, server).length === 0) {
        throw new Error(`no server ${server} is registered or in a chain; ${knownServers(tree)}`)
      }
      if (hasFixedMembers(tree.options.replication) && chainsWith(tree, server).length > 0)
        throw new Error(`the members of a quorum never change, so ${server} cannot be drained`)
      await client.ensurePath(PATHS.drain)
      await writeOrder(client, drainPath(server), drainToData(force ? 'at-once' : 'once-replaced'))
      if (!wait) return say(`${server} is marked to be drained`)
      await waitFor(
        client,
        (now) => stillIn(now, server),
        `${server} is still marked; \`catenary chain add ${server}\` takes that back`,
      )
      say(`${server} is in no chain`)
    })
  },
})

/** Describes which chains the server is still in, or returns null if it is in none. */
export function stillIn(tree: ClusterTree, server: string): string | null {
  const chains = chainsWith(tree, server)
  if (chains.length === 0) return null
  return `${server} is in ${chains.map((config) => chainStory(tree, config)).join('; ')}`
}
