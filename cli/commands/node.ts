import { defineCommand } from '../command.ts'
import { runNodeCommand } from './node/run.ts'
import { nodeTokenCommand } from './node/token.ts'

export const nodeCommand = defineCommand({
  command: 'node',
  describe: 'Run one machine of a cluster: a data server and, on three machines, a coordinator',
  commands: [runNodeCommand, nodeTokenCommand],
  examples: {
    '$0 node --data ./data --host 10.0.0.1': 'the first machine; it prints the command for the others',
    '$0 node --data ./data --host 10.0.0.2 --join cat1_...': 'each further machine',
  },
})
