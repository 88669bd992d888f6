/** The sites of a simulated cluster, and the distance between them. */
import type { ChainConfig } from '../../protocol/chain-config.ts'
import type { SitePlacement } from '../../protocol/site-placement.ts'
import type { Rng } from './kernel/rng.ts'

export interface SiteLayout {
  /** The sites of n1, n2 and so on, and likewise of the coordinators. The list repeats. */
  readonly homes: readonly string[]
  readonly placement: SitePlacement
  /** The time that a message to another site takes longer, one way. */
  readonly distanceUs: number
}

/** Draws two or three sites. The placement may ask for more servers than a site has. */
export function generateSiteLayout(rng: Rng, replicationFactor: number): SiteLayout {
  const homes = rng.pick([
    ['a', 'a', 'b'],
    ['a', 'b'],
    ['a', 'b', 'c'],
  ])
  const members = Array.from({ length: replicationFactor }, (_, i) => homes[i % homes.length] ?? '')
  const placement = [...new Set(members)].map((site) => ({
    site,
    members: members.filter((home) => home === site).length,
  }))
  return {
    homes,
    placement: rng.chance(0.75) ? placement : [],
    distanceUs: rng.pick([2_000, 10_000, 40_000]),
  }
}

/** Returns the site of a process. Clients and the operator are in the first site. */
export function siteOfProcess({ homes }: SiteLayout, process: string): string {
  const number = Number(/^(?:n|coordinator-)(\d+)$/.exec(process)?.[1] ?? 1)
  return homes[(number - 1) % homes.length] ?? ''
}

export const createSiteDelayFunction = (sites: SiteLayout) => (a: string, b: string) =>
  siteOfProcess(sites, a) === siteOfProcess(sites, b) ? 0 : sites.distanceUs

/** Whether the members of each site are adjacent, and the head is in the most preferred of their sites. */
export function isChainOrderedBySite(sites: SiteLayout, config: ChainConfig | null): boolean {
  const homes = config?.members.map(({ server }) => siteOfProcess(sites, server)) ?? []
  const headSite = sites.placement.find(({ site }) => homes.includes(site))?.site ?? homes[0]
  const areSitesContiguous = homes.every((site, i) => homes.indexOf(site) === i || homes[i - 1] === site)
  return homes[0] === headSite && areSitesContiguous
}
