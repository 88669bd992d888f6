import { slotOrderStep } from '../../../coordinator/manager-process/chain-orders.ts'
import { isWanted } from '../../../protocol/cluster.ts'
import { asChainId } from '../../../protocol/ids.ts'
import { rangesText, rangesWithout, SLOT_COUNT, type SlotRange } from '../../../protocol/slots.ts'
import { PATHS } from '../../../runtime/cluster-znodes.ts'
import { type ClusterTree, readClusterTree } from '../../cluster/cluster-tree.ts'
import { waitFor } from '../../cluster/wait-for.ts'
import { command } from '../../command.ts'
import { flag, required } from '../../options/option-kinds.ts'
import { UsageError } from '../../options/parse-values.ts'
import { say } from '../../output/print.ts'
import { ensembleOptions, withEnsemble } from '../../target/connect-coordinators.ts'

export const moveCommand = command({
  command: 'move <slots>',
  describe: 'Move slots, and their keys, to another chain while the cluster serves',
  positionals: {
    slots: required('Slots from 0 to 16383: ranges and numbers with commas, such as 0-4095,9000'),
  },
  options: {
    to: required('The chain that is to have the slots, such as c3'),
    wait: flag('Wait until the chain has them'),
    ...ensembleOptions,
  },
  examples: {
    '$0 slots move 0-4095 --to c3': 'returns at once; the cluster does the rest',
    '$0 slots move 0-4095 --to c3 --wait': 'returns once c3 has them',
  },
  epilogue:
    'The order is a znode below /catenary/slots, and the manager carries it out, so this command may be interrupted. catenary slots cancel takes it back. Requests for the slots stand still for a moment at the end.',
  handler: async (args) => {
    const { to, wait } = args
    await withEnsemble({ ...args, endless: wait }, async (client) => {
      const slots = rangesIn(args.slots)
      const tree = await readClusterTree(client)
      const known = tree.chains.map(({ chain }) => chain)
      if (!known.includes(asChainId(to)))
        throw new Error(`there is no chain ${to}; known are ${known.join(', ')}`)
      if (!isWanted(tree.options, asChainId(to)))
        throw new Error(`${to} is being removed, and takes no slots`)
      await client.ensurePath(PATHS.slotOrders)
      await client.multi([slotOrderStep({ to: asChainId(to), slots })])
      if (!wait)
        return say(`slots ${rangesText(slots)} will move to ${to}; catenary slots list shows how far it is`)
      await waitFor(client, (now) => missing(now, to, slots), 'the cluster goes on with the move')
      say(`${to} has slots ${rangesText(slots)}`)
    })
  },
})

/**
 * Describes the slots that the chain still lacks, or returns null if it has them all.
 * @throws if the order was cancelled.
 */
function missing(tree: ClusterTree, to: string, slots: readonly SlotRange[]): string | null {
  const { chains, notes, slotOrders } = tree
  const own = chains.find(({ chain }) => chain === to)?.config?.slots ?? []
  const left = rangesWithout(slots, own)
  if (left.length === 0) return null
  if (!slotOrders.some((order) => order.to === to))
    throw new Error(`the order was cancelled: ${to} lacks slots ${rangesText(left)}`)
  const why = notes.filter(({ chain }) => chain === to).map(({ reason }) => `; ${reason}`)
  return `${to} lacks slots ${rangesText(left)}${why.join('')}`
}

/** @throws {UsageError} if the text is not a list of slots. */
function rangesIn(text: string): SlotRange[] {
  return text.split(',').map((part) => {
    const match = /^\s*(\d+)(?:-(\d+))?\s*$/.exec(part)
    const [first, last] = [Number(match?.[1]), Number(match?.[2] ?? match?.[1])]
    if (!match || first > last || last >= SLOT_COUNT)
      throw new UsageError(`"${part}" names no slots: use numbers and ranges from 0 to ${SLOT_COUNT - 1}`)
    return [first, last]
  })
}
