/**
 * The steps that change the order of a chain's members (docs/internals/failover.md, "Rotating a chain").
 * There are two ways:
 * - In a *rotation*, the head first *yields*: it stops accepting writes. Then it becomes the tail.
 * - A member leaves, and joins again at the tail.
 */
import {
  type ChainConfig,
  findMember,
  rotateHeadToTail,
  toServerIds,
} from '../../../protocol/chain-config.ts'
import type { ChainId, ServerId } from '../../../protocol/ids.ts'
import { isOutvotedMember, mayBeHead, whyUnfitAsHead } from '../assess/conditions.ts'
import { type AssessedChain, isDelayInDoubt } from '../assess/grades.ts'
import { type ChainConfigChange, reportedReplicaState } from '../chain-context.ts'
import { chooseOrder } from '../choose/choose.ts'
import { countStrays, preferredHeadSite, siteOfServer } from '../choose/sites.ts'
import type { PlannerState } from '../planner-state.ts'
import { isChainSettled, isChainSteady, type ManagerClusterView } from '../view.ts'
import { askToLeave } from './leaving.ts'

/** Finishes a rotation, or begins one if the first member may not be the head. */
export function replaceHead(chain: AssessedChain): ChainConfigChange | 'wait' | null {
  const { config, view } = chain
  const [head] = config.members
  if (config.yielding) return finishRotation(chain)
  if (!head) return null
  // Writes wait for an outvoted head, so it does not wait for a join or a slot move. The joiner keeps what it
  // has copied, and joins again after the rotation. The move goes on with the next head, as after a failover.
  const { moving: _, ...withoutMove } = config
  const isUrgent = isOutvotedMember(view, head.server, config)
  if (!mustYield(chain, isUrgent ? { ...withoutMove, joining: null } : config)) return null
  const reason = `${whyUnfitAsHead(view, head.server, config)}: ${config.chain} rotates`
  return { step: 'yield', joining: null, reason }
}

/** Whether the first member may not be the head, another member may, and the chain can rotate now. */
export function mustYield(
  { view, state }: Pick<AssessedChain, 'view' | 'state'>,
  config: ChainConfig,
): boolean {
  const [mayFirstBeHead, ...mayOthersBeHead] = config.members.map(({ server }) =>
    mayBeHead(view, server, config),
  )
  return (
    !mayFirstBeHead &&
    mayOthersBeHead.includes(true) &&
    isChainSettled(view, config) &&
    !state.rotationBackoffs.has(config.chain)
  )
}

/**
 * Makes the head the tail, once it reports that it has stopped accepting writes (`yielded`). Every member
 * must first have seen the configuration that asked the head to stop. Otherwise a member could miss one
 * rotation, and then see two at once. Any other change of the configuration cancels the rotation.
 */
function finishRotation(chain: AssessedChain): ChainConfigChange | 'wait' {
  const { config, state, view } = chain
  const [head, next] = config.members
  const haveAllReported = config.members.every((member) => reportedReplicaState(chain, member) !== undefined)
  if (haveAllReported && head && reportedReplicaState(chain, head) === 'yielded') {
    const reason = `${head.server} has stopped accepting writes: it is the tail of ${config.chain}, and ${next?.server} the head`
    return { step: 'rotate', members: rotateHeadToTail(config.members), reason }
  }
  if (view.nowMs - (state.yields.get(config.chain)?.sinceMs ?? view.nowMs) >= state.limits.yieldMs) {
    const why = haveAllReported ? 'it did not stop in time' : 'not all members have reported in time'
    return {
      step: 'stay',
      abortsRotation: true,
      reason: `${head?.server} stays the head of ${config.chain}: ${why}`,
    }
  }
  chain.waiting.push(
    `${config.chain} rotates when ${head?.server} has stopped accepting writes, and all members have reported`,
  )
  return 'wait'
}

/** Takes the first step towards a better order of the members. */
// Mutant: rotation-without-yielding
export function reorder(chain: AssessedChain): ChainConfigChange | null {
  const { config, state, view } = chain
  if (!isChainSettled(view, config) || whyHeadRequestEnds(chain) !== null) return null
  const best = chooseOrder(chain, mayMemberRejoin(chain))
  if (best === undefined || isDelayInDoubt(chain, best.members)) return null
  const { rotations, rejoins: rejoiner } = best
  if (rotations === 0) {
    if (rejoiner === undefined) return null
    const why = `is to join again next to the others of site ${siteOfServer(view, rejoiner.server)}`
    return { ...askToLeave(chain, [{ ...rejoiner, condition: null }], why), rejoins: rejoiner.server }
  }
  const requestedHead = view.orders.heads.get(config.chain)
  const reason = requestedHead
    ? `${requestedHead} will become the head of ${config.chain}`
    : `${config.chain} rotates to put its members in order`
  if (!state.rotationBackoffs.has(config.chain)) return { step: 'yield', reason }
  chain.waiting.push(describeRotationBackoff(config.chain, state))
  return null
}

/**
 * Whether a member may leave the chain to join it again. Every member must be allowed to be the head.
 * Otherwise the chain could rotate meanwhile, and the member would return to the wrong position.
 */
const mayMemberRejoin = ({ view, config, members, wanted }: AssessedChain): boolean =>
  isChainSteady(view, config) && members.length === wanted && members.every((one) => one.mayBeHead)

export const describeRotationBackoff = (chain: ChainId, { limits }: PlannerState): string =>
  `${chain} did not rotate in time; each try stops its writes, so the manager waits ${limits.rotationBackoffMs / 1000} s between tries`

/** Returns why an operator's head request for the chain is done or impossible, or null if it is neither. */
export function whyHeadRequestEnds(chain: AssessedChain): string | null {
  const { config, view } = chain
  const requestedHead = view.orders.heads.get(config.chain)
  if (requestedHead === undefined || !isChainSettled(view, config) || config.yielding) return null
  const refusal = whyCannotBeHead(view, config, requestedHead)
  if (refusal !== null) return refusal
  // Rotations are enough, unless there is a *stray*: a member that stands apart from the others of its site.
  if (countStrays(view, toServerIds(config.members), requestedHead) === 0)
    return config.members[0]?.server === requestedHead
      ? `${requestedHead} is the head of ${config.chain}`
      : null
  return mayMemberRejoin(chain)
    ? null
    : `${requestedHead} cannot become the head of ${config.chain}: a member of its site would have to join again for that, and the chain cannot spare one now`
}

/** Returns the reason why a server cannot become the head of a chain, or null if it can. */
export function whyCannotBeHead(
  view: ManagerClusterView,
  config: ChainConfig,
  server: ServerId,
): string | null {
  const member = findMember(config, server)
  if (member === null || !member.serving || member.leaving)
    return `${server} does not serve ${config.chain}, so it cannot be its head`
  const unfit = whyUnfitAsHead(view, server, config)
  if (unfit !== null) return `${unfit}, so it cannot be the head of ${config.chain}`
  const site = preferredHeadSite(view, toServerIds(config.members))
  if (site !== undefined && site !== siteOfServer(view, server))
    return `${server} is not in site ${site}, where the head of ${config.chain} belongs: \`catenary settings --placement\` can put another site first`
  return null
}
