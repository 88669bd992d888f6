import { SILENT_LOGGER } from '../../../runtime/logger.ts'
import { NodeDirectory } from '../../../server/node/node-directory.ts'
import { openNodeTls } from '../../../server/node/node-tls.ts'
import { foundAmongPeers, foundCluster } from '../../../server/node/prepare.ts'
import { defineCommand } from '../../command.ts'
import { flagOption, stringOption } from '../../options/option-kinds.ts'
import { UsageError } from '../../options/parse-values.ts'
import { parseServerTlsOptions, serverTlsOptions } from '../../options/tls-options.ts'
import { printToStderr, printToStdout } from '../../output/print.ts'
import { nodeAddressOptions, parseNodeAddressOptions, parsePeers } from './address-options.ts'

export const initNodeCommand = defineCommand({
  command: 'init',
  describe: 'Create a cluster: prepare the directory of its first node, and print the token for the others',
  options: {
    ...nodeAddressOptions,
    peers: stringOption(
      'The --peers of nodes that run and wait, this machine’s among them. The first of them founds the cluster, if all answer that they are empty',
    ),
    insecure: flagOption(
      'Create a cluster without TLS. Anyone who can read its network traffic gets all data and all rights',
    ),
    ...serverTlsOptions,
  },
  examples: {
    '$0 node init --data ./data --host 10.0.0.1': 'once, on one machine',
  },
  epilogue:
    'Never put this into a service or a start script: after a lost disk, it would create a second cluster.',
  hostsStore: true,
  handler: async (args) => {
    const address = parseNodeAddressOptions(args)
    const tlsFiles = parseServerTlsOptions(args)
    if (args.insecure && tlsFiles !== null) throw new UsageError('give --insecure or --tls-cert, not both')
    const directory = new NodeDirectory(args.data)
    const options = { ...address, isPlain: args.insecure, logger: SILENT_LOGGER }
    const tls = tlsFiles && (await openNodeTls(directory, { ...options, tls: tlsFiles }))

    if (args.peers !== undefined) {
      if (args.insecure) throw new UsageError('nodes with --peers always use TLS: leave out --insecure')
      const addresses = parsePeers({ ...args, peers: args.peers })
      await foundAmongPeers(directory, { ...options, addresses }, tls)
      return printToStderr(
        'A new cluster was created. The nodes join it now: `catenary health` shows when they have.',
      )
    }

    const token = await foundCluster(directory, options, tls)
    directory.close()
    const kind = args.insecure ? 'without encryption ' : ''
    printToStderr(`A new cluster ${kind}was created in ${directory.path}.`)
    printToStderr('`catenary node` with the same --data and --host starts its first node.')
    printToStderr('Other machines then join with this token, which is valid for an hour:')
    printToStdout(token)
  },
})
