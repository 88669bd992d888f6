import type { ChainZnode } from '../../../coordinator/manager-process/chain-znode.ts'
import { formatAddress } from '../../../protocol/address.ts'
import { awaitsSecondMember, type ChainConfig } from '../../../protocol/chain-config.ts'
import { desiredChainLength, type ServerRegistration } from '../../../protocol/cluster.ts'
import { describeLoneMember } from '../../../protocol/two-copies.ts'
import {
  type ClusterMetadata,
  chainsWithServer,
  formatChainMembers,
  readClusterMetadata,
} from '../../../server/node/cluster/cluster-metadata.ts'
import { formatChainStatusNotes } from '../../cluster/cluster-status.ts'
import { defineCommand } from '../../command.ts'
import {
  coordinatorConnectionOptions,
  withDiscoveredCoordinatorSession,
} from '../../connection/connect-coordinators.ts'
import { jsonOption } from '../../connection/connect-store.ts'
import { formatTable, printJson, printToStdout } from '../../output/print.ts'

export const listChainsCommand = defineCommand({
  command: 'list',
  describe: 'List chains and servers as the coordinators know them',
  options: { ...jsonOption, ...coordinatorConnectionOptions },
  examples: {
    '$0 chain list': 'works even if the data servers are down',
    '$0 chain list --json': 'for other programs',
  },
  handler: async (args) => {
    const metadata = await withDiscoveredCoordinatorSession(args, readClusterMetadata)
    if (args.json) printJson(metadataToJson(metadata))
    else
      printToStdout(
        [
          chainTable(metadata),
          ...loneMemberLines(metadata),
          ...formatChainStatusNotes(metadata.notes),
          serverTable(metadata),
        ].join('\n'),
      )
  },
})

const liveServingCount = ({ servers }: ClusterMetadata, { members }: ChainConfig): number =>
  members.filter(
    ({ server, incarnation, serving }) => serving && servers.get(server)?.incarnation === incarnation,
  ).length

const isDown = (metadata: ClusterMetadata, config: ChainConfig): boolean =>
  liveServingCount(metadata, config) === 0 || awaitsSecondMember(config)

const loneMemberLines = (metadata: ClusterMetadata): string[] =>
  metadata.chains.flatMap(({ config }) =>
    config?.lone && !isDown(metadata, config)
      ? `! ${describeLoneMember(config.chain, config.lone.server)}`
      : [],
  )

function chainTable(metadata: ClusterMetadata): string {
  const { chains, options } = metadata
  const rows = chains.map(({ chain, config }) => {
    if (config === null) return [chain, '', 'its znode has no valid configuration', '', '']
    const serving = liveServingCount(metadata, config)
    return [
      chain,
      config.epoch,
      formatChainMembers(config.members, config.joining),
      `${serving} of ${desiredChainLength(options, config.chain)}${isDown(metadata, config) ? ': down' : ''}`,
      slotsText(config),
    ]
  })
  return formatTable(['chain', 'epoch', 'members, head -> tail', 'serving', 'slots'], rows)
}

const slotsText = ({ slots }: NonNullable<ChainZnode['config']>) =>
  slots.map(([first, last]) => `${first}-${last}`).join(' ')

const zoneText = ({ site, zone }: ServerRegistration) =>
  site === undefined ? zone : `${zone} in site ${site}`.trim()

function serverTable(metadata: ClusterMetadata): string {
  const unregistered = metadata.chains
    .flatMap(({ config }) => config?.members.map((member) => member.server as string) ?? [])
    .filter((server) => !metadata.servers.has(server))
  const rows = [...metadata.servers.values()].map((registration) => [
    registration.server,
    formatAddress(registration),
    zoneText(registration),
    chainsText(metadata, registration.server),
    metadata.drains.includes(registration.server) ? 'is being drained' : '',
  ])
  const unregisteredRows = [...new Set(unregistered)].map((server) => [
    server,
    '',
    '',
    chainsText(metadata, server),
    'not registered',
  ])
  return formatTable(['server', 'address', 'zone', 'chains', 'remarks'], [...rows, ...unregisteredRows])
}

const chainsText = (metadata: ClusterMetadata, server: string) =>
  chainsWithServer(metadata, server)
    .map(({ chain }) => chain)
    .join(' ')

const metadataToJson = ({ options: cluster, chains, servers, drains, notes }: ClusterMetadata) => ({
  cluster,
  chains: chains.map(
    ({ chain, config }) => config ?? { chain, error: 'its znode has no valid configuration' },
  ),
  servers: [...servers.values()],
  draining: drains,
  notes,
})
