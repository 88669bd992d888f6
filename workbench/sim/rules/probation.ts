import { planClusterChanges } from '../../../coordinator/manager/planner.ts'
import {
  type ClusterChangePlan,
  isMemberAlive,
  type ManagerClusterView,
  type PlannerState,
} from '../../../coordinator/manager/view.ts'
import { desiredChainLength } from '../../../protocol/cluster.ts'
import { describeChainConfig } from './configurations.ts'
import { assertInvariant } from './violation.ts'

/**
 * Checks a plan that leaves a chain with one copy as it is. The planner is asked again without that chain's
 * probations. If a server would then join, its probes are good, and only its probation has kept it out.
 */
export function checkRedundancyFirst(
  view: ManagerClusterView,
  state: PlannerState,
  { proposals, demoted }: ClusterChangePlan,
): void {
  for (const chain of new Set(demoted.map((note) => note.chain))) {
    const config = view.chains.get(chain)?.config
    if (!config || proposals.some((one) => one.chain === chain)) continue
    const copies = config.members.filter((member) => member.serving && isMemberAlive(view, member))
    if (copies.length !== 1 || desiredChainLength(view.options, chain) < 2) continue
    const pardoned = structuredClone(state)
    for (const [key, { record }] of pardoned.probations)
      if (record.chain === chain) pardoned.probations.delete(key)
    const join = planClusterChanges(view, pardoned).proposals.find(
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
