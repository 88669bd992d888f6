/** Rules for a healthy chain that has too many members, or the wrong head. */

import {
  type ChainConfig,
  findMember,
  headOf,
  type Member,
  rotateHeadToTail,
  type ServerIncarnation,
  toServerIds,
} from '../../../protocol/chain-config.ts'
import type { ServerId } from '../../../protocol/ids.ts'
import {
  type ChainConfigChange,
  type ChainPlanningContext,
  hasLeavingMember,
  proposeGracefulLeave,
  reportedReplicaState,
  stayingMembers,
  targetMemberCount,
} from '../chain-context.ts'
import { isLoadBalancingEnabled } from '../choose/balance.ts'
import { leastNeededMember } from '../choose/placement.ts'
import { countMembersOutOfSiteOrder, preferredHeadSite, siteOfServer } from '../choose/sites.ts'
import { hasMemberWithWrongClock, hasWrongClock } from '../clock-rules.ts'
import {
  beginHeadToTailRotation,
  isChainSteadyAndFull,
  joinImprovesSitePlacement,
  rejoinMemberOutOfSiteOrder,
} from '../site-rules.ts'
import type { ManagerClusterView } from '../view.ts'

/** Whether all members are serving, and no server is joining or leaving. */
const isCalm = (chain: ChainPlanningContext): boolean =>
  chain.config.joining === null &&
  !hasLeavingMember(chain) &&
  chain.config.members.every(({ serving }) => serving)

/**
 * Asks a member to leave if the chain has more members than it should. Members leave one at a time, and only
 * while all are serving, so that enough of them keep serving.
 */
export function removeSurplusMember(chain: ChainPlanningContext): ChainConfigChange | null {
  // If a member drags, it may be the one that has to go, and not the spare that has just come to replace it.
  if (!isCalm(chain) || chain.state.drags.has(chain.config.chain)) return null
  const staying = stayingMembers(chain)
  const wanted = targetMemberCount(chain)
  if (staying.length <= wanted) return null
  return proposeGracefulLeave(
    chain,
    leastNeededMember(chain, staying),
    `is not needed, because ${wanted} members are wanted`,
  )
}

/** Whether a server is joining a full chain in order to replace a member, for placement or load balancing. */
export function isReplacementJoin(chain: ChainPlanningContext, joiner: ServerIncarnation): boolean {
  if (joinImprovesSitePlacement(chain, joiner.server)) return true
  const newcomer: Member = { ...joiner, serving: true, leaving: false }
  return (
    isLoadBalancingEnabled(chain.view) &&
    leastNeededMember(chain, [...stayingMembers(chain), newcomer]) !== newcomer
  )
}

/**
 * Makes another member the head, by order of an operator. The chain rotates (the head becomes the tail) until
 * that member is first. No rotation starts while hash slots are moving between this chain and another,
 * because the head then appends entries for that other chain.
 *
 * Members of the new head's site that are before it must get behind it, or the site would end up in two
 * pieces. They leave and join again, one at a time.
 */
// Mutant: rotation-without-yielding
export function planRequestedHeadChange(chain: ChainPlanningContext): ChainConfigChange | null {
  const { config, view } = chain
  const next = view.orders.heads.get(config.chain)
  if (next === undefined || !isCalm(chain) || config.yielding || config.moving) return null
  const refusal = whyCannotBeHead(view, config, next)
  const reason = `${next} will become the head of ${config.chain}`
  if (refusal !== null) chain.endMove(refusal)
  else if (countMembersOutOfSiteOrder(view, toServerIds(config.members), next) > 0) {
    if (hasMemberWithWrongClock(view, config))
      chain.endMove(`${reason}, but its sites cannot be put in order while the clock of a member is wrong`)
    else if (isChainSteadyAndFull(chain))
      return rejoinMemberOutOfSiteOrder(chain, next) ?? beginHeadToTailRotation(chain, reason)
    else
      chain.endMove(
        `${reason}, but a member would have to join again for that, and the chain cannot spare one`,
      )
  } else if (headOf(config)?.server === next) chain.endMove(`${next} is the head of ${config.chain}`)
  else return beginHeadToTailRotation(chain, reason)
  return null
}

/**
 * Makes the head the tail, once it reports that it has stopped accepting writes (`yielded`). Every member
 * must first have seen the configuration that asked the head to stop. Otherwise a member could miss one
 * rotation, and then see two at once. Any other change of the configuration cancels the rotation.
 */
export function finishHeadToTailRotation(chain: ChainPlanningContext): ChainConfigChange | null {
  const { config, state, view } = chain
  const [head, next] = config.members
  if (!config.yielding || head === undefined) return null
  const haveHeard = config.members.every((member) => reportedReplicaState(chain, member) !== undefined)
  if (haveHeard && reportedReplicaState(chain, head) === 'yielded') {
    const reason = `${head.server} has ended its writes: it is the tail of ${config.chain}, and ${next?.server} the head`
    return { step: 'rotate', members: rotateHeadToTail(config.members), reason }
  }
  if (view.nowMs - (state.yields.get(config.chain)?.sinceMs ?? view.nowMs) >= state.limits.yieldMs) {
    state.rotationBackoffs.set(config.chain, view.nowMs + state.limits.rotationBackoffMs)
    const why = haveHeard ? 'it did not stop in time' : 'not all members have reported in time'
    return { step: 'stay', reason: `${head.server} stays the head of ${config.chain}: ${why}` }
  }
  chain.wait(
    `${config.chain} rotates when ${head.server} has ended its writes, and all members have reported`,
  )
  return null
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
  if (hasWrongClock(view, member))
    return `the clock of ${server} is wrong, so it cannot be the head of ${config.chain}`
  const site = preferredHeadSite(view, toServerIds(config.members))
  if (site !== undefined && site !== siteOfServer(view, server))
    return `${server} is not in site ${site}, where the head of ${config.chain} belongs: \`catenary settings --placement\` can put another site first`
  return null
}
