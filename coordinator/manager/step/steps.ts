/**
 * The third stage of the planner (planner.ts). It moves a chain one configuration towards the best chain,
 * which the second stage has chosen. A step returns a change, or adds to `chain.waiting` why it waits. It
 * does not change the planner's state, except to time a wait (`hasLasted`).
 */

import { protocolVersionOf } from '../../../protocol/chain-config.ts'
import { highestFloor } from '../../../protocol/version-floor.ts'
import { type AssessedChain, type AssessedServer, isFit } from '../assess/grades.ts'
import type { ChainConfigChange } from '../chain-context.ts'
import { decidingAim, type Lineup } from '../choose/cost.ts'
import { restoreFromLastMembers } from '../restore/last-member.ts'
import { followRuleOfTwoCopies } from '../two-copies.ts'
import { isChainSteady } from '../view.ts'
import { advanceJoin, beginJoin, markServing } from './joining.ts'
import { askSurplusMemberToLeave, askToLeaveAtOnce, dropLeavers, keepBetterLeavers } from './leaving.ts'
import { reorder, replaceHead } from './reordering.ts'

/** One row of `STEPS`. `when` and `effect` describe it for the documents. */
interface Step {
  readonly when: string
  readonly effect: string
  /** Returns null if the row does not apply, and `wait` if no later row may apply either. */
  readonly take: (chain: AssessedChain) => ChainConfigChange | 'wait' | null
}

/**
 * The first row that applies decides. The rows that get a stalled chain to commit again come first, so they
 * do not wait for a hearing (assess/blame.ts). The docs print this table.
 */
export const STEPS: readonly Step[] = [
  { when: 'A new member reports its handoff.', effect: 'It serves.', take: markServing },
  {
    when: 'All serving members have expired, are damaged or have hung disks, or the chain was down.',
    effect: 'A last member restores the chain, or goes on alone. Until then, a chain that is down waits.',
    take: restoreFromLastMembers,
  },
  {
    when: 'A leaving member is fitter than all that stay.',
    effect: 'It stays, and they leave instead.',
    take: keepBetterLeavers,
  },
  {
    when: 'A member is less fit than another, is in a dispute, or is drained by force.',
    effect: 'It leaves at once. In a dispute, it is the one without which the best chain remains.',
    take: askToLeaveAtOnce,
  },
  {
    when: 'The lease of a leaving member is over, and the others have given a sign of life.',
    effect: 'It is dropped.',
    take: dropLeavers,
  },
  {
    when: 'The rule of two copies begins or ends, after `catenary scale` or an upgrade.',
    effect: 'The configuration says so. Each other step would note it, too.',
    take: followRuleOfTwoCopies,
  },
  {
    when: 'A hearing is running.',
    effect: 'The chain waits.',
    take: (chain) => (chain.isInHearing ? 'wait' : null),
  },
  {
    when: 'A joiner is unfit, or has not been needed for some time. Or a spare is chosen in its place. Or it has caught up.',
    effect: 'Its join ends. Or the spare joins first. Or the joiner is appended.',
    take: advanceJoin,
  },
  {
    when: 'A member is neither in the best chain, nor in the best chain that the serving members can form.',
    effect: 'It leaves. So a slow, full or drained member that is still needed is replaced first.',
    take: askSurplusMemberToLeave,
  },
  {
    when: 'A rotation is under way, or the first member may not be the head.',
    effect: 'The head yields, and then becomes the tail. This comes before a join, which may take long.',
    take: replaceHead,
  },
  {
    when: 'The best chain includes a spare, and no server is joining or leaving.',
    effect: 'The spare joins.',
    take: beginJoin,
  },
  {
    when: 'Another order of the members is better.',
    effect: 'The chain rotates, or a member leaves to join again at the tail.',
    take: reorder,
  },
  {
    when: 'An operator has finished an upgrade, and all members have the new release.',
    effect: 'The chain uses the new version of the protocol.',
    take: raiseProtocolVersion,
  },
  {
    when: 'A restore or a recovery has raised the floor of versions.',
    effect: 'The chain gets that floor. Each step above would copy it, too.',
    take: ({ view, config }) =>
      highestFloor(view.options) > highestFloor(config)
        ? {
            step: 'raise-floor',
            reason: `new versions of ${config.chain} are above ${view.options.versionFloor}`,
          }
        : null,
  },
]

/** Returns the next change for one chain, or null if there is nothing to do now. */
export function nextChainConfigChange(chain: AssessedChain): ChainConfigChange | null {
  for (const { take } of STEPS) {
    const change = take(chain)
    if (change !== null) return change === 'wait' ? null : change
  }
  explainFlaws(chain)
  return null
}

/**
 * Raises a chain's protocol version to the cluster's. The version is part of the configuration, because even
 * a member that joins later must be able to read every entry (docs/internals/PROTOCOL.md). The members are
 * checked again, because one may have been downgraded while the operator's command was on its way.
 */
function raiseProtocolVersion({ view, config }: AssessedChain): ChainConfigChange | null {
  const protocolVersion = protocolVersionOf(view.options)
  if (protocolVersion <= protocolVersionOf(config) || !isChainSteady(view, config)) return null
  const versions = config.members.map(({ server }) => protocolVersionOf(view.servers.get(server) ?? {}))
  if (Math.min(...versions) < protocolVersion) return null
  const reason = `the upgrade is finished: ${config.chain} uses version ${protocolVersion} of the protocol from now on`
  return { step: 'raise-version', protocolVersion, reason }
}

/** Tells operators what is wrong with a chain that no step can improve now. */
function explainFlaws(chain: AssessedChain): void {
  const { config, members, staying, newcomer, wanted, waiting } = chain
  if (staying.length < members.length) return
  const missing = wanted - staying.filter(({ whyRetiring }) => !whyRetiring).length
  if (missing > 0 && !newcomer)
    waiting.push({
      chain: config.chain,
      reason: `${config.chain} is ${missing} short of ${wanted} members; ${whyNoSpareJoins(chain)}`,
      isShortage: true,
      ...(chain.spares().length === 0 && { needsServers: true }),
    })
  if (newcomer?.role === 'joiner') explainOutrunServers(chain, newcomer)
  for (const member of staying.filter(({ serving }) => serving)) {
    const why = whyFlawedMemberStays(chain, member)
    if (why !== null) waiting.push(`${member.server} ${why}`)
  }
}

/** Tells operators which servers have proved too slow to catch up with the chain's writes. */
function explainOutrunServers(chain: AssessedChain, joiner: AssessedServer): void {
  for (const one of [joiner, ...chain.spares()].filter(({ isOutrun }) => isOutrun)) {
    const outcome =
      one === joiner ? `It goes on trying; ${whyNoSpareJoins(chain)}` : `${joiner.server} is tried instead`
    chain.waiting.push(
      `${one.server} cannot catch up with ${chain.config.chain}: its disk or link is too slow for the writes, and a join may slow them down by at most a quarter. ${outcome}`,
    )
  }
}

/**
 * Says why a member stays although it has a fault or is to be replaced, as the rest of a sentence that begins
 * with its id. Returns null for any other member.
 */
function whyFlawedMemberStays(chain: AssessedChain, member: AssessedServer): string | null {
  const { config, staying, newcomer, wanted } = chain
  const { condition, whyRetiring } = member
  if (!isFit(member)) return `${condition?.why}, but no other member can serve ${config.chain}`
  const others = staying.filter((other) => other !== member)
  if (whyRetiring) {
    const isAlone = !others.some((other) => other.serving && isFit(other))
    if (isAlone) return `${whyRetiring}, but nobody else serves ${config.chain}: start another server`
    if (member.isForcedOut)
      return `${whyRetiring}, but ${config.chain} would take no writes without it: start another server`
    return `${whyRetiring}, and serves ${config.chain} until ${wanted} others do; \`catenary chain drain --force\` does not wait for that`
  }
  if (!condition) return null
  const aim = describeDecidingAim(chain, others)
  const spares = newcomer ? '' : `; ${whyNoSpareJoins(chain)}`
  return `${condition.why}, but stays in ${config.chain} until others can take over${aim}${spares}`
}

/** Lists each spare with the reason why it was not chosen, or says that there is no spare. */
function whyNoSpareJoins(chain: AssessedChain): string {
  const { staying, wanted } = chain
  const flawed = staying.findLast(({ condition, whyRetiring }) => condition ?? whyRetiring)
  const kept = staying.length < wanted ? staying : staying.filter((member) => member !== flawed)
  const reasons = chain.spares().map((spare) => {
    const aim = isFit(spare) ? describeDecidingAim(chain, [...kept, spare]) : ''
    return `${spare.server} ${whyNotChosen(spare)}${aim}`
  })
  return reasons.length > 0 ? reasons.join(', ') : 'there is no spare server'
}

function whyNotChosen(spare: AssessedServer): string {
  if (spare.grade === 'fine' && spare.probation) return 'is on probation'
  if (spare.condition) return spare.condition.why
  return spare.isOutrun ? 'was too slow, too' : 'would not improve the chain'
}

/** Returns a remark that names the aim by which the staying members are better than `worse`, or ''. */
function describeDecidingAim(chain: AssessedChain, worse: Lineup): string {
  const aim = decidingAim(chain, { better: chain.staying, worse })
  return aim === null ? '' : ` (the aim "${aim}" decides)`
}
