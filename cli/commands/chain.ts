import { defineCommand } from '../command.ts'
import { chainAddCommand } from './chain/add.ts'
import { drainCommand } from './chain/drain.ts'
import { listChainsCommand } from './chain/list.ts'
import { moveHeadCommand } from './chain/move-head.ts'
import { removeChainCommand } from './chain/remove.ts'
import { resetChainCommand } from './chain/reset.ts'

export const chainCommand = defineCommand({
  command: 'chain',
  describe: 'List the chains; move servers out of them, and back in',
  commands: [
    listChainsCommand,
    drainCommand,
    chainAddCommand,
    moveHeadCommand,
    removeChainCommand,
    resetChainCommand,
  ],
  examples: {
    '$0 chain list': 'shows the members of every chain, and the spare servers',
    '$0 chain drain n1': 'before n1 is stopped for good',
    '$0 chain move-head c0 --to n2': 'n2 takes the writes of c0 from then on',
  },
})
