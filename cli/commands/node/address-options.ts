/** The options that say where a node keeps its data and listens. */

import type { InferredOptionTypes } from 'yargs'
import { PORT_MAX, parseHostPort, unbracketedHost } from '../../../protocol/address.ts'
import type { Address } from '../../../protocol/transport.ts'
import {
  DEFAULT_NODE_PORTS,
  NODE_PORT_OPTION_NAMES,
  type NodePorts,
} from '../../../server/node/node-directory.ts'
import type { NodeAddressOptions } from '../../../server/node/prepare.ts'
import { bindOptions, parseBindOptions } from '../../options/bind-options.ts'
import { requireIntegerInRange } from '../../options/number-ranges.ts'
import { numberOption, requiredStringOption } from '../../options/option-kinds.ts'
import { UsageError } from '../../options/parse-values.ts'
import { splitCommaList } from '../../options/shared-options.ts'

const portOption = (name: keyof NodePorts, description: string) =>
  ({
    ...numberOption(description),
    requiresArg: true,
    defaultDescription: String(DEFAULT_NODE_PORTS[name]),
  }) as const

export const nodeAddressOptions = {
  data: requiredStringOption('Data directory: empty for a new node'),
  host: requiredStringOption(
    'Advertised address or name, under which other machines and clients reach this one',
  ),
  port: portOption('port', 'Port for clients and for the other servers'),
  'http-port': portOption(
    'http-port',
    'Port of /readyz, /syncedz, /metrics and /status, and for nodes that join',
  ),
  'redis-port': portOption('redis-port', 'Port for clients of Redis'),
  'coordinator-port': portOption('coordinator-port', 'Port for clients of the coordinator'),
  'peer-port': portOption('peer-port', 'Port for the other coordinators'),
  'coordinator-http-port': portOption(
    'coordinator-http-port',
    'Port of the coordinator’s /metrics and /status',
  ),
  ...bindOptions,
} as const

/** @throws {UsageError} */
export function parseNodeAddressOptions(
  args: InferredOptionTypes<typeof nodeAddressOptions>,
): NodeAddressOptions {
  if (args.data === '') throw new UsageError('--data: name a directory')
  for (const name of NODE_PORT_OPTION_NAMES) requireIntegerInRange(args[name] ?? 0, `--${name}`, 0, PORT_MAX)
  return { host: unbracketedHost(args.host), ports: args, binding: parseBindOptions(args) }
}

/**
 * Reads `--peers`. A peer without a port has the same http port as this node.
 * @throws {UsageError}
 */
export function parsePeers(args: {
  readonly peers: string
  readonly 'http-port'?: number | undefined
}): Address[] {
  const { peers, 'http-port': port = DEFAULT_NODE_PORTS['http-port'] } = args
  if (port === 0) throw new UsageError('--peers needs an --http-port that the peers know, so not 0')
  const addresses = splitCommaList(peers).map((peer) => {
    const address = parseHostPort(peer, port)
    if (address === null) throw new UsageError(`--peers: "${peer}" is not like host or host:httpPort`)
    return address
  })
  if (addresses.length === 0) throw new UsageError('--peers: name at least one peer')
  return addresses
}
