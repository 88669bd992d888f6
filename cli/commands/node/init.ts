import { pino } from 'pino'
import { NodeDirectory } from '../../../launcher/node/node-directory.ts'
import { foundCluster } from '../../../launcher/node/prepare.ts'
import { ProcessTlsCertificates } from '../../../runtime/security/tls.ts'
import { defineCommand } from '../../command.ts'
import { parseServerTlsOptions, serverTlsOptions } from '../../options/tls-options.ts'
import { printToStderr, printToStdout } from '../../output/print.ts'
import { nodeAddressOptions, parseNodeAddressOptions } from './address-options.ts'

export const initNodeCommand = defineCommand({
  command: 'init',
  describe: 'Found a cluster: prepare the directory of its first node, and print the token for the others',
  options: { ...nodeAddressOptions, ...serverTlsOptions },
  examples: {
    '$0 node init --data ./data --host 10.0.0.1': 'once, on one machine',
  },
  epilogue:
    'Never put this into a service or a start script: after a lost disk, it would found a second cluster.',
  handler: async (args) => {
    const address = parseNodeAddressOptions(args)
    const tls = ProcessTlsCertificates.of(parseServerTlsOptions(args), pino({ level: 'silent' }))
    const directory = new NodeDirectory(args.data)
    await foundCluster(directory, address, tls)
    directory.close()
    printToStderr(
      `A new cluster is founded in ${directory.path}. Start its first node with the same options,`,
    )
    printToStderr('without the word init. Other machines then join with this token, for an hour:')
    printToStdout(directory.token())
  },
})
