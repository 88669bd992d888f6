/** Removes chains that an operator no longer wants, once they have no slots (docs/internals/shards.md). */
import { isChainMeantToExist } from '../../../protocol/cluster.ts'
import { asEpoch, type ChainId } from '../../../protocol/ids.ts'
import type { PlannerState } from '../planner-state.ts'
import {
  type ChainConfigProposal,
  type ChainView,
  currentReplicaReport,
  type ManagerClusterView,
} from '../view.ts'

type RemovalStep =
  | { readonly type: 'propose'; readonly proposal: ChainConfigProposal }
  | { readonly type: 'wait'; readonly reason: string }

/**
 * Returns the next step in the removal of a chain, or null if the chain is not to be removed, or still has or
 * moves slots. It also records in `emptySinceMs` since when the chain has been without slots.
 */
export function planChainRemoval(
  view: ManagerClusterView,
  { emptySinceMs, limits }: PlannerState,
  { config, dataVersion }: ChainView,
): RemovalStep | null {
  if (config === null) return null
  const { chain, epoch, slots, moved } = config
  if (
    config.removed ||
    isChainMeantToExist(view.options, chain) ||
    slots.length > 0 ||
    isInSlotMove(view, chain)
  ) {
    emptySinceMs.delete(chain)
    return null
  }
  const sinceMs = emptySinceMs.get(chain) ?? view.nowMs
  emptySinceMs.set(chain, sinceMs)
  if (view.nowMs - sinceMs < limits.lingerMs)
    return {
      type: 'wait',
      reason: `${chain} has no slots, and will be removed when clients have had ${limits.lingerMs / 1000} s for their last requests`,
    }
  // Wait until all members of the chain that received the slots know that the move has ended. Otherwise
  // a recovery from the servers' configurations could give the slots back to the removed chain.
  const { config: target = null, reports = [] } = (moved && view.chains.get(moved.with)) ?? {}
  const lagging = target?.members.find((member) => currentReplicaReport(reports, target, member) === null)
  if (lagging !== undefined)
    return {
      type: 'wait',
      reason: `${chain} will be removed when ${lagging.server} has heard where its slots are`,
    }
  const proposal: ChainConfigProposal = {
    chain,
    config: { ...config, epoch: asEpoch(epoch + 1), members: [], joining: null, removed: true },
    expectedVersion: dataVersion,
    step: 'remove',
    reason: `${chain} is removed: it has no slots, and its servers delete what is left of it`,
  }
  return { type: 'propose', proposal }
}

const isInSlotMove = ({ chains }: ManagerClusterView, chain: ChainId): boolean =>
  [...chains.values()].some(({ config }) => config?.moving?.from === chain || config?.moving?.to === chain)
