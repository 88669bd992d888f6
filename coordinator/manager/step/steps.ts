/**
 * The third stage: moves a chain one configuration towards the chain that the second stage has chosen. A step
 * returns a change, and may say why it waits. It changes no state, except for timing such a wait
 * (`hasLasted`).
 */
import { protocolVersionOf } from '../../../protocol/chain-config.ts'
import { type AssessedChain, type AssessedServer, canCarry } from '../assess/grades.ts'
import type { ChainConfigChange } from '../chain-context.ts'
import { restoreFromLastMembers } from '../restore/last-member.ts'
import { isChainSteady } from '../view.ts'
import { beginJoin, markServing, tendJoiner } from './joining.ts'
import { dropLeavers, evictAtOnce, keepBetterLeavers, releaseMember } from './leaving.ts'
import { reorder, replaceHead } from './reordering.ts'

/** Returns null if the step does not apply, and `wait` if no later one may apply either. */
type Step = (chain: AssessedChain) => ChainConfigChange | 'wait' | null

/** The first row that applies decides. Those before the hearing let the chain commit. The docs print them. */
const STEPS: readonly Step[] = [
  // If: A new member reports its handoff.
  // Then: It serves.
  markServing,

  // If: All serving members have expired, are damaged or have hung disks, or the chain was down.
  // Then: A last member restores the chain, or goes on alone. Until then, a chain that is down waits.
  restoreFromLastMembers,

  // If: A leaving member can carry the chain better than all that stay.
  // Then: It stays, and they leave instead.
  keepBetterLeavers,

  // If: A member cannot carry the chain as well as another, is in a dispute, or is drained by force.
  // Then: It leaves at once. In a dispute, it is the one without which the best chain remains.
  evictAtOnce,

  // If: The lease of a leaving member is over, and the others have given a sign of life.
  // Then: It is dropped.
  dropLeavers,

  // If: A hearing is running.
  // Then: The chain waits.
  (chain) => (chain.isInHearing ? 'wait' : null),

  // If: A joiner is unfit, or has not been needed for some time, or has caught up.
  // Then: Its join ends, or it becomes the last member.
  tendJoiner,

  // If: The best chain has no place for a member, and nor has the best one of those that serve now.
  // Then: It leaves. So a slow, full or drained member that is still needed is replaced first.
  releaseMember,

  // If: A rotation is under way, or the first member may not be the head.
  // Then: The head yields, and then becomes the tail. This comes before a join, which may take long.
  replaceHead,

  // If: The best chain has a spare, and nobody joins or leaves.
  // Then: The spare joins.
  beginJoin,

  // If: Another order of the members is better.
  // Then: The chain rotates, or a member leaves to join again at the tail.
  reorder,

  // If: An operator has finished an upgrade, and all members have the new release.
  // Then: The chain uses the new version of the protocol.
  raiseProtocolVersion,
]

/** Returns the next change for one chain, or null if there is nothing to do now. */
export function nextChainConfigChange(chain: AssessedChain): ChainConfigChange | null {
  for (const step of STEPS) {
    const change = step(chain)
    if (change !== null) return change === 'wait' ? null : change
  }
  explainFlaws(chain)
  return null
}

/**
 * The version is part of the configuration, because an entry must be readable by every member, also by one
 * that joins later (PROTOCOL, "Versions"). The members are checked again, because one may have gone back
 * while the operator's command was on its way.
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
function explainFlaws({ config, members, staying, newcomer, spares, wanted, waiting }: AssessedChain): void {
  const { chain } = config
  if (staying.length < members.length) return
  const whyNoSpare = () =>
    spares()
      .map((spare) => `${spare.server} ${whyNotChosen(spare)}`)
      .join(', ') || 'there is no spare server'
  const missing = wanted - staying.filter(({ whyRetiring }) => !whyRetiring).length
  if (missing > 0 && !newcomer)
    waiting.push(`${chain} is ${missing} short of ${wanted} members; ${whyNoSpare()}`)
  for (const member of staying.filter(({ serving }) => serving)) {
    const { condition, whyRetiring } = member
    const tell = (text: string) => waiting.push(`${member.server} ${text}`)
    const isAlone = !staying.some((other) => other !== member && other.serving && canCarry(other))
    if (!canCarry(member)) tell(`${condition?.why}, but no other member can serve ${chain}`)
    else if (whyRetiring && isAlone)
      tell(`${whyRetiring}, but nobody else serves ${chain}: start another server`)
    else if (whyRetiring)
      tell(
        `${whyRetiring}, and serves ${chain} until ${wanted} others do; \`catenary chain drain --force\` does not wait for that`,
      )
    else if (condition)
      tell(
        `${condition.why}, but stays in ${chain} until others can take over${newcomer ? '' : `; ${whyNoSpare()}`}`,
      )
  }
}

const whyNotChosen = (spare: AssessedServer): string | undefined =>
  spare.grade === 'fine' && spare.probation
    ? 'is on probation'
    : (spare.condition?.why ?? 'would not improve the chain')
