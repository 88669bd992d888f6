/**
 * Chooses the servers of new chains, and says how well a chain is spread over sites, zones and servers. The
 * *placement* is the operator's list of sites, with the number of members that each must have.
 */
import {
  type ChainConfig,
  type Member,
  protocolVersionOf,
  toServerIds,
} from '../../../protocol/chain-config.ts'
import { desiredChainLength, type ServerRegistration } from '../../../protocol/cluster.ts'
import { asChainId, asEpoch, type ChainId, type ServerId } from '../../../protocol/ids.ts'
import { type SlotRange, splitSlotsEvenly, subtractRanges } from '../../../protocol/slots.ts'
import { mayBeHead } from '../assess/conditions.ts'
import type { ChainContext } from '../chain-context.ts'
import { compareTuples, lowestBy } from '../ranking.ts'
import type { ServerLoads } from '../server-loads.ts'
import { isMemberAlive, isServerDraining, type ManagerClusterView } from '../view.ts'
import {
  countMembersMissingInSites,
  countServersInSite,
  failureDomain,
  groupAdjacentBy,
  rankSiteForTail,
  underfilledSites,
} from './sites.ts'

/** The chain ids of a cluster with `count` chains. */
export const chainIdsForCount = (count: number): ChainId[] =>
  Array.from({ length: count }, (_, i) => asChainId(`c${i}`))

/** Returns the registered servers that may be given a new chain, sorted by id. */
export const serversEligibleForNewChain = (view: ManagerClusterView): ServerRegistration[] =>
  [...view.servers.values()]
    .filter((one) => !one.full && !isServerDraining(view, one.server))
    .filter((one) => protocolVersionOf(one) >= protocolVersionOf(view.options))
    .sort((a, b) => compareTuples([a.server], [b.server]))

const countZones = (servers: readonly ServerRegistration[]) => new Set(servers.map(failureDomain)).size

const registrationsOf = (view: ManagerClusterView, servers: readonly ServerId[]) =>
  servers.flatMap((server) => view.servers.get(server) ?? [])

/** Counts the `others` that are in the same failure zone as `server`. */
export function countInZoneOf(
  view: ManagerClusterView,
  server: ServerId,
  others: readonly ServerId[],
): number {
  const [zone, ...zones] = registrationsOf(view, [server, ...others]).map(failureDomain)
  return zones.filter((other) => other === zone).length
}

/** Returns how many zones a chain of this length could use, given the members that each site must have. */
function countUsableZones(view: ManagerClusterView, length: number): number {
  const servers = serversEligibleForNewChain(view)
  const { placement = [] } = view.options
  if (placement.length === 0) return Math.min(length, countZones(servers))
  const zonesIn = (site: string) => countZones(servers.filter((server) => server.site === site))
  return placement.reduce((sum, { site, members: wanted }) => sum + Math.min(wanted, zonesIn(site)), 0)
}

/**
 * Whether new chains could be spread better after a wait for more servers. That is so if there are several
 * chains to spread, or if there are fewer failure zones than a chain has members.
 */
export function wouldMoreServersHelpPlacement(view: ManagerClusterView): boolean {
  const servers = serversEligibleForNewChain(view)
  const hasZones = servers.some((server) => failureDomain(server) !== '')
  return view.options.chainCount > 1 || (hasZones && countZones(servers) < view.options.replicationFactor)
}

/** Returns a warning for operators if the chain does not have the members that the placement asks for. */
export function sitePlacementWarning(view: ManagerClusterView, config: ChainConfig): string | null {
  const staying = config.members.filter(
    (one) => isMemberAlive(view, one) && !isServerDraining(view, one.server),
  )
  const warnings = underfilledSites(view, toServerIds(staying)).map(({ site, wanted, count }) => {
    const remedy =
      countServersInSite(view, toServerIds(serversEligibleForNewChain(view)), site) < wanted
        ? `start a server with --site ${site}, or change \`catenary settings --placement\``
        : 'a server there joins as soon as it can'
    return `${config.chain} has ${count} of ${wanted} members in site ${site}: ${remedy}`
  })
  return warnings.join('; ') || null
}

/**
 * Returns a warning if a chain uses fewer zones than it could, so that one zone failure could take out
 * several members. Otherwise returns null. Members are moved only if balancing is ordered or enabled, because
 * a move copies all data.
 */
export function zoneSpreadWarning(view: ManagerClusterView, config: ChainConfig): string | null {
  const staying = config.members.filter(({ server, leaving }) => !leaving && !isServerDraining(view, server))
  const registrations = registrationsOf(view, toServerIds(staying))
  const length = desiredChainLength(view.options, config.chain)
  const possible = countUsableZones(view, length)
  const used = countZones(registrations)
  if (used >= possible || registrations.length < length) return null
  return `${config.chain} has its members in ${used} of ${possible} zones that it could use; catenary rebalance moves some of them`
}

/**
 * Builds the first configuration of chain number `index`. It has epoch 1, and all members serve at once,
 * because all are empty. Servers are chosen by the placement first, and then to spread machines, zones,
 * heads and tails, and members. Ties are broken round-robin, so that chains have different neighbours.
 */
export function buildInitialChainConfig(
  view: ManagerClusterView,
  loads: ServerLoads,
  index: number,
): ChainConfig {
  const servers = serversEligibleForNewChain(view)
  const length = Math.min(view.options.replicationFactor, servers.length)
  const chosen: ServerRegistration[] = []
  for (let position = 0; position < length; position++) {
    const rank = (one: ServerRegistration) => {
      const { heads, tails, replicas } = loads.of(one.server)
      const isHead = position === 0
      const tailLoad = position === length - 1 ? tails : 0
      // The multiple of `servers.length` only keeps the remainder from being negative.
      const roundRobinRank =
        (servers.indexOf(one) - index - position + servers.length * (index + length)) % servers.length
      return [
        rankSiteForTail(view, toServerIds(chosen), one.site),
        Number(isHead && !mayBeHead(view, one.server, null)),
        chosen.filter(({ host }) => host === one.host).length,
        countInZoneOf(view, one.server, toServerIds(chosen)),
        isHead ? heads : tailLoad,
        replicas,
        roundRobinRank,
      ]
    }
    const unchosen = servers.filter((one) => !chosen.includes(one))
    const best = lowestBy(unchosen, rank)
    if (best) chosen.push(best)
  }
  const members = groupBySiteAndZone(chosen, loads).map(
    ({ server, incarnation }): Member => ({ server, incarnation, serving: true, leaving: false }),
  )
  const { protocolVersion } = view.options
  return {
    chain: asChainId(`c${index}`),
    epoch: asEpoch(1),
    members,
    joining: null,
    ...(protocolVersion !== undefined && { protocolVersion }),
    slots: initialHashSlots(view, index),
  }
}

/**
 * Orders the members of a new chain so that those of one site are neighbours. It also groups them by zone,
 * unless the chain's tail would then be on a server that is the tail of more chains.
 */
function groupBySiteAndZone(chosen: readonly ServerRegistration[], loads: ServerLoads): ServerRegistration[] {
  const bySite = groupAdjacentBy(chosen, ({ site }) => site)
  const byZone = groupAdjacentBy(bySite, failureDomain)
  const tailLoadOf = (tail: ServerRegistration | undefined) => (tail ? loads.of(tail.server).tails : 0)
  return tailLoadOf(byZone.at(-1)) > tailLoadOf(bySite.at(-1)) ? bySite : byZone
}

/** Says for each element of `placementCost` what a chain gains if that element falls. */
export const PLACEMENT_GAINS = [
  'its members fit the placement better',
  'its members use more zones',
  'members are spread more evenly over the servers',
  'bytes are spread more evenly over the servers',
  'heads are spread more evenly over the servers',
  'tails are spread more evenly over the servers',
]

/**
 * Returns the cost of placing a chain on these servers, given the load of all other chains. `PLACEMENT_GAINS`
 * names its elements, in the same order.
 */
export function placementCost({ view, loads, config }: ChainContext, members: readonly ServerId[]): number[] {
  const otherLoads = members.map((server) => loads.of(server, config.chain))
  return [
    countMembersMissingInSites(view, members),
    members.length - countZones(registrationsOf(view, members)),
    otherLoads.reduce((sum, { replicas }) => sum + replicas, 0),
    loads.weight(config.chain) * otherLoads.reduce((sum, { stored }) => sum + stored, 0),
    otherLoads[0]?.heads ?? 0,
    otherLoads.at(-1)?.tails ?? 0,
  ]
}

/**
 * Returns the initial hash slots of chain number `index`: its equal share, minus the slots that other chains
 * already own. So a chain that is added to a running cluster starts with none.
 */
export function initialHashSlots(view: ManagerClusterView, index: number): readonly SlotRange[] {
  const own = splitSlotsEvenly(view.options.chainCount).slice(index, index + 1)
  const taken = [...view.chains.values()].flatMap(({ config }) =>
    config === null || config.chain === asChainId(`c${index}`)
      ? []
      : [...config.slots, ...(config.moving?.slots ?? [])],
  )
  return subtractRanges(own, taken)
}
