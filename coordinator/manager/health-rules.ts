/** Rules that take a dead, unreachable, hung or slow server out of a chain (docs/architecture/health.md). */
import {
  awaitsSecondMember,
  headOf,
  type Member,
  type ServerIncarnation,
} from '../../protocol/chain-config.ts'
import {
  type FaultEvidence,
  findFaultPreventingTakeover,
  findJoiningServerFault,
  findReplaceableHungMember,
  findWorstMemberFault,
} from './assess/blame.ts'
import { describeSlowServer } from './assess/delays.ts'
import { beginRejoinProbation, SERVING_MEMBERS_MIN } from './assess/probation.ts'
import { hasHungDisk, isChainStalled, registeredMembersNotLeaving } from './assess/reports.ts'
import { findMemberLowOnSpace } from './assess/room.ts'
import {
  type ChainConfigChange,
  type ChainPlanningContext,
  hasLasted,
  hasLeavingMember,
  isDamaged,
  otherServingMembers,
  proposeGracefulLeave,
  proposeMemberLeave,
  reportedReplicaState,
  servingMembersNotLeaving,
  stayingMembers,
  targetMemberCount,
} from './chain-context.ts'
import { chooseRestorerForHungMembers, restoreChainFromMember } from './restore/last-member.ts'

/**
 * Asks the member to leave that keeps the chain from committing. This rule does not wait for another member
 * that is leaving, nor for the grace after an election, because every write waits for it.
 */
export function evictMemberBlockingCommits(chain: ChainPlanningContext): ChainConfigChange | null {
  const charge = findWorstMemberFault(chain)
  if (isHeard(chain, charge)) return proposeMemberLeave(chain, charge.who, convict(chain, charge))
  const { view, config } = chain
  if (charge !== null) return null
  for (const { server } of registeredMembersNotLeaving(view, config).filter((member) =>
    hasHungDisk(view, member),
  ))
    chain.wait(`${server} has a hung disk, but no other member can serve ${config.chain}`)
  return null
}

/**
 * Lets a leaving member stay if none of the others can carry the chain, and asks those to leave instead. Both
 * happen in one configuration, so that the old evidence cannot mark the same member again.
 */
// Mutant: last-carrier-leaves
export function cancelLeaveOfLastHealthyMember(chain: ChainPlanningContext): ChainConfigChange | null {
  const { config, liveServing } = chain
  const others = servingMembersNotLeaving(chain)
  for (const leaver of liveServing.filter((member) => member.leaving && couldCarry(chain, member))) {
    const charges = others.flatMap((other) => findFaultPreventingTakeover(chain, leaver, other) ?? [])
    if (charges.length < others.length || !areHeard(chain, charges)) continue
    return {
      step: 'stay',
      members: config.members.map((one) =>
        one === leaver || others.includes(one) ? { ...one, leaving: one !== leaver } : one,
      ),
      reason: `${leaver.server} must stay in ${config.chain}, because ${convictAll(chain, charges)}`,
    }
  }
  return null
}

/** A report in the present epoch shows that the member's process and disk have worked since it was marked. */
const couldCarry = (chain: ChainPlanningContext, member: Member): boolean =>
  reportedReplicaState(chain, member) !== undefined &&
  !hasHungDisk(chain.view, member) &&
  !isDamaged(chain, member) &&
  chain.view.servers.get(member.server)?.holds[chain.config.chain]?.unreadable === undefined

/**
 * Lets a restarted member restore the chain if all live ones are hung or damaged. That is as safe as if their
 * sessions had ended, and has the same rules (see last-member.ts). With a weaker durability than `sync` the
 * chain waits: a power cut may have cost the restarted member writes that the others still have.
 */
// Mutant: restarted-member-waits
export function replaceHungMembers(chain: ChainPlanningContext): ChainConfigChange | null {
  const { config, liveServing, view } = chain
  const mayHaveMore = view.options.durability !== 'sync' && !awaitsSecondMember(config)
  const hung = liveServing.filter((member) => hasHungDisk(view, member))
  const canAnyCarry = liveServing.some((member) => !hung.includes(member) && !isDamaged(chain, member))
  if (mayHaveMore || hung.length === 0 || canAnyCarry) return null
  const heir = chooseRestorerForHungMembers(chain)
  if (heir === null) return null
  const charges = hung.map((member) => findReplaceableHungMember(chain, heir.registration, member))
  if (!areHeard(chain, charges)) return null
  const change = restoreChainFromMember(chain, heir)
  return { ...change, reason: `${convictAll(chain, charges)}: ${change.reason}` }
}

/** Cancels the join of a server that cannot finish it, so that another spare can join. */
export function cancelFaultyJoin(chain: ChainPlanningContext): ChainConfigChange | null {
  const { config } = chain
  const charge = findJoiningServerFault(chain) ?? slowJoinerCharge(chain)
  if (!isHeard(chain, charge)) return null
  return {
    step: 'cancel-join',
    joining: null,
    reason: `${charge.who.server} ${convict(chain, charge)}: it no longer joins ${config.chain}`,
  }
}

function slowJoinerCharge(chain: ChainPlanningContext): FaultEvidence<ServerIncarnation> | null {
  const { config, view } = chain
  const serving = registeredMembersNotLeaving(view, config).filter((member) => member.serving)
  return config.joining === null || serving.length < SERVING_MEMBERS_MIN
    ? null
    : slowCharge(chain, config.joining)
}

/**
 * Asks a member to leave that has dragged the chain for long enough, if two others go on serving. Otherwise
 * the member no longer counts as staying (see `stayingMembers`), so a spare joins and serves first. A head
 * gets time to finish its writes, because a Redis client cannot repeat a write whose outcome is unknown.
 */
export function evictSlowMember(chain: ChainPlanningContext): ChainConfigChange | null {
  const { config, view } = chain
  const [charge] = registeredMembersNotLeaving(view, config).flatMap(
    (member) => slowCharge(chain, member) ?? [],
  )
  if (charge === undefined || hasLeavingMember(chain) || isChainStalled(view, config)) return null
  const { who } = charge
  // Mutant: slowness-below-two
  const isEnough = otherServingMembers(chain, who).length >= SERVING_MEMBERS_MIN
  const ask = who === headOf(config) ? proposeGracefulLeave : proposeMemberLeave
  if (isEnough) return { ...ask(chain, who, convict(chain, charge)), step: 'demote' }
  // A chain that is to have one member must lose one anyway, and `removeSurplusMember` waits for this rule.
  const isSurplus =
    targetMemberCount(chain) === 1 && stayingMembers(chain).some((one) => one.serving && one !== who)
  if (isSurplus) return ask(chain, who, convict(chain, charge))
  chain.wait(
    `${who.server} is slow, but stays in ${config.chain} until ${SERVING_MEMBERS_MIN} other members serve`,
  )
  return null
}

/**
 * Asks a member to leave whose disk is nearly full while two others have ample room. The chain would otherwise
 * have to refuse writes.
 */
export function evictMemberLowOnSpace(chain: ChainPlanningContext): ChainConfigChange | null {
  const { config, view } = chain
  const who = findMemberLowOnSpace(view, config)
  if (who === null || hasLeavingMember(chain) || isChainStalled(view, config)) return null
  const waitMs = chain.state.limits.spaceHearingMs
  const charge = { who, cause: 'full', why: 'has hardly any room on its disk', waitMs } as const
  if (!isHeard(chain, charge)) return null
  return { ...proposeGracefulLeave(chain, who, convict(chain, charge)), step: 'demote' }
}

function slowCharge<Who extends ServerIncarnation>(
  { view, state, config }: ChainPlanningContext,
  who: Who,
): FaultEvidence<Who> | null {
  const drag = state.drags.get(config.chain)?.get(who.server)
  if (!drag?.isProven || drag.slowdown === null) return null
  return { who, cause: 'slow', why: describeSlowServer(view, config, who.server, drag.slowdown), waitMs: 0 }
}

/** Whether the same server has been charged for the same cause during the whole hearing. */
function isHeard<Who extends ServerIncarnation>(
  chain: ChainPlanningContext,
  charge: FaultEvidence<Who> | null,
): charge is FaultEvidence<Who> {
  return charge !== null && hasLasted(chain, charge.who, charge.cause, charge.waitMs)
}

/** Whether all charges are heard. Their hearings run at the same time. */
const areHeard = (chain: ChainPlanningContext, charges: readonly FaultEvidence[]): boolean =>
  charges.filter((charge) => isHeard(chain, charge)).length === charges.length

const convictAll = (chain: ChainPlanningContext, charges: readonly FaultEvidence[]): string =>
  charges.map((charge) => `${charge.who.server} ${convict(chain, charge)}`).join(', and ')

/** Begins the probation that a charge calls for, and returns the evidence in words. */
function convict(
  { view, state, config }: ChainPlanningContext,
  { who, cause, why }: FaultEvidence<ServerIncarnation>,
): string {
  if (cause !== null)
    beginRejoinProbation(view, state, { chain: config.chain, server: who.server, cause, why })
  return why
}
