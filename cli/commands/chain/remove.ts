import { changeCluster } from '../../../coordinator/manager-process/cluster-znode.ts'
import { isWanted } from '../../../protocol/cluster.ts'
import { asChainId } from '../../../protocol/ids.ts'
import { rangesText } from '../../../protocol/slots.ts'
import { chainNamed, readClusterTree } from '../../cluster/cluster-tree.ts'
import { chainsUnderWay, checkSlotsMayMove } from '../../cluster/scale-chains.ts'
import { waitFor } from '../../cluster/wait-for.ts'
import { command } from '../../command.ts'
import { flag, required } from '../../options/option-kinds.ts'
import { say } from '../../output/print.ts'
import { ensembleOptions, withEnsemble } from '../../target/connect-coordinators.ts'

export const removeCommand = command({
  command: 'remove <chain>',
  describe: 'Remove a chain that has no slots; its servers delete its files',
  positionals: { chain: required('The chain, such as c2') },
  options: { wait: flag('Wait until it is removed'), ...ensembleOptions },
  examples: { '$0 chain remove c2 --wait': 'after `catenary slots move` has given its slots to others' },
  epilogue: '`catenary scale --chains` moves the slots, too. No later chain gets the name of a removed one.',
  handler: async (args) =>
    withEnsemble({ ...args, endless: args.wait }, async (client) => {
      const chain = asChainId(args.chain)
      const tree = await readClusterTree(client)
      if (tree.removed.includes(chain)) return say(`${chain} has been removed`)
      const slots = chainNamed(tree, chain).config?.slots ?? []
      if (slots.length > 0)
        throw new Error(
          `${chain} has slots ${rangesText(slots)}: give them to other chains first, with catenary slots move`,
        )
      checkSlotsMayMove(tree)
      await changeCluster(client, (now) =>
        isWanted(now, chain) ? { unwantedChains: [...(now.unwantedChains ?? []), chain] } : {},
      )
      if (!args.wait)
        return say(`the manager will remove ${chain}; \`catenary chain list\` shows how far it is`)
      await waitFor(client, chainsUnderWay, 'The manager goes on by itself')
      say(`${chain} has been removed`)
    }),
})
