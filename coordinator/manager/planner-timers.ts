import type { ChainConfig } from '../../protocol/chain-config.ts'
import { hasFixedMembers } from '../../protocol/replication.ts'
import { trackSlowMembers } from './assess/delays.ts'
import { updateRejoinProbations } from './assess/probation.ts'
import { type ChainView, currentReplicaReport, type ManagerClusterView, type PlannerState } from './view.ts'

/**
 * Updates the planner's timers from what the znodes show. It does not use the planner's own proposals, for
 * two reasons. A proposal may fail to be written. And a newly elected manager must also see the effects of
 * the previous manager's decisions.
 */
export function updatePlannerTimers(view: ManagerClusterView, state: PlannerState): void {
  for (const chainView of view.chains.values()) {
    if (!chainView.config) continue
    observeLeaving(view, state, chainView.config)
    observeFailures(view, state, chainView.config, chainView)
    observeYielding(view, state, chainView.config)
    if (chainView.config.joining) state.rejoins.delete(chainView.config.chain)
    if (!hasFixedMembers(view.options.replication)) trackSlowMembers(view, state, chainView.config)
  }
  updateRejoinProbations(view, state)
  for (const [key, hearing] of state.hearings) {
    if (!hearing.isOpen) state.hearings.delete(key)
    hearing.isOpen = false
  }
  for (const [key, untilMs] of state.backoffs) if (untilMs <= view.nowMs) state.backoffs.delete(key)
  for (const [chain, untilMs] of state.rotationBackoffs)
    if (untilMs <= view.nowMs) state.rotationBackoffs.delete(chain)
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

function observeFailures(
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
    state.backoffs.set(`${config.chain}/${who.server}`, view.nowMs + state.limits.rejoinBackoffMs)
  }
  const released = state.releases.get(config.chain)
  if (!config.members.some(({ server, leaving }) => leaving && server === released))
    state.releases.delete(config.chain)
}
