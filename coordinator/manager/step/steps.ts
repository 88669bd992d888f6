import { headOf, type Member } from '../../../protocol/chain-config.ts'
import {
  type ChainConfigChange,
  type ChainPlanningContext,
  hasLeavingMember,
  isDamaged,
  otherServingMembers,
  proposeGracefulLeave,
  proposeMemberLeave,
  proposeServerJoin,
  reportedReplicaState,
  stayingMembers,
  targetMemberCount,
  toSpareServerCriteria,
  withMemberChanged,
} from '../chain-context.ts'
import { chooseSpareServer, whyNoSpareServer } from '../choose/placement.ts'
import { mustYieldForClock } from '../clock-rules.ts'
import { evictDamagedMember } from '../damage-rules.ts'
import {
  cancelFaultyJoin,
  cancelLeaveOfLastHealthyMember,
  evictMemberBlockingCommits,
  evictMemberLowOnSpace,
  evictSlowMember,
  replaceHungMembers,
} from '../health-rules.ts'
import { proposeProtocolVersionUpgrade } from '../protocol-version.ts'
import { goOnAloneIfDue, isChainDown, restoreDeadChain } from '../restore/last-member.ts'
import { joinFromUnderfilledSite, regroupMembersBySite } from '../site-rules.ts'
import { isMemberAlive, isServerDraining } from '../view.ts'
import {
  cancelLeavesIfAllMembersLeave,
  dropLeavingMembers,
  evictFailedNewMember,
  markDeadMembersAsLeaving,
} from './leaving.ts'
import {
  finishHeadToTailRotation,
  isReplacementJoin,
  planRequestedHeadChange,
  removeSurplusMember,
} from './reordering.ts'

type Rule = (chain: ChainPlanningContext) => ChainConfigChange | null

/**
 * The rules that decide a chain's next configuration. The first rule that returns a change wins. First come
 * rules that record what has already happened, such as a member's death. Then come rules that continue a
 * change in progress, and last those that start a new change.
 */
const RULES: readonly Rule[] = [
  markServing,
  goOnAloneIfDue,
  cancelLeavesIfAllMembersLeave,
  markDeadMembersAsLeaving,
  evictFailedNewMember,
  evictDamagedMember,
  cancelLeaveOfLastHealthyMember,
  replaceHungMembers,
  dropLeavingMembers,
  evictMemberBlockingCommits,
  cancelFaultyJoin,
  tendJoiner,
  demoteFailed,
  evictSlowMember,
  evictMemberLowOnSpace,
  replaceHeadWithWrongClock,
  addJoiner,
  drainMember,
  finishHeadToTailRotation,
  removeSurplusMember,
  planRequestedHeadChange,
  joinFromUnderfilledSite,
  regroupMembersBySite,
  proposeProtocolVersionUpgrade,
]

/** Returns the next change for one chain, or null if there is nothing to do now. */
export function nextChainConfigChange(chain: ChainPlanningContext): ChainConfigChange | null {
  // Mutant: last-one-dropped
  if (isChainDown(chain)) return markServing(chain) ?? restoreDeadChain(chain)
  for (const rule of RULES) {
    const change = rule(chain)
    if (change) return change
  }
  return null
}

/**
 * Marks a new member as serving, once it reports that its predecessor has handed off to it. The report must
 * be for the current epoch, because a handoff in an older epoch does not count (invariant
 * HandoffBeforeServing).
 */
function markServing(chain: ChainPlanningContext): ChainConfigChange | null {
  const { config, view } = chain
  const ready = config.members.find(
    (member) =>
      !member.serving &&
      !member.leaving &&
      isMemberAlive(view, member) &&
      !isDamaged(chain, member) &&
      reportedReplicaState(chain, member) === 'serving',
  )
  if (!ready) return null
  return {
    step: 'serve',
    members: withMemberChanged(config, ready, { serving: true }),
    reason: `${ready.server} got the handoff and now serves ${config.chain}`,
  }
}

function tendJoiner(chain: ChainPlanningContext): ChainConfigChange | null {
  const { config, view } = chain
  const { joining } = config
  if (!joining) return null
  const cancel = (why: string): ChainConfigChange => ({
    step: 'cancel-join',
    joining: null,
    reason: `${joining.server} ${why}: it no longer joins ${config.chain}`,
  })
  if (!isMemberAlive(view, joining)) return cancel('is gone')
  const said = reportedReplicaState(chain, joining)
  if (said === 'failed') return cancel('failed to catch up')
  if (isServerDraining(view, joining.server)) return cancel('is being drained')
  if (stayingMembers(chain).length >= targetMemberCount(chain) && !isReplacementJoin(chain, joining))
    return cancel('is no longer needed')
  if (said !== 'synced') return null
  // Mutant: joiner-serves-at-once
  const appended = { ...joining, serving: false, leaving: false }
  return {
    step: 'append',
    members: [...config.members, appended],
    joining: null,
    reason: `${joining.server} has caught up: appended to ${config.chain}, to serve after the handoff`,
  }
}

/**
 * Asks a member to leave if it reports its own failure, unless it is the last serving member. It may rejoin
 * at once, because it may be healthy. For example, a former head reports `failed` if it was moved to the tail
 * while it still had uncommitted entries.
 */
function demoteFailed(chain: ChainPlanningContext): ChainConfigChange | null {
  const failed = chain.liveServing.find(
    (member) => !member.leaving && reportedReplicaState(chain, member) === 'failed',
  )
  if (!failed || hasLeavingMember(chain)) return null
  if (otherServingMembers(chain, failed).length > 0)
    return proposeGracefulLeave(chain, failed, 'reports that it cannot take part')
  chain.wait(
    `${failed.server} reports that it cannot take part, but nobody else serves ${chain.config.chain}`,
  )
  return null
}

/** Rotates the chain if the clock of its head is wrong. This comes before a join, which may take long. */
function replaceHeadWithWrongClock(chain: ChainPlanningContext): ChainConfigChange | null {
  const { config, state, view } = chain
  if (!mustYieldForClock(view, state, config)) return null
  if (config.yielding) return finishHeadToTailRotation(chain)
  return { step: 'yield', reason: `the clock of ${headOf(config)?.server} is wrong: ${config.chain} rotates` }
}

/** Starts a join if the chain has too few members. Servers join at the tail, one at a time. */
function addJoiner(chain: ChainPlanningContext): ChainConfigChange | null {
  const { config, load } = chain
  if (config.joining || config.members.some(({ serving }) => !serving)) return null
  // Wait until a leaving member has been dropped. It may rejoin in a moment and still has its data, whereas
  // another server would have to copy all data.
  if (hasLeavingMember(chain)) return null
  // A join would cancel the rotation.
  if (config.yielding && mustYieldForClock(chain.view, chain.state, config)) return null
  const search = toSpareServerCriteria(chain)
  const wanted = targetMemberCount(chain)
  const missing = wanted - search.staying.length
  if (missing <= 0) return null
  const spare = chooseSpareServer(search)
  if (!spare) {
    chain.wait(`${config.chain} is ${missing} short of ${wanted} members; ${whyNoSpareServer(search)}`)
    return null
  }
  load.addJoin(spare.server)
  return proposeServerJoin(
    spare,
    `${config.chain} is ${missing} short of ${wanted} members: ${spare.server} joins at its tail`,
  )
}

/**
 * Asks a member to leave if its server is being drained (emptied of all its chains). By default this waits
 * until a replacement is serving, however long that takes, so that a drain never reduces the number of
 * serving members.
 */
function drainMember(chain: ChainPlanningContext): ChainConfigChange | null {
  const { config, view } = chain
  if (hasLeavingMember(chain)) return null
  const isForced = ({ server }: Member) => view.drains.get(server) === 'at-once'
  const drained = config.members.filter(
    (member) => isMemberAlive(view, member) && isServerDraining(view, member.server),
  )
  const draining = drained.find(isForced) ?? drained[0]
  if (!draining) return null
  const { server } = draining
  if (otherServingMembers(chain, draining).length === 0) {
    chain.wait(`${server} is to be drained, but nobody else serves ${config.chain}: start another server`)
    return null
  }
  const wanted = targetMemberCount(chain)
  const replaced = stayingMembers(chain).filter(({ serving }) => serving).length >= wanted
  if (replaced || !draining.serving || isForced(draining))
    return proposeMemberLeave(chain, draining, 'is being drained')
  chain.wait(
    `${server} is to be drained, and serves ${config.chain} until ${wanted} others do; \`catenary chain drain --force\` does not wait for that`,
  )
  return null
}
