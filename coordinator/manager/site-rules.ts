/**
 * Rules that bring a healthy chain back to its sites, and into their order (sites.ts). They end by
 * themselves:
 * 1. Each replacement gives a member to a site that lacks one, and takes none from such a site.
 * 2. Each rejoin lowers the number of strays. While there are strays, some rotation of the chain allows such
 *    a rejoin: the one whose tail ends the longest piece of a stray's site.
 * 3. Without strays, some rotation of the chain is in order.
 */

import { type ChainConfig, type Member, toServerIds } from '../../protocol/chain-config.ts'
import type { ServerId } from '../../protocol/ids.ts'
import {
  type ChainConfigChange,
  type ChainPlanningContext,
  proposeGracefulLeave,
  proposeServerJoin,
  stayingMembers,
  targetMemberCount,
  toSpareServerCriteria,
} from './chain-context.ts'
import { describeHeadChangeBackoff, isChainSteady } from './choose/balance.ts'
import { chooseSpareServer, serversEligibleForNewChain } from './choose/placement.ts'
import {
  countMembersMissingInSites,
  countMembersOutOfSiteOrder,
  countServersInSite,
  isInSiteOrder,
  siteOfServer,
  underfilledSites,
} from './choose/sites.ts'
import { hasMemberWithWrongClock } from './clock-rules.ts'
import { isMemberAlive, isServerDraining, type ManagerClusterView } from './view.ts'

/** Whether the chain is healthy, no change is in progress, and no operator is moving its head. */
const isIdle = (chain: ChainPlanningContext): boolean =>
  isChainSteady(chain.view, chain) && !chain.view.orders.heads.has(chain.config.chain)

/**
 * Lets a server join a full chain if its site lacks members, for example after that site was lost. When it
 * serves, `removeSurplusMember` removes the member that has held the copy meanwhile.
 */
export function joinFromUnderfilledSite(chain: ChainPlanningContext): ChainConfigChange | null {
  const { config, load, view } = chain
  const members = toServerIds(config.members)
  const unplaced = countMembersMissingInSites(view, members)
  if (!isIdle(chain) || !hasMemberToSpare(view, members) || unplaced === 0) return null
  const spare = chooseSpareServer(toSpareServerCriteria(chain))
  if (spare === null || countMembersMissingInSites(view, [...members, spare.server]) === unplaced) return null
  load.addJoin(spare.server)
  return proposeServerJoin(
    spare,
    `${config.chain} lacks a member in site ${spare.site}: ${spare.server} joins at its tail`,
  )
}

/** Whether the server joins a full chain to take the place of a member that is in the wrong site. */
export function joinImprovesSitePlacement(chain: ChainPlanningContext, server: ServerId): boolean {
  const { view } = chain
  const members = toServerIds(stayingMembers(chain))
  return (
    hasMemberToSpare(view, members) &&
    countMembersMissingInSites(view, [...members, server]) < countMembersMissingInSites(view, members)
  )
}

/** Whether some member could leave, and no site would lack more members than before. */
const hasMemberToSpare = (view: ManagerClusterView, members: readonly ServerId[]): boolean =>
  members.some((server) => {
    const site = siteOfServer(view, server)
    const wanted = view.options.placement?.find((one) => one.site === site)?.members ?? 0
    return countServersInSite(view, members, site) > wanted
  })

/** Restores the order of the sites, which a join at the tail or a change of the placement has disturbed. */
export function regroupMembersBySite(chain: ChainPlanningContext): ChainConfigChange | null {
  const { config, view } = chain
  const members = toServerIds(config.members)
  if (isInSiteOrder(view, members) || !isIdle(chain)) return null
  // The order may need that member as the head, and the chain would then rotate without end.
  if (hasMemberWithWrongClock(view, config)) return null
  if (countMembersOutOfSiteOrder(view, members) > 0 && !isChainSteadyAndFull(chain)) return null
  return (
    rejoinMemberOutOfSiteOrder(chain) ??
    beginHeadToTailRotation(chain, `${config.chain} rotates to put its sites in order`)
  )
}

/** Whether the chain has all its members, so that it may do without one of them for a moment. */
export const isChainSteadyAndFull = (chain: ChainPlanningContext): boolean =>
  isChainSteady(chain.view, chain) && chain.config.members.length === targetMemberCount(chain)

/**
 * Asks a member to leave and to join again at the tail, if that lowers the number of strays. The member keeps
 * its data. Its site keeps another member, so at least two members in two sites serve meanwhile.
 *
 * @param head - the member that is to be the head, if any. It never leaves.
 */
export function rejoinMemberOutOfSiteOrder(
  chain: ChainPlanningContext,
  head?: ServerId,
): ChainConfigChange | null {
  const { config, state, view } = chain
  const members = toServerIds(config.members)
  const strays = countMembersOutOfSiteOrder(view, members, head)
  const helps = ({ server }: Member) => {
    const others = members.filter((other) => other !== server)
    const isReplaceable = server !== head && countServersInSite(view, others, siteOfServer(view, server)) > 0
    return isReplaceable && countMembersOutOfSiteOrder(view, [...others, server], head) < strays
  }
  const stray = config.members.findLast(helps)
  if (stray === undefined) return null
  state.rejoins.set(config.chain, stray.server)
  return proposeGracefulLeave(
    chain,
    stray,
    `is to join again next to the others of site ${siteOfServer(view, stray.server)}`,
  )
}

/** Begins a rotation, unless the last one has failed a moment ago. */
export function beginHeadToTailRotation(
  { config, state, wait }: ChainPlanningContext,
  reason: string,
): ChainConfigChange | null {
  if (!state.rotationBackoffs.has(config.chain)) return { step: 'yield', reason }
  wait(describeHeadChangeBackoff(config.chain, state))
  return null
}

/** Returns a warning for operators if the chain does not have the members that the placement asks for. */
export function sitePlacementWarning(view: ManagerClusterView, config: ChainConfig): string | null {
  const staying = config.members.filter(
    (member) => isMemberAlive(view, member) && !isServerDraining(view, member.server),
  )
  const eligible = toServerIds(serversEligibleForNewChain(view))
  const stories = underfilledSites(view, toServerIds(staying)).map(({ site, wanted, count }) => {
    const remedy =
      countServersInSite(view, eligible, site) < wanted
        ? `start a server with --site ${site}, or change \`catenary settings --placement\``
        : 'a server there joins as soon as it can'
    return `${config.chain} has ${count} of ${wanted} members in site ${site}: ${remedy}`
  })
  return stories.length === 0 ? null : stories.join('; ')
}
