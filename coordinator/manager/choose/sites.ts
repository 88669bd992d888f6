/**
 * Says which sites a chain's members belong in, and in which order (CRAQ §3).
 *
 * A write crosses to another site wherever two neighbours are in different sites. So the members of a site
 * should be next to each other: they should form one *piece*. A rotation keeps the chain's order as a *ring*,
 * in which the head follows the tail. So rotations alone can mend a chain if each site is one piece of the
 * ring.
 */
import type { ServerRegistration } from '../../../protocol/cluster.ts'
import type { ServerId } from '../../../protocol/ids.ts'
import type { ManagerClusterView } from '../view.ts'

const RANK_BEFORE_ALL = -1

export const siteOfServer = (view: ManagerClusterView, server: ServerId): string | undefined =>
  view.servers.get(server)?.site

/** Returns how many more machines these servers could use. Servers with the same `host` share a machine. */
export function countAvoidablySharedHosts(view: ManagerClusterView, servers: readonly ServerId[]): number {
  const countHosts = (ids: Iterable<ServerId>) =>
    new Set(Array.from(ids, (server) => view.servers.get(server)?.host ?? server)).size
  const used = countHosts(servers)
  if (used === servers.length) return 0
  const possible = Math.min(servers.length, countHosts(view.servers.keys()))
  return Math.max(0, possible - used)
}

/** Returns a server's zone, prefixed with its site, because two sites may use the same zone names. */
export const failureDomain = ({ site, zone }: Pick<ServerRegistration, 'site' | 'zone'>): string =>
  site === undefined ? zone : `${site}/${zone}`

export const countServersInSite = (
  view: ManagerClusterView,
  servers: readonly ServerId[],
  site: string | undefined,
): number => servers.filter((server) => siteOfServer(view, server) === site).length

/** Returns the sites in which these servers are fewer than the placement asks for. */
export const underfilledSites = (view: ManagerClusterView, servers: readonly ServerId[]) =>
  (view.options.placement ?? [])
    .map(({ site, members }) => ({ site, wanted: members, count: countServersInSite(view, servers, site) }))
    .filter(({ wanted, count }) => count < wanted)

/** Returns how many members a chain of these servers lacks in the sites of the placement. */
export const countMembersMissingInSites = (view: ManagerClusterView, servers: readonly ServerId[]): number =>
  underfilledSites(view, servers).reduce((sum, { wanted, count }) => sum + wanted - count, 0)

/**
 * Ranks a site as the home of the next tail. Lower is better. Sites that lack members come first, and among
 * them the site of the present tail, because that site then stays in one piece.
 */
export function rankSiteForTail(
  view: ManagerClusterView,
  members: readonly ServerId[],
  site: string | undefined,
): number {
  const underfilled = underfilledSites(view, members)
  const position = underfilled.findIndex((one) => one.site === site)
  const tail = members.at(-1)
  if (position < 0) return underfilled.length
  const isSiteOfTail = tail !== undefined && siteOfServer(view, tail) === site
  return isSiteOfTail ? RANK_BEFORE_ALL : position
}

/** Returns the site in which the head belongs: the first of the placement that has one of these members. */
export const preferredHeadSite = (
  view: ManagerClusterView,
  members: readonly ServerId[],
): string | undefined =>
  view.options.placement?.find(({ site }) => countServersInSite(view, members, site) > 0)?.site

/**
 * Returns the site of each member, or an empty list if a member has none. The order of such a chain is left
 * alone, so that it is not rearranged at every step while an operator gives its servers their sites.
 */
function sitesOf(view: ManagerClusterView, members: readonly ServerId[]): string[] {
  const sites = members.flatMap((server) => siteOfServer(view, server) ?? [])
  return sites.length === members.length ? sites : []
}

/** Whether each site is in one piece, and the head is in the site in which it belongs. */
export function isInSiteOrder(view: ManagerClusterView, members: readonly ServerId[]): boolean {
  const sites = sitesOf(view, members)
  if (sites.length === 0) return true
  const pieces = sites.filter((site, i) => site !== sites[i - 1])
  return pieces.length === new Set(sites).size && sites[0] === (preferredHeadSite(view, members) ?? sites[0])
}

/**
 * Counts the *strays*: the members that are outside the longest piece of their site on the ring. A rotation
 * does not change this number. If it is 0, rotations can put the chain in order.
 *
 * @param head - the member that is to be the head, if any. The piece of its site must begin with it.
 */
export function countStrays(view: ManagerClusterView, members: readonly ServerId[], head?: ServerId): number {
  const sites = sitesOf(view, members)
  const longest = new Map<string, number>()
  for (const [start, site] of sites.entries()) {
    if (head !== undefined && site === siteOfServer(view, head) && members[start] !== head) continue
    let length = 1
    while (length < sites.length && sites[(start + length) % sites.length] === site) length++
    longest.set(site, Math.max(length, longest.get(site) ?? 0))
  }
  return [...longest.values()].reduce((strays, length) => strays - length, sites.length)
}

/** Puts the items with the same key next to each other. The groups and the items in them keep their order. */
export function groupAdjacentBy<Item>(
  items: readonly Item[],
  keyOf: (item: Item) => string | undefined,
): Item[] {
  return [...new Set(items.map(keyOf))].flatMap((key) => items.filter((item) => keyOf(item) === key))
}
