/** Options that several commands share, and functions that read them. */

import type { InferredOptionTypes } from 'yargs'
import { parseHostPort } from '../../protocol/address.ts'
import { DEFAULT_SERVER_SILENCE_TIMEOUT_MS, DURABILITY_MODES } from '../../protocol/cluster.ts'
import { REPLICATION_PROTOCOL_NAMES } from '../../protocol/replication.ts'
import type { Address } from '../../protocol/transport.ts'
import {
  ADVANCED_OPTION_GROUP,
  CONNECTION_OPTION_GROUP,
  EXPERIMENT_OPTION_GROUP,
  inHelpGroup,
  NATS_OPTION_GROUP,
} from './option-groups.ts'
import {
  numberOption,
  numberOptionWithDefault,
  stringOption,
  stringOptionWithDefault,
} from './option-kinds.ts'
import { UsageError } from './parse-values.ts'
import { checkPlacementFitsReplicaCount, parsePlacement } from './placement.ts'

/**
 * Reads `host:port`.
 * @param argumentName - the option or argument that gave the text, for the error message.
 */
export function parseAddress(text: string, argumentName: string): Address {
  const address = parseHostPort(text)
  if (address !== null) return address
  throw new Error(`${argumentName}: "${text}" is not host:port, for example 127.0.0.1:7001 or [::1]:7001`)
}

/**
 * Splits a comma-separated list, or the lists of a repeated option, and drops empty items.
 * @throws {UsageError} if the text holds a URL or a login. Splitting could cut its password into pieces,
 * which a later error message would show.
 */
export function splitCommaList(text: string | readonly string[]): string[] {
  const joined = [text].flat().join(',')
  if (/:\/\/|:[^/]*@/.test(joined))
    throw new UsageError(
      'expected a list such as host:port,host:port, but got a URL or a login. Give a URL as --url',
    )
  return joined.split(',').filter((part) => part !== '')
}

export const clusterNameOption = inHelpGroup(ADVANCED_OPTION_GROUP, {
  cluster: stringOptionWithDefault(
    'catenary',
    'Name of the cluster; processes with different names refuse each other',
  ),
})

export const transportAndNatsOptions = inHelpGroup(NATS_OPTION_GROUP, {
  transport: stringOptionWithDefault(
    'tcp',
    'Transport between processes: tcp, or nats://host:port[,host:port...]',
  ),
  'nats-user': stringOption('With nats: user name at the broker'),
  'nats-password-file': stringOption('With nats: file with the password of that user'),
  'nats-token-file': stringOption('With nats: file with a token'),
  'nats-nkey': stringOption('With nats: file with the seed of an nkey'),
  'nats-creds': stringOption('With nats: file of credentials (JWT and seed)'),
  'nats-ca': stringOption('With nats: file with the CA of the broker’s certificate; turns TLS on'),
  'nats-cert': stringOption('With nats: our certificate, for mutual TLS'),
  'nats-key': stringOption('With nats: the key of our certificate'),
})

export const coordinatorOptionWithLocalDefault = inHelpGroup(CONNECTION_OPTION_GROUP, {
  coordinator: stringOptionWithDefault(
    '127.0.0.1:2181,127.0.0.1:2182,127.0.0.1:2183',
    'Client addresses of the coordinators (ours, or Apache ZooKeeper), comma-separated',
  ),
})

export const httpListenerOptions = {
  'http-host': stringOptionWithDefault('127.0.0.1', 'Address of the http port'),
  'http-port': numberOptionWithDefault(
    0,
    'Port of /healthz, /readyz, /metrics and /status; 0 takes a free one, which the log names',
  ),
} as const

export const keyPrefixOption = {
  prefix: { type: 'string', default: '', requiresArg: true, describe: 'Only keys with this prefix' },
} as const

/** The option of `import` and `restore` that limits how many records are being written at a time. */
export const outstandingOption = (defaultCount: number) =>
  inHelpGroup(ADVANCED_OPTION_GROUP, {
    outstanding: stringOptionWithDefault(`${defaultCount}`, 'Number of records that may wait for an answer'),
  })

export const tableSizeOption = {
  'table-mib': numberOption(
    'Most MiB of memory for keys and values. Reads of other keys go to the disk. Default: a quarter of the memory',
  ),
} as const

export const parseTableBytesMax = ({
  'table-mib': mib,
}: {
  'table-mib': number | undefined
}): number | undefined => (mib === undefined ? undefined : mib * 2 ** 20)

export const logLevelOption = {
  'log-level': {
    choices: ['trace', 'debug', 'info', 'warn', 'error', 'silent'] as const,
    default: 'info' as const,
    describe: 'How much to log, as JSON lines on standard output',
  },
} as const

/**
 * The settings of a new cluster. Its first chain manager stores them at the coordinators, and later managers
 * use the stored values. Only `--session-timeout` also has an effect later: on the manager's own session.
 */
export const newClusterOptions = {
  chains: numberOptionWithDefault(1, 'For a new cluster: number of chains'),
  replicas: numberOptionWithDefault(3, 'For a new cluster: number of members of a chain'),
  placement: stringOption(
    'For a new cluster: members of a chain in each site, such as a:2,b:1. The head is in the first site',
  ),
  ...inHelpGroup(EXPERIMENT_OPTION_GROUP, {
    replication: {
      choices: REPLICATION_PROTOCOL_NAMES,
      default: 'craq' as const,
      describe:
        'For a new cluster: replication protocol. All but craq exist for comparison; abd-no-write-back is NOT linearizable',
    },
  }),
  durability: {
    choices: DURABILITY_MODES,
    default: 'sync' as const,
    describe:
      'For a new cluster: where a write has to be at each member before it is acknowledged: on the disk, on the disk after the next regular sync, or in memory',
  },
  ...inHelpGroup(ADVANCED_OPTION_GROUP, {
    'session-timeout': numberOptionWithDefault(
      2000,
      'Milliseconds after which the session of a silent manager ends. For a new cluster, this also applies to data servers; `catenary settings` changes that later',
    ),
    'silence-timeout': numberOptionWithDefault(
      DEFAULT_SERVER_SILENCE_TIMEOUT_MS,
      'For a new cluster: milliseconds after which a member that does not answer the others leaves its chains',
    ),
  }),
} as const

/**
 * Converts `newClusterOptions` to the fields of `ClusterOptions`.
 * @throws if `--placement` is invalid, or contradicts `--replicas`.
 */
export function parseNewClusterOptions(args: InferredOptionTypes<typeof newClusterOptions>) {
  const options = {
    chainCount: args.chains,
    replicationFactor: args.replicas,
    ...(args.placement !== undefined && { placement: parsePlacement(args.placement) }),
    replication: args.replication,
    durability: args.durability,
    sessionTimeoutMs: args['session-timeout'],
    silenceMs: args['silence-timeout'],
  }
  checkPlacementFitsReplicaCount(options)
  return options
}
