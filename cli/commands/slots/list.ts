import type { SlotMove } from '../../../protocol/chain-config.ts'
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
import {
  formatTable,
  printErrorAndSetExitCode,
  printJson,
  printToStderr,
  printToStdout,
} from '../../output/print.ts'

/** How much data some slots hold. The counts are null if their chain did not answer. */
interface SlotUsage {
  readonly slots: readonly SlotRange[]
  readonly keys: number | null
  readonly bytes: number | null
}

/** The usage of all slots of a chain together, and of each of its ranges. `--json` prints these fields. */
interface ChainUsage extends SlotUsage {
  readonly chain: string
  readonly ranges: readonly SlotUsage[]
  /** The move of slots to or from this chain that is under way, if any. */
  readonly moving: SlotMove | null
}

export const listSlotsCommand = defineCommand({
  command: 'list',
  describe:
    'List the ranges of slots of every chain, with their keys and bytes, and moves that are under way',
  options: { ...jsonOption, ...coordinatorConnectionOptions },
  examples: { '$0 slots list': 'shows which ranges are large, before you move slots' },
  epilogue:
    'The command asks one member of each chain through its HTTP port. That member reads all of its data to count it.',
  handler: async (args) => {
    const target = await discoverCluster(resolveClusterTarget(args))
    const metadata = await withCoordinatorSession(target, {}, readClusterMetadata)
    const chains = await fetchChainUsages(target, metadata)
    const moves = chains.flatMap(({ moving }) => moving ?? [])
    // Show the manager's notes only for the chains that are to get slots. They may say why a move waits.
    const receivingChains = [...metadata.slotOrders, ...moves].map(({ to }) => to)
    const notes = metadata.notes.filter(({ chain }) => receivingChains.includes(chain))
    if (args.json) return printJson({ chains, orders: metadata.slotOrders, notes })
    printUsageTable(chains)
    for (const { name, to, slots } of metadata.slotOrders)
      printToStdout(`${name}: ${to} will get ${formatSlotRanges(slots)}`)
    for (const line of formatChainStatusNotes(notes)) printToStdout(line)
  },
})

/** Counts the keys and bytes of each chain and each range. It fails if a chain with slots does not answer. */
async function fetchChainUsages(
  target: DiscoveredClusterTarget,
  metadata: ClusterMetadata,
): Promise<ChainUsage[]> {
  const chains: ChainUsage[] = []
  for (const { chain, config } of metadata.chains) {
    const sizes = await fetchChainSlotSizes(target, metadata, chain).catch(({ message }: Error) => {
      const report = config?.slots.length ? printErrorAndSetExitCode : printToStderr
      report(message)
      return null
    })
    const usageOf = (slots: readonly SlotRange[]): SlotUsage => ({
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
function printUsageTable(chains: readonly ChainUsage[]): void {
  const rows = chains.flatMap((usage) =>
    (usage.ranges.length > 0 ? usage.ranges : [usage]).map(({ slots, keys, bytes }) => {
      const moving = intersectRanges(slots, usage.moving?.slots ?? [])
      const moveText = moving.length === 0 ? '' : `${formatSlotRanges(moving)} go to ${usage.moving?.to}`
      return [usage.chain, formatSlotRanges(slots), countSlots(slots), keys ?? '?', bytes ?? '?', moveText]
    }),
  )
  printToStdout(formatTable(['chain', 'range', 'slots', 'keys', 'bytes', 'on the way'], rows))
}
