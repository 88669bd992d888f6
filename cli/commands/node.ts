import { defineCommand } from '../command.ts'
import { initNodeCommand } from './node/init.ts'
import { listNodesCommand } from './node/list.ts'
import { moveNodeCommand } from './node/move.ts'
import { removeNodeCommand } from './node/remove.ts'
import { runNodeCommand } from './node/run.ts'
import { nodeTokenCommand } from './node/token.ts'

export const nodeCommand = defineCommand({
  command: 'node',
  describe: 'Run one machine of a cluster: a data server and, on three machines, a coordinator',
  commands: [
    runNodeCommand,
    initNodeCommand,
    nodeTokenCommand,
    listNodesCommand,
    moveNodeCommand,
    removeNodeCommand,
  ],
  examples: {
    '$0 node init --data ./data --host 10.0.0.1': 'once, on the first machine; it prints the token',
    '$0 node --data ./data --host 10.0.0.1': 'the first machine',
    '$0 node --data ./data --host 10.0.0.2 --join cat1_...': 'each further machine',
  },
})
