import type { ChainConfig } from '../../protocol/chain-config.ts'
import { updateProbations } from './assess/probation.ts'
import type { PlannerState } from './planner-state.ts'
import {
  type ChainView,
  type ClusterChangePlan,
  currentReplicaReport,
  isInManagerElectionGracePeriod,
  type ManagerClusterView,
  mayZnodesBeStale,
} from './view.ts'

/**
 * Updates the planner's timers from what the znodes show. It does not use the planner's own proposals, for
 * two reasons. A proposal may fail to be written. And a newly elected manager must also see the effects of
 * the previous manager's decisions.
 */
export function updatePlannerTimers(view: ManagerClusterView, state: PlannerState): void {
  for (const chainView of view.chains.values()) {
    if (!chainView.config) continue
    observeLeaving(view, state, chainView.config)
    observeFailedJoins(view, state, chainView.config, chainView)
    observeYielding(view, state, chainView.config)
    // `rejoins` only chooses the next joiner, so it is no longer needed once a join has begun.
    if (chainView.config.joining) state.rejoins.delete(chainView.config.chain)
  }
  updateProbations(view, state)
  // Each plan renews the findings that still hold (`hasLasted`). The others are forgotten here.
  for (const [key, finding] of state.findings) {
    if (!finding.isRenewed) state.findings.delete(key)
    finding.isRenewed = false
  }
  for (const [key, { atMs }] of state.displacers)
    if (view.nowMs - atMs >= state.limits.holdBackForgottenMs) state.displacers.delete(key)
  deleteExpired(state.joinBackoffs, view.nowMs)
  deleteExpired(state.outrunUntilMs, view.nowMs)
  deleteExpired(state.rotationBackoffs, view.nowMs)
}

function deleteExpired<Key>(deadlinesMs: Map<Key, number>, nowMs: number): void {
  for (const [key, untilMs] of deadlinesMs) if (untilMs <= nowMs) deadlinesMs.delete(key)
}

function observeLeaving(
  view: ManagerClusterView,
  { leavingSinceMs }: PlannerState,
  config: ChainConfig,
): void {
  const keys = config.members
    .filter(({ leaving }) => leaving)
    .map(({ server }) => `${config.chain}/${server}`)
  for (const key of leavingSinceMs.keys())
    if (key.startsWith(`${config.chain}/`) && !keys.includes(key)) leavingSinceMs.delete(key)
  for (const key of keys) if (!leavingSinceMs.has(key)) leavingSinceMs.set(key, view.nowMs)
}

function observeYielding(view: ManagerClusterView, { yields }: PlannerState, config: ChainConfig): void {
  if (!config.yielding) yields.delete(config.chain)
  else if (yields.get(config.chain)?.epoch !== config.epoch)
    yields.set(config.chain, { epoch: config.epoch, sinceMs: view.nowMs })
}

function observeFailedJoins(
  view: ManagerClusterView,
  state: PlannerState,
  config: ChainConfig,
  { reports }: ChainView,
): void {
  const newcomers = [
    ...config.members.filter(({ serving }) => !serving),
    ...(config.joining ? [config.joining] : []),
  ]
  for (const who of newcomers) {
    if (currentReplicaReport(reports, config, who)?.state !== 'failed') continue
    state.joinBackoffs.set(`${config.chain}/${who.server}`, view.nowMs + state.limits.rejoinBackoffMs)
  }
}

/**
 * Whether the manager can sleep until a znode changes: the plan has no work, and no fence, grace period,
 * finding, slowness or backoff is being timed. Call it with the arguments and the result of
 * `planClusterChanges`.
 */
export function canManagerSleep(
  view: ManagerClusterView,
  state: PlannerState,
  plan: ClusterChangePlan,
): boolean {
  const { proposals, fences, waiting, demoted, refusedResets, doneSlotOrders, endedHeadOrders } = plan
  const work = [proposals, fences, waiting, demoted, refusedResets, doneSlotOrders, endedHeadOrders]
  if (work.some(({ length }) => length > 0) || plan.isBalanced || plan.move !== null) return false
  if ([...view.fences.values()].some(({ isRaised }) => isRaised)) return false
  if (isInManagerElectionGracePeriod(view, state) || mayZnodesBeStale(view, state)) return false
  return [state.findings, state.slowness, state.joinBackoffs, state.rotationBackoffs].every(
    ({ size }) => size === 0,
  )
}
