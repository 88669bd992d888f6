import {
  countSlots,
  formatSlotRanges,
  intersectRanges,
  type SlotRange,
  sumOverSlots,
} from '../../../protocol/slots.ts'
import { type ClusterMetadata, readClusterMetadata } from '../../../server/node/cluster/cluster-metadata.ts'
import { formatChainStatusNotes } from '../../cluster/cluster-status.ts'
import { fetchChainSlotSizes } from '../../cluster/slot-usage.ts'
import { defineCommand } from '../../command.ts'
import {
  coordinatorConnectionOptions,
  withCoordinatorSession,
} from '../../connection/connect-coordinators.ts'
import { jsonOption } from '../../connection/connect-store.ts'
import { type DiscoveredClusterTarget, discoverCluster } from '../../connection/discover-cluster.ts'
import { resolveClusterTarget } from '../../connection/target.ts'
import { formatTable, printJson, printToStderr, printToStdout } from '../../output/print.ts'

export const listSlotsCommand = defineCommand({
  command: 'list',
  describe:
    'List the ranges of slots of every chain, with their keys and bytes, and moves that are under way',
  options: { ...jsonOption, ...coordinatorConnectionOptions },
  examples: { '$0 slots list': 'before slots are moved' },
  epilogue:
    'One member of each chain reads all of its data for this. The command asks it through its http port.',
  handler: async (args) => {
    const target = await discoverCluster(resolveClusterTarget(args))
    const metadata = await withCoordinatorSession(target, {}, readClusterMetadata)
    const chains = await fetchChainUsages(target, metadata)
    const receivingChains = [...metadata.slotOrders, ...chains.flatMap(({ moving }) => moving ?? [])].map(
      ({ to }) => to,
    )
    const notes = metadata.notes.filter(({ chain }) => receivingChains.includes(chain))
    if (args.json) return printJson({ chains, orders: metadata.slotOrders, notes })
    printUsageTable(chains)
    for (const { name, to, slots } of metadata.slotOrders)
      printToStdout(`${name}: ${to} will get ${formatSlotRanges(slots)}`)
    for (const line of formatChainStatusNotes(notes)) printToStdout(line)
  },
})

type ChainUsages = Awaited<ReturnType<typeof fetchChainUsages>>

/** Counts the keys and bytes of each chain and each range. A chain that does not answer has null counts. */
async function fetchChainUsages(target: DiscoveredClusterTarget, metadata: ClusterMetadata) {
  const chains = []
  for (const { chain, config } of metadata.chains) {
    const sizes = await fetchChainSlotSizes(target, metadata, chain).catch(({ message }: Error) => {
      printToStderr(message)
      return null
    })
    const usageOf = (slots: readonly SlotRange[]) => ({
      slots,
      keys: sizes ? sumOverSlots(slots, sizes.keys) : null,
      bytes: sizes ? sumOverSlots(slots, sizes.bytes) : null,
    })
    const { slots = [], moving = null } = config ?? {}
    chains.push({ chain, ...usageOf(slots), ranges: slots.map((range) => usageOf([range])), moving })
  }
  return chains
}

/** Prints a row for each range of slots, and one for each chain that has no slots. */
function printUsageTable(chains: ChainUsages): void {
  const rows = chains.flatMap((usage) =>
    (usage.ranges.length > 0 ? usage.ranges : [usage]).map(({ slots, keys, bytes }) => {
      const leaving = intersectRanges(slots, usage.moving?.slots ?? [])
      const moveText = leaving.length === 0 ? '' : `${formatSlotRanges(leaving)} go to ${usage.moving?.to}`
      return [usage.chain, formatSlotRanges(slots), countSlots(slots), keys ?? '?', bytes ?? '?', moveText]
    }),
  )
  printToStdout(formatTable(['chain', 'range', 'slots', 'keys', 'bytes', 'on the way'], rows))
}
