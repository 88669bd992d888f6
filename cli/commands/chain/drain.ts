import { hasFixedMembers } from '../../../protocol/replication.ts'
import {
  chainsWithServer,
  describeChainsLeftToDrain,
  describeRegisteredServers,
  readClusterMetadata,
} from '../../../server/node/cluster/cluster-metadata.ts'
import { submitDrainOrder } from '../../../server/node/cluster/manager-orders.ts'
import { checkTwoMembersStay } from '../../../server/node/cluster/second-member.ts'
import { waitForClusterState } from '../../cluster/wait-for.ts'
import { defineCommand } from '../../command.ts'
import {
  coordinatorConnectionOptions,
  withDiscoveredCoordinatorSession,
} from '../../connection/connect-coordinators.ts'
import { flagOption, flagOptionDefaultOn, requiredStringOption } from '../../options/option-kinds.ts'
import { printToStdout } from '../../output/print.ts'

export const drainCommand = defineCommand({
  command: 'drain <server>',
  describe: 'Remove a server from each of its chains as soon as its replacement serves',
  positionals: { server: requiredStringOption('Id of a data server, such as n1') },
  options: {
    force: flagOption(
      'Leave each chain at once, even without a replacement, unless the chain would then take no writes',
    ),
    wait: flagOptionDefaultOn('Wait until the server is in no chain; --no-wait only sets the marker'),
    ...coordinatorConnectionOptions,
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
    await withDiscoveredCoordinatorSession({ ...args, endless: wait }, async (client) => {
      const metadata = await readClusterMetadata(client)
      if (!metadata.servers.has(server) && chainsWithServer(metadata, server).length === 0) {
        throw new Error(
          `no server ${server} is registered or in a chain; ${describeRegisteredServers(metadata)}`,
        )
      }
      if (hasFixedMembers(metadata.options.replication) && chainsWithServer(metadata, server).length > 0)
        throw new Error(`the members of a quorum never change, so ${server} cannot be drained`)
      if (force) checkTwoMembersStay(metadata, server)
      await submitDrainOrder(client, server, force ? 'at-once' : 'once-replaced')
      if (!wait) return printToStdout(`${server} is marked for draining`)
      await waitForClusterState(
        client,
        (current) => describeChainsLeftToDrain(current, server),
        `${server} is still marked for draining; \`catenary chain add ${server}\` undoes that`,
      )
      printToStdout(`${server} is in no chain`)
    })
  },
})
