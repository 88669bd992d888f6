/** `catenary rebalance --by`: moves slots until the chains have about equally many bytes, or requests. */

import type { CoordinatorClient } from '../../client/coordinator/client.ts'
import { evenWeights } from '../../coordinator/manager/weigh-slots.ts'
import { slotOrderStep } from '../../coordinator/manager-process/chain-orders.ts'
import { isWanted } from '../../protocol/cluster.ts'
import { rangesText, rangesWithout, type SlotRange, sumOver } from '../../protocol/slots.ts'
import { bytesText } from '../../runtime/number-text.ts'
import { say, table } from '../output/print.ts'
import type { Located } from '../target/locate.ts'
import { readClusterTree } from './cluster-tree.ts'
import { checkSlotsMayMove, ordersUnderWay } from './scale-chains.ts'
import { bytesOfSlots, loadOfSlots } from './slot-usage.ts'
import { waitFor } from './wait-for.ts'

const MEASURES = {
  bytes: { weigh: bytesOfSlots, text: bytesText },
  load: { weigh: loadOfSlots, text: (rate: number) => `${Math.round(rate)} requests/s` },
} as const

export async function rebalanceSlots(
  client: CoordinatorClient,
  target: Located,
  by: keyof typeof MEASURES,
  args: { readonly plan: boolean; readonly wait: boolean },
): Promise<void> {
  const tree = await readClusterTree(client)
  checkSlotsMayMove(tree)
  const weights = await MEASURES[by].weigh(target, tree)
  const text = (slots: readonly SlotRange[]) => MEASURES[by].text(sumOver(slots, weights))
  const configs = tree.chains
    .flatMap(({ config }) => config ?? [])
    .filter(({ chain }) => isWanted(tree.options, chain))
  const moves = evenWeights(new Map(configs.map(({ chain, slots }) => [chain, slots])), weights)
  const moved = moves.flatMap(({ slots }) => slots)
  const rows = configs.map(({ chain, slots }) => {
    const gained = moves.flatMap((move) => (move.to === chain ? move.slots : []))
    return [chain, text(slots), text([...rangesWithout(slots, moved), ...gained])]
  })
  say(table(['chain', 'now', 'afterwards'], rows))
  if (moves.length === 0) return say('nothing to move: no move of slots would make the chains much more even')
  for (const [i, { from, to, slots }] of moves.entries())
    say(`${i + 1}. slots ${rangesText(slots)} go from ${from} to ${to}, with ${text(slots)}`)
  if (args.plan) return
  await client.multi(moves.map(slotOrderStep))
  if (!args.wait) return say('the manager does it; `catenary slots list` shows how far it is')
  await waitFor(client, ordersUnderWay(), 'The manager goes on by itself')
  say('the slots have moved')
}
