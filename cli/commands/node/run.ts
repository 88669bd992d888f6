import { accessSync, constants } from 'node:fs'
import { dirname, resolve } from 'node:path'
import {
  DEFAULT_NODE_PORTS,
  NODE_PORT_OPTION_NAMES,
  type NodePorts,
} from '../../../launcher/node/node-directory.ts'
import { defineCommand } from '../../command.ts'
import { requireIntegerInRange } from '../../options/number-ranges.ts'
import {
  numberOption,
  requiredStringOption,
  stringOption,
  stringOptionWithDefault,
} from '../../options/option-kinds.ts'
import { UsageError } from '../../options/parse-values.ts'
import { logLevelOption } from '../../options/shared-options.ts'
import { parseServerTlsOptions, serverTlsOptions } from '../../options/tls-options.ts'
import { printToStdout } from '../../output/print.ts'
import { createPrettyLogStream } from '../../output/readable-log.ts'
import { runServerUntilSignal } from '../../run-until-signal.ts'

const port = (name: keyof NodePorts, describe: string) =>
  ({
    ...numberOption(describe),
    requiresArg: true,
    defaultDescription: String(DEFAULT_NODE_PORTS[name]),
  }) as const

export const runNodeCommand = defineCommand({
  command: 'run',
  aliases: ['$0'],
  describe: 'Found a cluster, join one, or start a node again',
  options: {
    data: requiredStringOption('Data directory: empty for a new node'),
    host: requiredStringOption(
      'Address or name under which other machines reach this one; it cannot change later',
    ),
    join: stringOption('Token of the cluster to join. A restart does not need it'),
    'join-file': stringOption(
      'File with that token. The node waits until the file exists and the cluster answers',
    ),
    'token-file': stringOption('File in which this node keeps a valid token, for the --join-file of others'),
    zone: stringOptionWithDefault('', 'Failure domain: a chain is spread over zones'),
    site: stringOption('Data centre or region: a chain keeps the members of one site next to each other'),
    port: port('port', 'Port for clients and for the other servers'),
    'http-port': port('http-port', 'Port of /readyz, /metrics and /status, and for nodes that join'),
    'redis-port': port('redis-port', 'Port for clients of Redis'),
    'coordinator-port': port('coordinator-port', 'Port for clients of the coordinator'),
    'peer-port': port('peer-port', 'Port for the other coordinators'),
    'coordinator-http-port': port('coordinator-http-port', 'Port of the coordinator’s /metrics and /status'),
    'former-secret-file': stringOption(
      'After cluster.secret in --data was replaced: file with the previous secret',
    ),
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
  epilogue: 'Port 0 takes a free port. A node remembers its ports.',
  handler: async (args) => {
    const { join: token, 'join-file': file, 'token-file': tokenFile = null, 'log-level': level } = args
    if (token !== undefined && file !== undefined)
      throw new UsageError('give --join or --join-file, not both')
    if (args.data === '') throw new UsageError('--data: name a directory')
    for (const name of NODE_PORT_OPTION_NAMES) requireIntegerInRange(args[name] ?? 0, `--${name}`, 0, 65_535)
    if (tokenFile !== null) checkWritable(tokenFile, args.data)
    const tls = parseServerTlsOptions(args)
    const log = level === undefined ? createPrettyLogStream() : process.stderr
    const fromFile = file === undefined ? null : { file }
    const start: Parameters<typeof runServerUntilSignal>[1] = async (logger) => {
      const { startNode } = await import('../../../launcher/node/start-node.ts')
      return startNode({
        dataPath: args.data,
        host: args.host,
        ports: args,
        join: token === undefined ? fromFile : { token },
        tokenFile,
        zone: args.zone,
        site: args.site,
        tls,
        formerSecretFile: args['former-secret-file'] ?? null,
        program: process.argv[1] ?? '',
        logger,
        log,
        say: printToStdout,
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
    throw new UsageError(`--token-file ${file}: ${directory} is no directory that this process may write to`)
  }
}
