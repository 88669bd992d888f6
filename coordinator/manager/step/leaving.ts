/**
 * The steps that take a member out of a chain (docs/internals/failover.md):
 * 1. The manager *asks the member to leave*: it writes a configuration that marks the member as leaving.
 * 2. The manager raises the fence of the member's server (see fences.ts). The other members report in the new
 *    epoch, which shows that they are alive.
 * 3. The manager *drops* the member: it writes a configuration without that member.
 *
 * A member is *fit* if the chain can commit with it (see assess/grades.ts). It is *in a hearing* while the
 * manager still waits for more evidence against it (see assess/blame.ts).
 */
import { toServerIds } from '../../../protocol/chain-config.ts'
import { BASE_LEASE_MS } from '../../../protocol/leases.ts'
import {
  type AssessedChain,
  type AssessedServer,
  describeCondition,
  isDelayInDoubt,
  isFit,
  unfitness,
} from '../assess/grades.ts'
import {
  type ChainConfigChange,
  type Demotion,
  reportedReplicaState,
  SERVING_MEMBERS_MIN,
} from '../chain-context.ts'
import { chooseAmong, chooseMembers } from '../choose/choose.ts'
import { costOf, type Lineup, MEMBER_AIMS } from '../choose/cost.ts'
import { hasFencedLeaseExpired } from '../fences.ts'
import { lowestBy } from '../ranking.ts'
import { formatServerIds, longestSessionTimeoutMs } from '../view.ts'

const isServing = ({ serving }: AssessedServer): boolean => serving
/** Returns the unfitness of the fittest server that serves, or infinity if none serves. */
const leastUnfitness = (servers: Lineup): number => Math.min(...servers.filter(isServing).map(unfitness))

/**
 * Lets leaving members stay if they are fitter than all others, and asks the others to leave instead. Both
 * happen in one configuration, so that the old evidence cannot make the same member leave again.
 */
// Mutant: last-carrier-leaves
export function keepBetterLeavers(chain: AssessedChain): ChainConfigChange | null {
  const others = chain.staying.filter(isServing)
  const least = leastUnfitness(chain.members)
  if (leastUnfitness(others) === least || others.some(({ isInHearing }) => isInHearing)) return null
  const kept = chain.members.filter((one) => one.serving && unfitness(one) === least)
  const { why, demotions } = explainLeaving(others, 'cannot serve')
  return {
    step: 'stay',
    members: withLeaving(chain, others).map((one) => (isAmong(kept, one) ? { ...one, leaving: false } : one)),
    demotions,
    reason: `${formatServerIds(kept)} must stay in ${chain.config.chain}, because ${why || 'nobody else serves it'}`,
  }
}

/**
 * Asks members to leave without waiting for a replacement, or for another leaving member to be dropped. The
 * first of these cases that applies decides who leaves:
 * 1. Unfit members leave, because they block every write. If all members are equally unfit, they stay,
 *    because any of them may recover. Damage never heals by itself, so all damaged members but one leave.
 * 2. In a *dispute*, members report each other as unreachable, and the evidence against each is equal.
 *    Removing any of them ends the stall, so the manager picks the one without which the best chain remains.
 * 3. A member leaves if an operator drains it by force, and enough fit members serve to take writes.
 */
export function askToLeaveAtOnce(chain: AssessedChain): ChainConfigChange | null {
  return askUnfitMembersToLeave(chain) ?? settleDispute(chain) ?? askForcedMemberToLeave(chain)
}

function askUnfitMembersToLeave(chain: AssessedChain): ChainConfigChange | null {
  const { staying } = chain
  const fittest = lowestBy(staying.filter(isServing), (one) => [unfitness(one)])
  // Mutant: last-member-blamed
  const isReplaceable = (one: AssessedServer) =>
    one !== fittest && (!one.serving || one.grade === 'damaged' || unfitness(one) > leastUnfitness(staying))
  const unfit = staying.filter((one) => !isFit(one) && !one.isInHearing && isReplaceable(one))
  return unfit.length > 0 ? askToLeave(chain, unfit, 'cannot serve') : null
}

function settleDispute(chain: AssessedChain): ChainConfigChange | null {
  const { staying, dispute } = chain
  if (!dispute) return null
  // The list is reversed, so that a tie goes against the member that is listed last.
  const loser = lowestBy(dispute.among.toReversed(), (one) => {
    const best = chooseMembers(chain, otherFitMembers(chain, one))
    return [...costOf(MEMBER_AIMS, chain, best), chain.suspectedDelayOf(best)]
  })
  if (loser === undefined) return null
  const cutOff = staying.filter((one) => isFit(one) && chain.isCut(one, loser))
  const why = `is cut off from ${formatServerIds(cutOff, ' and ')}`
  return askToLeave(chain, [{ ...loser, condition: { ...dispute.condition, why } }], why)
}

function askForcedMemberToLeave(chain: AssessedChain): ChainConfigChange | null {
  const othersMin = chain.config.needsTwoCopies ? SERVING_MEMBERS_MIN : 1
  const forced = chain.staying.find(
    (one) => one.isForcedOut && otherFitMembers(chain, one).filter(isServing).length >= othersMin,
  )
  return forced ? askToLeave(chain, [{ ...forced, condition: null }], 'is being drained') : null
}

const otherFitMembers = ({ staying }: AssessedChain, member: AssessedServer): AssessedServer[] =>
  staying.filter((other) => other !== member && isFit(other))

/**
 * Finds one fit member that is not part of the best chain, and asks it to leave. The best chain may include a
 * server that does not serve yet. Until that server serves, the manager also keeps the best chain that the
 * serving members can form.
 */
export function askSurplusMemberToLeave(chain: AssessedChain): ChainConfigChange | null {
  const serving = chain.staying.filter(isServing)
  if (chain.staying.length < chain.members.length || !serving.every(isFit)) return null
  // Mutant: slowness-below-two
  const bestForNow = chooseAmong(chain, serving)
  if (bestForNow.length === serving.length) return null
  const best = chooseMembers(chain)
  const needed = best.every(isServing) ? best : [...best, ...bestForNow]
  const unneeded = serving.filter((one) => !needed.includes(one))
  const leaver =
    unneeded.findLast(({ condition, whyRetiring }) => condition ?? whyRetiring) ?? unneeded.at(-1)
  // A healthy member stays while another is suspected of being slow, because the slow one should leave.
  if (leaver === undefined || (!leaver.condition && isDelayInDoubt(chain, serving))) return null
  const why = leaver.whyRetiring ?? `is not needed, because ${chain.wanted} members are wanted`
  // A `demote` step must keep two serving members (invariant TwoServeOn), so a chain of one uses `leave`.
  const step = leaver.condition && chain.wanted > 1 ? 'demote' : 'leave'
  return { ...askToLeave(chain, [leaver], why), step }
}

/**
 * Returns the change that marks these servers as leaving.
 *
 * @param defaultReason - the reason that is given for a healthy server.
 */
export function askToLeave(chain: AssessedChain, servers: Lineup, defaultReason: string): ChainConfigChange {
  const { why, demotions } = explainLeaving(servers, defaultReason)
  const reason = `${why}: asked to leave ${chain.config.chain}`
  return { step: 'leave', members: withLeaving(chain, servers), demotions, reason }
}

/**
 * Returns the reason why these servers leave, as text for the log. Also returns the record of a demotion for
 * each server whose condition has a `cause`.
 */
export function explainLeaving(
  servers: Lineup,
  defaultReason: string,
): { why: string; demotions: Demotion[] } {
  const whyOf = ({ condition }: AssessedServer) => (condition ? describeCondition(condition) : defaultReason)
  return {
    why: servers.map((one) => `${one.server} ${whyOf(one)}`).join(', and '),
    demotions: servers.flatMap((one) =>
      one.condition?.cause ? { server: one.server, cause: one.condition.cause, why: whyOf(one) } : [],
    ),
  }
}

const isAmong = (servers: Lineup, { server }: Pick<AssessedServer, 'server'>) =>
  toServerIds(servers).includes(server)

const withLeaving = ({ config }: AssessedChain, servers: Lineup) =>
  config.members.map((one) => (isAmong(servers, one) ? { ...one, leaving: true } : one))

/**
 * Whether the chain can go on without its leaving members: a serving member stays whose session has not
 * expired, and whose disk does not hang. Otherwise a leaving member is neither fenced nor dropped, because
 * the chain may still need it.
 */
export const mayDropLeavers = ({ staying }: AssessedChain): boolean =>
  staying.some(
    ({ serving, grade, condition }) => serving && grade !== 'expired' && condition?.cause !== 'hung',
  )

/** Drops the leaving members whose leases are over, once the other members have given a sign of life. */
export function dropLeavers(chain: AssessedChain): ChainConfigChange | null {
  const { config, state, view, newcomer } = chain
  const dropped = chain.members.filter(
    (one) => one.leaving && hasFencedLeaseExpired(view, state, one.server) && !mayFinishItsWrites(chain, one),
  )
  if (dropped.length === 0 || !mayDropLeavers(chain)) return null
  const waitedMs = Math.min(...dropped.map((member) => leavingForMs(chain, member)))
  const silent = dropped.some(isServing) ? silentMembers(chain, waitedMs) : []
  if (silent.length > 0) {
    // A short wait is normal, so operators are told only about a longer one.
    if (waitedMs >= BASE_LEASE_MS)
      chain.waiting.push(
        `${config.chain} goes on without ${formatServerIds(dropped)} once the manager has heard from ${formatServerIds(silent)}`,
      )
    return null
  }
  const members = config.members.filter((member) => !isAmong(dropped, member))
  const haveExpired = dropped.every(({ grade }) => grade === 'expired')
  const why = haveExpired
    ? explainLeaving(dropped, '').why
    : `${formatServerIds(dropped)} has no lease any more`
  return {
    step: haveExpired ? 'drop-gone' : 'drop-left',
    members,
    joining: newcomer?.grade === 'expired' ? null : config.joining,
    reason: `${why}: dropped from ${config.chain}; ${formatServerIds(members, ' -> ')} remain`,
  }
}

const leavingForMs = ({ view, state, config }: AssessedChain, { server }: AssessedServer): number =>
  view.nowMs - (state.leavingSinceMs.get(`${config.chain}/${server}`) ?? view.nowMs)

/**
 * Whether a leaving member still gets time to report `left`. A head first finishes its writes, because a
 * Redis client cannot repeat a write whose outcome is unknown. A member that holds the chain up gets no time,
 * unless it is a slow head. Safety does not rest on this wait.
 */
function mayFinishItsWrites(chain: AssessedChain, member: AssessedServer): boolean {
  const reported = reportedReplicaState(chain, member)
  if (member.grade === 'expired' || reported === 'left' || reported === 'failed') return false
  const cause = member.condition?.cause ?? member.probation
  const isSlowHead = cause === 'slow' && member === chain.members[0]
  const delaysChain = cause !== null && cause !== 'full' && !isSlowHead
  if (delaysChain || chain.staying.some((other) => chain.isCut(other, member))) return false
  // Mutant: leaver-not-awaited
  return leavingForMs(chain, member) < chain.state.limits.leaveMs
}

/**
 * Returns the staying members that may have died together with the leaving ones. A sign of life is a report
 * in the present epoch, because that epoch began no earlier than the request to leave. While this list is not
 * empty, the manager drops no member, because a dropped member may not restore the chain. For example:
 * 1. n1, n2 and n3 are killed at the same moment. The session of n1 expires first.
 * 2. Without n1, the chain would be n2 -> n3, and soon n3 alone. Then only n3 could restore it.
 * 3. If all three stay in the chain, any of them can restore it, because each has every acknowledged write.
 *
 * By default the manager waits for at most two session timeouts. A session that lasts longer belongs to a
 * live server.
 */
function silentMembers(chain: AssessedChain, waitedMs: number): Lineup {
  if (waitedMs >= (chain.state.limits.signOfLifeMs ?? 2 * longestSessionTimeoutMs(chain.view))) return []
  // Mutant: no-sign-of-life
  return chain.staying.filter((one) => one.serving && reportedReplicaState(chain, one) === undefined)
}
