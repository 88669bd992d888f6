import { commonRanges, rangesText, type SlotRange, slotsIn, sumOver } from '../../../protocol/slots.ts'
import { noteLines } from '../../cluster/cluster-status.ts'
import { readClusterTree } from '../../cluster/cluster-tree.ts'
import { sizesOfChain } from '../../cluster/slot-usage.ts'
import { command } from '../../command.ts'
import { note, say, sayJson, table } from '../../output/print.ts'
import { ensembleOptions, withSession } from '../../target/connect-coordinators.ts'
import { jsonOption } from '../../target/connect-store.ts'
import { locate } from '../../target/locate.ts'
import { targetOf } from '../../target/target.ts'

export const listCommand = command({
  command: 'list',
  describe:
    'List the ranges of slots of every chain, with their keys and bytes, and moves that are under way',
  options: { ...jsonOption, ...ensembleOptions },
  examples: { '$0 slots list': 'before slots are moved' },
  epilogue: 'One member of each chain reads all of its data for this. It is asked at its http port.',
  handler: async (args) => {
    const target = await locate(targetOf(args))
    const tree = await withSession(target, {}, readClusterTree)
    const chains = []
    for (const { chain, config } of tree.chains) {
      const sizes = await sizesOfChain(target, tree, chain).catch(({ message }: Error) => note(message))
      const sizeOf = (slots: readonly SlotRange[]) => ({
        slots,
        keys: sizes ? sumOver(slots, sizes.keys) : null,
        bytes: sizes ? sumOver(slots, sizes.bytes) : null,
      })
      const { slots = [], moving = null } = config ?? {}
      chains.push({ chain, ...sizeOf(slots), ranges: slots.map((range) => sizeOf([range])), moving })
    }
    const targets = [...tree.slotOrders, ...chains.flatMap(({ moving }) => moving ?? [])].map(({ to }) => to)
    const notes = tree.notes.filter(({ chain }) => targets.includes(chain))
    if (args.json) return sayJson({ chains, orders: tree.slotOrders, notes })
    const rows = chains.flatMap((one) =>
      (one.ranges.length > 0 ? one.ranges : [one]).map(({ slots, keys, bytes }) => {
        const leaving = commonRanges(slots, one.moving?.slots ?? [])
        const way = leaving.length === 0 ? '' : `${rangesText(leaving)} go to ${one.moving?.to}`
        return [one.chain, rangesText(slots), slotsIn(slots), keys ?? '?', bytes ?? '?', way]
      }),
    )
    say(table(['chain', 'range', 'slots', 'keys', 'bytes', 'on the way'], rows))
    for (const { name, to, slots } of tree.slotOrders) say(`${name}: ${to} is to get ${rangesText(slots)}`)
    for (const line of noteLines(notes)) say(line)
  },
})
