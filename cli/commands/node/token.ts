import { NodeDirectory } from '../../../launcher/node/node-directory.ts'
import { removedNodeText } from '../../../launcher/node/prepare.ts'
import { defineCommand } from '../../command.ts'
import { requiredStringOption, stringOptionWithDefault } from '../../options/option-kinds.ts'
import { parseDurationMs } from '../../options/parse-values.ts'
import { printToStdout } from '../../output/print.ts'

export const nodeTokenCommand = defineCommand({
  command: 'token',
  describe: 'Print a new token, with which other machines join through this node',
  options: {
    data: requiredStringOption('Data directory of a node on this machine'),
    ttl: stringOptionWithDefault('1h', 'Time after which the token expires'),
  },
  examples: {
    '$0 node token --data ./data': 'a token for any number of nodes, for an hour',
  },
  epilogue: 'Until it expires, whoever has the token can get the cluster’s secret. It cannot be revoked.',
  handler: (args) => {
    const ttlMs = parseDurationMs(args.ttl, '--ttl')
    const directory = new NodeDirectory(args.data)
    if (directory.state.isRemoved) throw new Error(removedNodeText(directory))
    printToStdout(directory.token(ttlMs))
  },
})
