import {
  type ClusterChangePlan,
  isInManagerElectionGracePeriod,
  type ManagerClusterView,
  mayZnodesBeStale,
  type PlannerState,
} from './view.ts'

/**
 * Whether the manager can sleep until a znode changes: the plan has no work, and no timer is running. Call it
 * after `plan`, with the arguments and the result of that call.
 */
export function canManagerSleep(
  view: ManagerClusterView,
  { hearings, drags, backoffs, rotationBackoffs, limits }: PlannerState,
  {
    proposals,
    fences,
    waiting,
    demoted,
    refusedResets,
    doneOrders,
    endedMoves,
    isBalanced,
    move,
  }: ClusterChangePlan,
): boolean {
  const isBusy = [proposals, waiting, demoted, refusedResets, doneOrders, endedMoves].some(
    ({ length }) => length > 0,
  )
  if (isBusy || isBalanced || move !== null) return false
  if (fences.length > 0 || [...view.fences.values()].some(({ isRaised }) => isRaised)) return false
  if (isInManagerElectionGracePeriod(view, { limits }) || mayZnodesBeStale(view, { limits })) return false
  return hearings.size + drags.size + backoffs.size + rotationBackoffs.size === 0
}
