/** The first stage: turns the servers' reports into grades (docs/internals/manager.md). */
import { type ServerIncarnation, toServerIds } from '../../../protocol/chain-config.ts'
import { type ChainContext, hasLasted } from '../chain-context.ts'
import { once } from '../once.ts'
import { type Blame, blameStall, blameStayingMembers } from './blame.ts'
import { findOwnFault, mayBeHead, whyRetiring } from './conditions.ts'
import { estimateBytesToCopy, holdBackMsOf, isOutrun } from './copies.ts'
import { assessDelays } from './delays.ts'
import type { AssessedChain, AssessedServer, Condition, ListedServer } from './grades.ts'
import { hasRunningProbation, reviewProbation } from './probation.ts'
import { isLinkCut } from './reports.ts'
import { assessRoom } from './room.ts'

/**
 * Assesses the servers for one chain. A server's condition is the first problem that is found, in this order:
 * a fault, a nearly full disk, slowness.
 *
 * Call it once for each chain in a plan, because it advances the hearings (see `isHearingOpen`) and probations in
 * `chain.state`. Spares are assessed lazily, because a cluster may have many and most chains need none.
 */
export function assessChain(chain: ChainContext): AssessedChain {
  const { view, config } = chain
  const members = config.members.map((member): ListedServer => ({ role: 'member', ...member }))
  const listed = config.joining ? [...members, asNonMember(config.joining, 'joiner')] : members
  // The cache of each server's fault. Those of spares are added on demand.
  const faults = new Map(listed.map((who) => [who, findOwnFault(chain, who)]))
  const faultOf = (who: ListedServer) => {
    if (!faults.has(who)) faults.set(who, findOwnFault(chain, who))
    return faults.get(who) ?? null
  }
  const isHealthyAndStaying = (who: ListedServer) => !who.leaving && faultOf(who) === null

  const healthyLeavers = members.filter((who) => who.leaving && faultOf(who) === null)
  for (const [who, fault] of blameStayingMembers(chain, healthyLeavers, members.filter(isHealthyAndStaying)))
    faults.set(who, fault)
  // If exactly one member is to blame for a stall, that is its fault. A tie becomes `dispute` below.
  const stall = blameStall(chain, members.filter(isHealthyAndStaying))
  if (stall?.tiedWith.length === 0) faults.set(stall.who, stall.condition)

  const spares = once(() =>
    [...view.servers.values()]
      .filter(({ server }) => !listed.some((who) => who.server === server))
      .map((registration) => asNonMember(registration, 'spare')),
  )
  const lowRoomOf = assessRoom(chain, () => [...listed, ...spares()].filter(isHealthyAndStaying))
  // Keep tracking a member's slowness during its hearing, because the member may stay after all.
  const staying = listed.filter(({ leaving }) => !leaving)
  const candidates = () =>
    [...staying, ...spares().filter(isHealthyAndStaying)].filter((who) => lowRoomOf(who) === null)
  const { slownessOf, ...delays } = assessDelays(chain, staying, candidates, isHealthyAndStaying)

  const assess = (who: ListedServer): AssessedServer => {
    const condition = faultOf(who) ?? (who.leaving ? null : (lowRoomOf(who) ?? slownessOf(who)))
    return {
      condition,
      grade: condition?.grade ?? 'fine',
      isInHearing: !who.leaving && who.role !== 'spare' && isHearingOpen(chain, who, condition),
      mayBeHead: mayBeHead(view, who.server),
      probation: reviewProbation(chain, who, condition),
      whyRetiring: whyRetiring(view, who.server),
      isForcedOut: view.drains.get(who.server) === 'at-once',
      bytesToCopy: estimateBytesToCopy(chain, who),
      isOutrun: isOutrun(chain, who),
      holdBackMs: holdBackMsOf(chain, who),
      ...who,
    }
  }
  const servers = listed.map(assess)
  const assessedSpares = once(() => spares().map(assess))
  // The probation of a spare advances only when that spare is assessed.
  if (hasRunningProbation(chain)) assessedSpares()

  const tie = stall?.tiedWith.length === 0 ? null : stall
  const isTieInHearing = tie !== null && isHearingOpen(chain, tie.who, tie.condition)
  return {
    members: servers.filter(({ role }) => role === 'member'),
    staying: servers.filter(({ role, leaving }) => role === 'member' && !leaving),
    newcomer: servers.find(({ serving, leaving }) => !serving && !leaving),
    spares: assessedSpares,
    dispute: tie === null || isTieInHearing ? null : toDispute(tie, servers),
    isInHearing: isTieInHearing || servers.some((one) => one.isInHearing),
    isCut: (a, b) => isLinkCut(view, a, b),
    ...delays,
    ...chain,
  }
}

/**
 * Whether the manager still waits for further reports before it acts on a condition. That wait is called a
 * hearing. The first call begins it.
 */
const isHearingOpen = (chain: ChainContext, who: ListedServer, condition: Condition | null): boolean =>
  condition?.hearingMs !== undefined && !hasLasted(chain, who, `${condition.cause}`, condition.hearingMs)

function toDispute(
  { who, tiedWith, condition }: Blame,
  servers: readonly AssessedServer[],
): AssessedChain['dispute'] {
  const tied = toServerIds([who, ...tiedWith])
  return { among: servers.filter(({ server }) => tied.includes(server)), condition }
}

const asNonMember = ({ server, incarnation }: ServerIncarnation, role: 'joiner' | 'spare'): ListedServer => ({
  server,
  incarnation,
  role,
  serving: false,
  leaving: false,
})
