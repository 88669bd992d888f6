/** The options that say where a node keeps its data and listens. */
import type { InferredOptionTypes } from 'yargs'
import {
  DEFAULT_NODE_PORTS,
  NODE_PORT_OPTION_NAMES,
  type NodePorts,
} from '../../../launcher/node/node-directory.ts'
import type { NodeAddressOptions } from '../../../launcher/node/prepare.ts'
import { unbracketedHost } from '../../../protocol/address.ts'
import { bindOptions, parseBindOptions } from '../../options/bind-options.ts'
import { requireIntegerInRange } from '../../options/number-ranges.ts'
import { numberOption, requiredStringOption } from '../../options/option-kinds.ts'
import { UsageError } from '../../options/parse-values.ts'

const port = (name: keyof NodePorts, describe: string) =>
  ({
    ...numberOption(describe),
    requiresArg: true,
    defaultDescription: String(DEFAULT_NODE_PORTS[name]),
  }) as const

export const nodeAddressOptions = {
  data: requiredStringOption('Data directory: empty for a new node'),
  host: requiredStringOption(
    'Advertised address or name, under which other machines and clients reach this one',
  ),
  port: port('port', 'Port for clients and for the other servers'),
  'http-port': port('http-port', 'Port of /readyz, /syncedz, /metrics and /status, and for nodes that join'),
  'redis-port': port('redis-port', 'Port for clients of Redis'),
  'coordinator-port': port('coordinator-port', 'Port for clients of the coordinator'),
  'peer-port': port('peer-port', 'Port for the other coordinators'),
  'coordinator-http-port': port('coordinator-http-port', 'Port of the coordinator’s /metrics and /status'),
  ...bindOptions,
} as const

/** @throws {UsageError} */
export function parseNodeAddressOptions(
  args: InferredOptionTypes<typeof nodeAddressOptions>,
): NodeAddressOptions {
  if (args.data === '') throw new UsageError('--data: name a directory')
  for (const name of NODE_PORT_OPTION_NAMES) requireIntegerInRange(args[name] ?? 0, `--${name}`, 0, 65_535)
  return { host: unbracketedHost(args.host), ports: args, binding: parseBindOptions(args) }
}
