/**
 * Keeps a member with a wrong wall clock from being the head (docs/architecture/health.md). Such a head is
 * asked to yield, and the chain rotates on. Nothing moves a head back because a clock was set.
 */
import type { ChainConfig, ServerIncarnation } from '../../protocol/chain-config.ts'
import { reportedHealth } from './assess/reports.ts'
import { isMemberAlive, type ManagerClusterView, type PlannerState } from './view.ts'

export const hasWrongClock = (
  view: ManagerClusterView,
  { server }: Pick<ServerIncarnation, 'server'>,
): boolean => reportedHealth(view, server)?.isClockWrong === true

export const hasMemberWithWrongClock = (view: ManagerClusterView, { members }: ChainConfig): boolean =>
  members.some((member) => hasWrongClock(view, member))

/**
 * Whether the head of this configuration must yield: its clock is wrong, that of another member is not, and
 * the chain can rotate now.
 */
// Mutant: wrong-clock-stays-head
export function mustYieldForClock(
  view: ManagerClusterView,
  state: PlannerState,
  config: ChainConfig,
): boolean {
  const { chain, members, joining, moving } = config
  const [head] = members
  if (head === undefined || !hasWrongClock(view, head)) return false
  if (joining !== null || moving !== undefined || state.rotationBackoffs.has(chain)) return false
  return (
    members.every((member) => member.serving && !member.leaving && isMemberAlive(view, member)) &&
    members.some((member) => !hasWrongClock(view, member))
  )
}
