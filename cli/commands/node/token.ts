import { NodeDirectory } from '../../../launcher/node/node-directory.ts'
import { command } from '../../command.ts'
import { required, textOr } from '../../options/option-kinds.ts'
import { toDuration } from '../../options/parse-values.ts'
import { say } from '../../output/print.ts'

export const tokenCommand = command({
  command: 'token',
  describe: 'Print a new token, with which other machines join through this node',
  options: {
    data: required('Data directory of a node on this machine'),
    ttl: textOr('1h', 'Time after which the token expires'),
  },
  examples: {
    '$0 node token --data ./data': 'a token for any number of nodes, for an hour',
  },
  epilogue: 'Until it expires, whoever has the token can get the cluster’s secret. It cannot be revoked.',
  handler: (args) => say(new NodeDirectory(args.data).token(toDuration(args.ttl, '--ttl'))),
})
