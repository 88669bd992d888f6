import { planClusterChanges } from '../../../coordinator/manager/planner.ts'
import type { PlannerState } from '../../../coordinator/manager/planner-state.ts'
import {
  type ClusterChangePlan,
  isMemberAlive,
  type ManagerClusterView,
} from '../../../coordinator/manager/view.ts'
import { desiredChainLength } from '../../../protocol/cluster.ts'
import { describeChainConfig } from './configurations.ts'
import { assertInvariant } from './violation.ts'

/**
 * Checks the invariant RedundancyFirst: a probation must not keep a chain at a single copy. If the plan
 * proposes nothing for such a chain, the planner is run again without the chain's probations. No server may
 * join in that second plan.
 */
export function checkRedundancyFirst(
  view: ManagerClusterView,
  state: PlannerState,
  { proposals, demoted }: ClusterChangePlan,
): void {
  for (const chain of new Set(demoted.map((one) => one.chain))) {
    const config = view.chains.get(chain)?.config
    if (!config || proposals.some((one) => one.chain === chain)) continue
    const copies = config.members.filter((member) => member.serving && isMemberAlive(view, member))
    if (copies.length !== 1 || desiredChainLength(view.options, chain) < 2) continue
    const withoutProbations = structuredClone(state)
    for (const [key, { record }] of withoutProbations.probations)
      if (record.chain === chain) withoutProbations.probations.delete(key)
    const join = planClusterChanges(view, withoutProbations).proposals.find(
      (one) => one.chain === chain && one.step === 'join',
    )
    assertInvariant(
      'RedundancyFirst',
      join === undefined,
      chain,
      () => `${join?.config.joining?.server} could join ${describeChainConfig(config)}`,
    )
  }
}
