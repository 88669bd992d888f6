import { accessSync, constants } from 'node:fs'
import { dirname, resolve } from 'node:path'
import { serverOutput } from '../../../runtime/server-output.ts'
import { defineCommand } from '../../command.ts'
import { ADVANCED_OPTION_GROUP, inHelpGroup } from '../../options/option-groups.ts'
import { stringOption, stringOptionWithDefault } from '../../options/option-kinds.ts'
import { UsageError } from '../../options/parse-values.ts'
import { logLevelOption } from '../../options/shared-options.ts'
import { parseServerTlsOptions, serverTlsOptions } from '../../options/tls-options.ts'
import { createPrettyLogStream } from '../../output/readable-log.ts'
import { runServerUntilSignal, stopServerWithError } from '../../run-until-signal.ts'
import { nodeAddressOptions, parseNodeAddressOptions } from './address-options.ts'

export const runNodeCommand = defineCommand({
  command: 'run',
  aliases: ['$0'],
  describe: 'Start a node; with an empty directory, join a cluster first',
  options: {
    ...nodeAddressOptions,
    join: stringOption('Token of the cluster to join. A restart does not need it'),
    'join-file': stringOption(
      'File with that token. The node waits until the file exists and the cluster answers',
    ),
    'token-file': stringOption('File in which this node keeps a valid token, for the --join-file of others'),
    zone: stringOptionWithDefault('', 'Failure domain: a chain is spread over zones'),
    site: stringOption('Data centre or region: a chain keeps the members of one site next to each other'),
    ...inHelpGroup(ADVANCED_OPTION_GROUP, {
      'former-secret-file': stringOption(
        'After cluster.secret in --data was replaced: file with the previous secret',
      ),
    }),
    ...serverTlsOptions,
    'log-level': {
      choices: logLevelOption['log-level'].choices,
      describe: 'Log JSON lines on standard error',
      defaultDescription: 'warnings, as plain lines',
    },
  },
  examples: {
    '$0 node run --data ./data --host 10.0.0.1': 'the same as without the word run',
  },
  epilogue:
    'Port 0 takes a free port. A node remembers its ports and that it uses TLS, but not --bind and --bind-ports.',
  handler: async (args) => {
    const { join: token, 'join-file': file, 'token-file': tokenFile = null, 'log-level': level } = args
    if (token !== undefined && file !== undefined)
      throw new UsageError('give --join or --join-file, not both')
    const address = parseNodeAddressOptions(args)
    if (tokenFile !== null) checkWritable(tokenFile, args.data)
    const tls = parseServerTlsOptions(args)
    const { stdout, stderr } = serverOutput()
    const pretty = createPrettyLogStream()
    process.once('exit', pretty.flush)
    const log = level === undefined ? pretty : stderr
    const fromFile = file === undefined ? null : { file }
    const start: Parameters<typeof runServerUntilSignal>[1] = async (logger) => {
      const { startNode } = await import('../../../launcher/node/start-node.ts')
      return startNode({
        dataPath: args.data,
        ...address,
        join: token === undefined ? fromFile : { token },
        tokenFile,
        zone: args.zone,
        site: args.site,
        tls,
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
