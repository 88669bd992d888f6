import { changeClusterOptions } from '../../../coordinator/manager-process/cluster-znode.ts'
import { isChainMeantToExist } from '../../../protocol/cluster.ts'
import { asChainId } from '../../../protocol/ids.ts'
import { formatSlotRanges } from '../../../protocol/slots.ts'
import { readClusterMetadata, requireChainByName } from '../../../server/node/cluster/cluster-metadata.ts'
import { checkSlotsMayMove, describePendingChainCountChange } from '../../cluster/scale-chains.ts'
import { waitForClusterState } from '../../cluster/wait-for.ts'
import { defineCommand } from '../../command.ts'
import {
  coordinatorConnectionOptions,
  withDiscoveredCoordinatorSession,
} from '../../connection/connect-coordinators.ts'
import { flagOption, requiredStringOption } from '../../options/option-kinds.ts'
import { printToStdout } from '../../output/print.ts'

export const removeChainCommand = defineCommand({
  command: 'remove <chain>',
  describe: 'Remove a chain that has no slots; its servers delete its files',
  positionals: { chain: requiredStringOption('The chain, such as c2') },
  options: { wait: flagOption('Wait until it is removed'), ...coordinatorConnectionOptions },
  examples: { '$0 chain remove c2 --wait': 'after `catenary slots move` has given its slots to others' },
  epilogue: '`catenary scale --chains` moves the slots, too. No later chain gets the name of a removed one.',
  handler: async (args) =>
    withDiscoveredCoordinatorSession({ ...args, endless: args.wait }, async (client) => {
      const chain = asChainId(args.chain)
      const metadata = await readClusterMetadata(client)
      if (metadata.removed.includes(chain)) return printToStdout(`${chain} has been removed`)
      const slots = requireChainByName(metadata, chain).config?.slots ?? []
      if (slots.length > 0)
        throw new Error(
          `${chain} has slots ${formatSlotRanges(slots)}: give them to other chains first, with catenary slots move`,
        )
      checkSlotsMayMove(metadata)
      await changeClusterOptions(client, (current) =>
        isChainMeantToExist(current, chain)
          ? { unwantedChains: [...(current.unwantedChains ?? []), chain] }
          : {},
      )
      if (!args.wait)
        return printToStdout(`the manager will remove ${chain}; \`catenary chain list\` shows the progress`)
      await waitForClusterState(
        client,
        describePendingChainCountChange,
        'The manager continues in the background',
      )
      printToStdout(`${chain} has been removed`)
    }),
})
