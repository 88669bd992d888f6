import type { ChainConfig } from '../../protocol/chain-config.ts'
import { asMillis, type ServerId } from '../../protocol/ids.ts'
import {
  type ChainView,
  compareKeys,
  isDraining,
  isLive,
  type ManagerView,
  type PlannerState,
  validReport,
} from './view.ts'

/**
 * Updates the planner's timers (suspicions, backoffs) from what the znodes show. It does not use the
 * planner's own proposals, for two reasons. A proposal may fail to be written. And a newly elected manager
 * must also see the effects of the previous manager's decisions.
 */
export function observe(view: ManagerView, state: PlannerState): void {
  const live = new Set<string>()
  for (const chainView of view.chains.values()) {
    if (!chainView.config) continue
    observeMissing(view, state, chainView.config)
    observeFailures(view, state, chainView.config, chainView)
    observeYielding(view, state, chainView.config)
    if (chainView.config.joining) state.rejoins.delete(chainView.config.chain)
    for (const key of suspicionKeys(view, chainView.config, chainView)) live.add(key)
  }
  for (const key of live) if (!state.suspicions.has(key)) state.suspicions.set(key, view.nowMs)
  for (const key of state.suspicions.keys()) if (!live.has(key)) state.suspicions.delete(key)
  for (const [key, { untilMs }] of state.backoffs) if (untilMs <= view.nowMs) state.backoffs.delete(key)
  for (const [chain, untilMs] of state.rotationBackoffs)
    if (untilMs <= view.nowMs) state.rotationBackoffs.delete(chain)
}

function observeMissing(view: ManagerView, { missingSinceMs }: PlannerState, config: ChainConfig): void {
  if (config.members.every((member) => isLive(view, member))) missingSinceMs.delete(config.chain)
  else if (!missingSinceMs.has(config.chain)) missingSinceMs.set(config.chain, view.nowMs)
}

function observeYielding(view: ManagerView, { yieldingSinceMs }: PlannerState, config: ChainConfig): void {
  if (!config.yielding) yieldingSinceMs.delete(config.chain)
  else if (!yieldingSinceMs.has(config.chain)) yieldingSinceMs.set(config.chain, view.nowMs)
}

function observeFailures(
  view: ManagerView,
  state: PlannerState,
  config: ChainConfig,
  { reports }: ChainView,
): void {
  const { rejoinBackoffMs, demotedBackoffMs } = state.limits
  const rejoinMs = asMillis(view.nowMs + rejoinBackoffMs)
  const newcomers = [
    ...config.members.filter(({ serving }) => !serving),
    ...(config.joining ? [config.joining] : []),
  ]
  for (const who of newcomers) {
    if (validReport(reports, config, who)?.state !== 'failed') continue
    state.backoffs.set(`${config.chain}/${who.server}`, { untilMs: rejoinMs, whileAloneMs: rejoinMs })
  }
  const released = state.releases.get(config.chain)
  if (!config.members.some(({ server, leaving }) => leaving && server === released))
    state.releases.delete(config.chain)
  for (const member of config.members) {
    const { server, leaving } = member
    if (!leaving || server === released || isDraining(view, server)) continue
    // Choose how long the suspected member must wait before it rejoins. If it is still alive, it was slow,
    // and gets the long backoff. If its session has expired, it was dead, and gets the short one.
    const isSlow = isLive(view, member)
    state.backoffs.set(`${config.chain}/${server}`, {
      untilMs: isSlow ? asMillis(view.nowMs + demotedBackoffMs) : rejoinMs,
      whileAloneMs: rejoinMs,
    })
    state.demotions.set(config.chain, view.nowMs)
  }
}

function suspicionKeys(view: ManagerView, config: ChainConfig, { reports }: ChainView): string[] {
  const keys: string[] = []
  for (const member of config.members) {
    const suspect = isLive(view, member) ? validReport(reports, config, member)?.suspects : null
    const known =
      config.members.some(({ server }) => server === suspect) || config.joining?.server === suspect
    if (suspect && known && suspect !== member.server)
      keys.push(`${config.chain}/${member.server}/${suspect}`)
  }
  return keys
}

interface Suspicion {
  readonly by: ServerId
  readonly suspect: ServerId
}

/**
 * A member may report that it suspects another one of failure. Returns the suspicions that have lasted long
 * enough to remove the suspect, the oldest first. If two members suspect each other, the link between them
 * has failed, and one must leave. The successor is chosen, because removing a member nearer the tail costs
 * less.
 */
export function ripeSuspicions(view: ManagerView, state: PlannerState, config: ChainConfig): Suspicion[] {
  const order = [
    ...config.members.map(({ server }) => server),
    ...(config.joining ? [config.joining.server] : []),
  ]
  const sinceOf = (by: ServerId, suspect: ServerId) =>
    state.suspicions.get(`${config.chain}/${by}/${suspect}`)
  const ripe: (Suspicion & { readonly since: number })[] = []
  for (const by of order) {
    for (const suspect of order) {
      const since = sinceOf(by, suspect)
      if (since === undefined || view.nowMs - since < state.limits.suspicionMs) continue
      const mutual = sinceOf(suspect, by) !== undefined
      if (!mutual || order.indexOf(suspect) > order.indexOf(by)) ripe.push({ by, suspect, since })
    }
  }
  return ripe.sort((a, b) =>
    compareKeys([a.since, -order.indexOf(a.suspect)], [b.since, -order.indexOf(b.suspect)]),
  )
}
