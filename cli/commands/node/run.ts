import { accessSync, constants } from 'node:fs'
import { isIP } from 'node:net'
import { dirname, resolve } from 'node:path'
import type { InferredOptionTypes } from 'yargs'
import { unbracketedHost } from '../../../protocol/address.ts'
import { serverOutput } from '../../../runtime/server-output.ts'
import type { NodeSetupOptions } from '../../../server/node/prepare.ts'
import { defineCommand } from '../../command.ts'
import { ADVANCED_OPTION_GROUP, inHelpGroup, TLS_OPTION_GROUP } from '../../options/option-groups.ts'
import { flagOptionDefaultOn, stringOption, stringOptionWithDefault } from '../../options/option-kinds.ts'
import { UsageError } from '../../options/parse-values.ts'
import {
  logLevelOption,
  parseTableBytesMax,
  splitCommaList,
  tableSizeOption,
} from '../../options/shared-options.ts'
import { parseServerTlsOptions, serverTlsOptions } from '../../options/tls-options.ts'
import { refuseOptionsIfGiven } from '../../options/unused-options.ts'
import { createPrettyLogStream } from '../../output/pretty-log.ts'
import { runServerUntilSignal, stopServerWithError } from '../../run-until-signal.ts'
import { nodeAddressOptions, parseNodeAddressOptions, parsePeers } from './address-options.ts'

const options = {
  ...nodeAddressOptions,
  join: stringOption('Token of the cluster to join. A restart does not need it'),
  'join-file': stringOption(
    'File with that token. The node waits until the file exists and the cluster answers',
  ),
  'token-file': stringOption('File in which this node keeps a valid token, for the --join-file of others'),
  peers: stringOption(
    'In place of tokens: the same list at every node, as host or host:httpPort, comma-separated. An empty node joins them, and removes the node that had its address',
  ),
  'secret-file': stringOption('With --peers: file with the secret that all nodes get'),
  'redis-proxy': flagOptionDefaultOn(
    'The Redis port answers for all keys. With --no-redis-proxy at all nodes, it serves clients of Redis Cluster',
  ),
  zone: stringOptionWithDefault('', 'Failure domain: a chain is spread over zones'),
  site: stringOption('Data centre or region: a chain keeps the members of one site next to each other'),
  ...inHelpGroup(ADVANCED_OPTION_GROUP, {
    ...tableSizeOption,
    'former-secret-file': stringOption(
      'After cluster.secret in --data was replaced: file with the previous secret',
    ),
  }),
  ...serverTlsOptions,
  ...inHelpGroup(TLS_OPTION_GROUP, {
    'tls-names': stringOption(
      'Further names or addresses for the certificate that this node makes, such as that of a load balancer, comma-separated',
    ),
  }),
  'log-level': {
    choices: logLevelOption['log-level'].choices,
    describe: 'Log JSON lines on standard error',
    defaultDescription: 'warnings, as plain lines',
  },
} as const

export const runNodeCommand = defineCommand({
  command: 'run',
  aliases: ['$0'],
  describe: 'Start a node; with an empty directory, join a cluster first',
  options,
  examples: {
    '$0 node run --data ./data --host 10.0.0.1': 'the same as without the word run',
  },
  epilogue:
    'Port 0 takes a free port. A node remembers its ports and that it uses TLS, but not --bind, --bind-ports and --tls-names.',
  hostsStore: true,
  handler: async (args) => {
    const { join: token, 'join-file': joinFile, 'token-file': tokenFile = null, 'log-level': level } = args
    if ([token, joinFile, args.peers].filter((one) => one !== undefined).length > 1)
      throw new UsageError('give only one of --join, --join-file and --peers')
    const peers = parsePeerOptions(args)
    const tlsNames = parseTlsNames(args['tls-names'] ?? '')
    const address = parseNodeAddressOptions(args)
    if (tokenFile !== null) checkWritable(tokenFile, args.data)
    const tls = parseServerTlsOptions(args)

    const { stdout, stderr } = serverOutput()
    const pretty = createPrettyLogStream()
    process.once('exit', pretty.flush)
    const log = level === undefined ? pretty : stderr
    const joinByFile = joinFile === undefined ? null : { file: joinFile }
    const start: Parameters<typeof runServerUntilSignal>[1] = async (logger) => {
      const { startNode } = await import('../../../server/node/start-node.ts')
      return startNode({
        dataPath: args.data,
        ...address,
        join: token === undefined ? joinByFile : { token },
        peers,
        tokenFile,
        isRedisProxy: args['redis-proxy'],
        tableBytesMax: parseTableBytesMax(args),
        zone: args.zone,
        site: args.site,
        tls,
        tlsNames,
        formerSecretFile: args['former-secret-file'] ?? null,
        program: process.argv[1] ?? '',
        requestStop: () => void process.kill(process.pid, 'SIGTERM'),
        onClone: stopServerWithError,
        logger,
        log,
        say: (text) => stdout.write(`${text}\n`),
      })
    }
    return runServerUntilSignal(level ?? 'warn', start, log)
  },
})

/** @throws {UsageError} */
function parsePeerOptions(args: InferredOptionTypes<typeof options>): NodeSetupOptions['peers'] {
  const { peers, 'secret-file': secretFile } = args
  if (peers === undefined) {
    refuseOptionsIfGiven(['secret-file'], 'needs --peers. Otherwise a node gets the secret with its token')
    return null
  }
  if (secretFile === undefined) throw new UsageError('--peers needs --secret-file')
  return { addresses: parsePeers({ ...args, peers }), secretFile }
}

/** Matches a DNS name, which may begin with the wildcard `*.`. */
const HOST_NAME = /^(\*\.)?[\w-]{1,63}(\.[\w-]{1,63})*$/

/** @throws {UsageError} */
function parseTlsNames(text: string): string[] {
  const names = splitCommaList(text).map(unbracketedHost)
  const invalid = names.find((name) => isIP(name) === 0 && !HOST_NAME.test(name))
  if (invalid !== undefined)
    throw new UsageError(`--tls-names: "${invalid}" is neither a host name nor an IP address`)
  return names
}

/** @throws {UsageError} if the file cannot be created. The data directory itself need not exist yet. */
function checkWritable(file: string, dataPath: string): void {
  const directory = dirname(resolve(file))
  try {
    if (directory !== resolve(dataPath)) accessSync(directory, constants.W_OK)
  } catch {
    throw new UsageError(
      `--token-file ${file}: ${directory} is not a directory that this process may write to`,
    )
  }
}
