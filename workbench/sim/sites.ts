/** The sites of a simulated cluster, and the distance between them. */
import type { ChainConfig } from '../../protocol/chain-config.ts'
import type { SitePlacement } from '../../protocol/site-placement.ts'
import type { Rng } from './kernel/rng.ts'

export interface SiteLayout {
  /** The home sites of the servers n1, n2 and so on, and likewise of the coordinators. The list repeats. */
  readonly homes: readonly string[]
  /** The wanted number of a chain's members in each site, the most preferred site first. */
  readonly placement: SitePlacement
  /** The extra one-way delay of a message to another site. */
  readonly distanceUs: number
}

/** The share of layouts that say how many members each site gets. The others leave that to the manager. */
const PLACEMENT_SHARE = 0.75

/** Draws two or three sites. The placement may ask for more servers than a site has. */
export function generateSiteLayout(rng: Rng, replicationFactor: number): SiteLayout {
  const homes = rng.pick([
    ['a', 'a', 'b'],
    ['a', 'b'],
    ['a', 'b', 'c'],
  ])
  const memberSites = Array.from({ length: replicationFactor }, (_, i) => homes[i % homes.length] ?? '')
  const placement = [...new Set(memberSites)].map((site) => ({
    site,
    members: memberSites.filter((home) => home === site).length,
  }))
  return {
    homes,
    placement: rng.chance(PLACEMENT_SHARE) ? placement : [],
    distanceUs: rng.pick([2_000, 10_000, 40_000]),
  }
}

/** Returns the site of a process. Clients and the operator are in the first site. */
export function siteOfProcess({ homes }: SiteLayout, process: string): string {
  const number = Number(/^(?:n|coordinator-)(\d+)$/.exec(process)?.[1] ?? 1)
  return homes[(number - 1) % homes.length] ?? ''
}

/** Returns a function that gives the extra one-way delay between two processes, in microseconds. */
export const createSiteDelayFunction = (layout: SiteLayout) => (a: string, b: string) =>
  siteOfProcess(layout, a) === siteOfProcess(layout, b) ? 0 : layout.distanceUs

/** Whether the members of each site are contiguous, and the head is in the most preferred of their sites. */
export function isChainOrderedBySite(layout: SiteLayout, config: ChainConfig | null): boolean {
  const sites = config?.members.map(({ server }) => siteOfProcess(layout, server)) ?? []
  const headSite = layout.placement.find(({ site }) => sites.includes(site))?.site ?? sites[0]
  const areSitesContiguous = sites.every((site, i) => sites.indexOf(site) === i || sites[i - 1] === site)
  return sites[0] === headSite && areSitesContiguous
}
