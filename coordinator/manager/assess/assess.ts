/** The planner's first stage: turns the servers' reports into grades (docs/internals/manager.md). */
import { type ServerIncarnation, toServerIds } from '../../../protocol/chain-config.ts'
import { type ChainContext, hasLasted } from '../chain-context.ts'
import { once } from '../once.ts'
import { type Blame, blameStall, blameStayingMembers } from './blame.ts'
import { findOwnFault, mayBeHead, whyRetiring } from './conditions.ts'
import { estimateBytesToCopy, trackHoldBackMs, trackOutrun } from './copies.ts'
import { assessDelays } from './delays.ts'
import type { AssessedChain, AssessedServer, Condition, ServerInRole } from './grades.ts'
import { hasRunningProbation, reviewProbation } from './probation.ts'
import { isLinkCut } from './reports.ts'
import { assessRoom } from './room.ts'

/**
 * Assesses the servers for one chain. A server's condition is the first problem that is found, in this order:
 * a fault, a nearly full disk, slowness.
 *
 * Call it once for each chain in a plan, because it advances the hearings (see `isInHearing`) and probations
 * in `chain.state`. Spares are assessed lazily, because a cluster may have many and most chains need none.
 */
export function assessChain(chain: ChainContext): AssessedChain {
  const { view, config } = chain
  const members = config.members.map((member): ServerInRole => ({ role: 'member', ...member }))
  // The servers that the configuration lists: the members, and then the joiner.
  const listed = config.joining ? [...members, asNonMember(config.joining, 'joiner')] : members
  const { faultOf, dispute } = findFaults(chain, listed)
  const isHealthyAndStaying = (who: ServerInRole) => !who.leaving && faultOf(who) === null

  const spares = once(() =>
    [...view.servers.values()]
      .filter(({ server }) => !listed.some((who) => who.server === server))
      .map((registration) => asNonMember(registration, 'spare')),
  )
  const lowRoomOf = assessRoom(chain, () => [...listed, ...spares()].filter(isHealthyAndStaying))
  // Keep tracking a member's slowness during its hearing, because the member may stay after all.
  const notLeaving = listed.filter(({ leaving }) => !leaving)
  const candidates = () =>
    [...notLeaving, ...spares().filter(isHealthyAndStaying)].filter((who) => lowRoomOf(who) === null)
  const { slowConditionOf, ...delays } = assessDelays(chain, notLeaving, candidates, isHealthyAndStaying)

  const assess = (who: ServerInRole): AssessedServer => {
    const condition = faultOf(who) ?? (who.leaving ? null : (lowRoomOf(who) ?? slowConditionOf(who)))
    return {
      condition,
      grade: condition?.grade ?? 'fine',
      isInHearing: !who.leaving && who.role !== 'spare' && isInHearing(chain, who, condition),
      mayBeHead: mayBeHead(view, who.server, config),
      probation: reviewProbation(chain, who, condition),
      whyRetiring: whyRetiring(view, who.server),
      isForcedOut: view.drains.get(who.server) === 'at-once',
      bytesToCopy: estimateBytesToCopy(chain, who),
      isOutrun: trackOutrun(chain, who),
      holdBackMs: trackHoldBackMs(chain, who),
      ...who,
    }
  }
  const servers = listed.map(assess)
  const assessedSpares = once(() => spares().map(assess))
  // The probation of a spare advances only when that spare is assessed.
  if (hasRunningProbation(chain)) assessedSpares()

  const isDisputeInHearing = dispute !== null && isInHearing(chain, dispute.who, dispute.condition)
  return {
    members: servers.filter(({ role }) => role === 'member'),
    staying: servers.filter(({ role, leaving }) => role === 'member' && !leaving),
    newcomer: servers.find(({ serving, leaving }) => !serving && !leaving),
    spares: assessedSpares,
    dispute: dispute === null || isDisputeInHearing ? null : toDispute(dispute, servers),
    isInHearing: isDisputeInHearing || servers.some((one) => one.isInHearing),
    isCut: (a, b) => isLinkCut(view, a, b),
    ...delays,
    ...chain,
  }
}

/**
 * Finds the fault of each server in three steps. Each step looks only at the members that the earlier ones
 * have left without a fault, so their order decides who is removed:
 *
 * 1. A server's own fault, which can be found without comparing it with other servers (conditions.ts).
 * 2. The faults of staying members that `blameStayingMembers` concludes from the reports of others.
 * 3. The blame for a stall of the chain, if it falls on exactly one member. Shared blame is a `dispute`.
 *
 * A spare can only have a fault of its own, which `faultOf` looks up at its first call for that spare.
 */
function findFaults(chain: ChainContext, listed: readonly ServerInRole[]) {
  const faults = new Map(listed.map((who) => [who, findOwnFault(chain, who)]))
  const healthyMembers = () => listed.filter((who) => who.role === 'member' && faults.get(who) === null)
  const healthyStayers = () => healthyMembers().filter(({ leaving }) => !leaving)

  const healthyLeavers = healthyMembers().filter(({ leaving }) => leaving)
  for (const [who, fault] of blameStayingMembers(chain, healthyLeavers, healthyStayers()))
    faults.set(who, fault)

  const stall = blameStall(chain, healthyStayers())
  const hasOneCulprit = stall !== null && stall.tiedWith.length === 0
  if (hasOneCulprit) faults.set(stall.who, stall.condition)

  const faultOf = (who: ServerInRole) => {
    if (!faults.has(who)) faults.set(who, findOwnFault(chain, who))
    return faults.get(who) ?? null
  }
  return { faultOf, dispute: hasOneCulprit ? null : stall }
}

/**
 * Whether the manager still waits for further reports before it acts on a condition. That wait is called a
 * hearing. The first call begins it.
 */
const isInHearing = (chain: ChainContext, who: ServerInRole, condition: Condition | null): boolean =>
  condition?.hearingMs !== undefined && !hasLasted(chain, who, `${condition.cause}`, condition.hearingMs)

function toDispute(
  { who, tiedWith, condition }: Blame,
  servers: readonly AssessedServer[],
): AssessedChain['dispute'] {
  const tied = toServerIds([who, ...tiedWith])
  return { among: servers.filter(({ server }) => tied.includes(server)), condition }
}

const asNonMember = ({ server, incarnation }: ServerIncarnation, role: 'joiner' | 'spare'): ServerInRole => ({
  server,
  incarnation,
  role,
  serving: false,
  leaving: false,
})
