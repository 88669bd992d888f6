/** `catenary rebalance --by`: moves slots until all chains have about the same size, or the same load. */

import type { CoordinatorClient } from '../../client/coordinator/client.ts'
import { planWeighedSlotMoves } from '../../coordinator/manager/slots/weigh-slots.ts'
import { stepToCreateSlotMoveOrder } from '../../coordinator/manager-process/chain-orders.ts'
import { isChainMeantToExist } from '../../protocol/cluster.ts'
import { formatSlotRanges, type SlotRange, subtractRanges, sumOverSlots } from '../../protocol/slots.ts'
import { formatDecimalBytes } from '../../runtime/number-text.ts'
import { readClusterMetadata } from '../../server/node/cluster/cluster-metadata.ts'
import type { DiscoveredClusterTarget } from '../connection/discover-cluster.ts'
import { formatTable, printToStdout } from '../output/print.ts'
import { checkSlotsMayMove, createPendingSlotMovesDescriber } from './scale-chains.ts'
import { fetchBytesPerSlot, fetchRequestRatePerSlot } from './slot-usage.ts'
import { waitForClusterState } from './wait-for.ts'

/** How each value of `--by` measures the *weight* of a slot, and how that weight is printed. */
const MEASURES = {
  bytes: { fetchWeights: fetchBytesPerSlot, format: formatDecimalBytes },
  load: { fetchWeights: fetchRequestRatePerSlot, format: (rate: number) => `${Math.round(rate)} requests/s` },
} as const

/**
 * Prints the slot moves that would make the chains' weights more even, and orders the manager to make them.
 *
 * @param args.plan - only print the moves.
 * @param args.wait - return only when the slots have moved.
 */
export async function rebalanceSlots(
  client: CoordinatorClient,
  target: DiscoveredClusterTarget,
  by: keyof typeof MEASURES,
  args: { readonly plan: boolean; readonly wait: boolean },
): Promise<void> {
  const metadata = await readClusterMetadata(client)
  checkSlotsMayMove(metadata)
  const measure = MEASURES[by]
  const weights = await measure.fetchWeights(target, metadata)
  const formatWeight = (slots: readonly SlotRange[]) => measure.format(sumOverSlots(slots, weights))
  const configs = metadata.chains
    .flatMap(({ config }) => config ?? [])
    .filter(({ chain }) => isChainMeantToExist(metadata.options, chain))
  const moves = planWeighedSlotMoves(new Map(configs.map(({ chain, slots }) => [chain, slots])), weights)

  const movedSlots = moves.flatMap(({ slots }) => slots)
  const rows = configs.map(({ chain, slots }) => {
    const kept = subtractRanges(slots, movedSlots)
    const gained = moves.flatMap((move) => (move.to === chain ? move.slots : []))
    return [chain, formatWeight(slots), formatWeight([...kept, ...gained])]
  })
  printToStdout(formatTable(['chain', 'now', 'afterwards'], rows))
  if (moves.length === 0)
    return printToStdout('nothing to move: no move of slots would make the chains much more even')
  for (const [i, { from, to, slots }] of moves.entries())
    printToStdout(
      `${i + 1}. slots ${formatSlotRanges(slots)} go from ${from} to ${to}, with ${formatWeight(slots)}`,
    )
  if (args.plan) return

  await client.multi(moves.map(stepToCreateSlotMoveOrder))
  if (!args.wait)
    return printToStdout('the manager continues in the background; `catenary slots list` shows the progress')
  await waitForClusterState(
    client,
    createPendingSlotMovesDescriber(),
    'The manager continues in the background',
  )
  printToStdout('the slots have moved')
}
