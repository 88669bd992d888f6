/**
 * Measures how a chain's members are spread over sites and machines, and whether they are in a good order
 * (CRAQ §3). The *placement* is the operator's list of sites, with the number of members that each must have.
 *
 * A write crosses to another site wherever two neighbours are in different sites. So the members of a site
 * should be next to each other: they should form one *piece*. A rotation keeps the chain's order as a *ring*,
 * in which the head follows the tail. So rotations alone can put a chain in order if each site is one piece
 * of the ring.
 */
import type { ServerRegistration } from '../../../protocol/cluster.ts'
import type { ServerId } from '../../../protocol/ids.ts'
import type { ManagerClusterView } from '../view.ts'

/** The best result of `rankSiteForTail`. It is below every index in a list of sites. */
const BEST_RANK = -1

export const siteOfServer = (view: ManagerClusterView, server: ServerId): string | undefined =>
  view.servers.get(server)?.site

/**
 * Counts how many of these servers share a machine (`host`) needlessly. That is the number of machines that
 * so many servers of the cluster could be spread over, minus the number that these use.
 */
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

/** Returns the sites that have fewer of these servers than the placement wants, in the placement's order. */
export const underfilledSites = (view: ManagerClusterView, servers: readonly ServerId[]) =>
  (view.options.placement ?? [])
    .map(({ site, members }) => ({ site, wanted: members, count: countServersInSite(view, servers, site) }))
    .filter(({ wanted, count }) => count < wanted)

/** Counts the members that a chain of these servers would still need to fill all sites of the placement. */
export const countMembersMissingInSites = (view: ManagerClusterView, servers: readonly ServerId[]): number =>
  underfilledSites(view, servers).reduce((sum, { wanted, count }) => sum + wanted - count, 0)

/**
 * Ranks a site for the next member, which joins at the tail. Lower is better. Sites that lack members come
 * first, in the placement's order. But the present tail's site is the best of them, because it then stays in
 * one piece.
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
  return isSiteOfTail ? BEST_RANK : position
}

/** Returns the site in which the head belongs: the placement's first site that has one of these members. */
export const preferredHeadSite = (
  view: ManagerClusterView,
  members: readonly ServerId[],
): string | undefined =>
  view.options.placement?.find(({ site }) => countServersInSite(view, members, site) > 0)?.site

/**
 * Returns the site of each member, or an empty list if any member has no site. Such a chain counts as being
 * in order, so that it is not rearranged again and again while an operator assigns sites server by server.
 */
function sitesIfAllKnown(view: ManagerClusterView, members: readonly ServerId[]): string[] {
  const sites = members.flatMap((server) => siteOfServer(view, server) ?? [])
  return sites.length === members.length ? sites : []
}

/** Whether each site is in one piece, and the head is in the site in which it belongs. */
export function isInSiteOrder(view: ManagerClusterView, members: readonly ServerId[]): boolean {
  const sites = sitesIfAllKnown(view, members)
  if (sites.length === 0) return true
  const pieceCount = sites.filter((site, i) => site !== sites[i - 1]).length
  return pieceCount === new Set(sites).size && sites[0] === (preferredHeadSite(view, members) ?? sites[0])
}

/**
 * Counts the *strays*: the members that are outside the longest piece of their site on the ring. A rotation
 * does not change this number. If it is 0, rotations can put the chain in order.
 *
 * @param head - the member that is to be the head, if any. In its site, only the piece that begins with
 * this member counts.
 */
export function countStrays(view: ManagerClusterView, members: readonly ServerId[], head?: ServerId): number {
  const sites = sitesIfAllKnown(view, members)
  const longestPieceBySite = new Map<string, number>()
  for (const [start, site] of sites.entries()) {
    if (head !== undefined && site === siteOfServer(view, head) && members[start] !== head) continue
    let length = 1
    while (length < sites.length && sites[(start + length) % sites.length] === site) length++
    longestPieceBySite.set(site, Math.max(length, longestPieceBySite.get(site) ?? 0))
  }
  return [...longestPieceBySite.values()].reduce((strays, length) => strays - length, sites.length)
}

/** Puts the items with the same key next to each other. The groups and the items in them keep their order. */
export function groupAdjacentBy<Item>(
  items: readonly Item[],
  keyOf: (item: Item) => string | undefined,
): Item[] {
  return [...new Set(items.map(keyOf))].flatMap((key) => items.filter((item) => keyOf(item) === key))
}
