import { PORT_MAX, unbracketedHost } from '../../../protocol/address.ts'
import { SILENT_LOGGER } from '../../../runtime/logger.ts'
import { type MovedNode, moveNode } from '../../../server/node/move-node.ts'
import { NodeDirectory } from '../../../server/node/node-directory.ts'
import { openNodeTls } from '../../../server/node/node-tls.ts'
import { coordinatorIdForNode, serverIdForNode } from '../../../server/node/roster.ts'
import { defineCommand } from '../../command.ts'
import { requireIntegerInRange } from '../../options/number-ranges.ts'
import { requiredStringOption, stringOption } from '../../options/option-kinds.ts'
import { UsageError } from '../../options/parse-values.ts'
import { splitCommaList } from '../../options/shared-options.ts'
import { parseServerTlsOptions, serverTlsOptions } from '../../options/tls-options.ts'
import { printToStdout } from '../../output/print.ts'
import { nodeAddressOptions, parseNodeAddressOptions } from './address-options.ts'

export const moveNodeCommand = defineCommand({
  command: 'move',
  describe: 'Give a stopped node a new address; it keeps its name and its data',
  options: {
    ...nodeAddressOptions,
    data: requiredStringOption('Data directory of the stopped node'),
    nodes: stringOption(
      'If several nodes move: their new addresses, as name=host or name=host:peerPort:coordinatorPort, comma-separated',
    ),
    ...serverTlsOptions,
  },
  examples: {
    '$0 node move --data ./data --host 10.1.0.3': 'one node, while the others run',
    '$0 node move --data ./data --host 10.1.0.1 --nodes n1=10.1.0.1,n2=10.1.0.2,n3=10.1.0.3':
      'several: stop all nodes, and run this on each, with its own --host',
  },
  epilogue: 'Ports that are not given stay as they are. To correct a mistake, repeat the command.',
  hostsStore: true,
  handler: async (args) => {
    const address = parseNodeAddressOptions(args)
    const nodes = parseMovedNodes(args.nodes ?? '')
    const directory = new NodeDirectory(args.data)
    const logger = SILENT_LOGGER
    const tls = await openNodeTls(directory, { ...address, tls: parseServerTlsOptions(args), logger })
    await moveNode(directory, { ...address, nodes }, tls)
    directory.close()
    if (nodes.length > 0) printUnusedAndMissingAddresses(directory, nodes)
    const ownNumber = directory.state.number
    printToStdout(
      `${ownNumber === null ? 'This node' : serverIdForNode(ownNumber)} now has the address ${address.host}. Start it with that --host.`,
    )
    printToStdout(
      'If this directory is a copy, delete the old one: old directories can form a second cluster.',
    )
  },
})

/** Prints the entries of `--nodes` that this node does not need, and the coordinators that have no entry. */
function printUnusedAndMissingAddresses(directory: NodeDirectory, nodes: readonly MovedNode[]): void {
  const { number: ownNumber, coordinators } = directory.state
  for (const { number } of nodes)
    if (number !== ownNumber && !coordinators.some(({ id }) => id === coordinatorIdForNode(number)))
      printToStdout(
        `This node knows no coordinator on ${serverIdForNode(number)}, so it does not need that address.`,
      )

  // Nodes are numbered from 1, so 0 matches no coordinator.
  const namedIds = [ownNumber ?? 0, ...nodes.map(({ number }) => number)].map(coordinatorIdForNode)
  for (const { id, host } of coordinators)
    if (!namedIds.includes(id))
      printToStdout(`--nodes does not name ${id}, so this node still looks for it at ${host}.`)
}

/** Matches one entry of `--nodes`: name=host, or name=host:peerPort:coordinatorPort. */
const MOVED_NODE = /^n(?<number>\d+)=(?<host>\[.+\]|[^:]+)(?::(?<peer>\d+):(?<client>\d+))?$/

/** @throws {UsageError} */
function parseMovedNodes(text: string): MovedNode[] {
  const nodes = splitCommaList(text).map((part): MovedNode => {
    const { number, host, peer, client } = MOVED_NODE.exec(part)?.groups ?? {}
    if (host === undefined)
      throw new UsageError(
        `--nodes: "${part}" is not like n1=10.1.0.1, n1=[fd00::1] or n1=10.1.0.1:2881:2181`,
      )
    const parsePort = (digits = '') =>
      requireIntegerInRange(Number(digits), `--nodes: a port of n${number}`, 1, PORT_MAX)
    return {
      number: Number(number),
      host: unbracketedHost(host),
      ...(peer !== undefined && { ports: { peerPort: parsePort(peer), clientPort: parsePort(client) } }),
    }
  })
  if (new Set(nodes.map(({ number }) => number)).size < nodes.length)
    throw new UsageError('--nodes: a node is named twice')
  return nodes
}
