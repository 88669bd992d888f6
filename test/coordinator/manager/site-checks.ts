/** Gives the planner's test world sites, and checks them without the planner's own functions. */
import { expect } from 'vitest'
import type { ChainConfig } from '../../../protocol/chain-config.ts'
import type { Rng } from '../../../workbench/sim/kernel/rng.ts'
import type { World } from './world.ts'

const SITES = ['a', 'b', 'c']
/** Matches a site that appears again after another one, as in `aba`. */
const SPLIT_SITE = /(.)(?!\1).+\1/
const HOUR_MS = 3_600_000

export function drawSites(world: World, rng: Rng): void {
  const sites = SITES.slice(0, rng.pick([2, 2, 3]))
  for (const server of world.servers) server.site = rng.pick(sites)
  world.autoBalance = rng.chance(0.3)
  drawPlacement(world, rng)
}

/** Draws a placement, or none. It may ask for more servers than a site has. */
export function drawPlacement(world: World, rng: Rng): void {
  const drawn = rng.chance(0.25) ? [] : Array.from({ length: world.wanted }, () => rng.pick(SITES))
  world.placement = [...new Set(drawn)].map((site) => ({ site, members: countOf(drawn, site) }))
}

const countOf = (sites: readonly (string | undefined)[], site: string) =>
  sites.filter((one) => one === site).length

export const sitesOf = (world: World, config: ChainConfig | null | undefined): string[] =>
  (config?.members ?? []).map(({ server }) => world.server(server)?.site ?? '')

const epochsOf = (world: World) => [...world.chains.values()].map(({ config }) => config?.epoch)

/** Checks that the chains are placed as well as the servers allow, are in order, and stay as they are. */
export function checkSites(world: World): void {
  const { placement } = world
  const available = world.servers.map(({ site }) => site)
  for (const [id, { config }] of world.chains) {
    const sites = sitesOf(world, config)
    const where = `${id} is ${sites.join('')}, placed as ${JSON.stringify(placement)}`
    expect(sites.join(''), `one piece: ${where}`).not.toMatch(SPLIT_SITE)
    expect(sites[0], `head: ${where}`).toBe(
      placement.find(({ site }) => sites.includes(site))?.site ?? sites[0],
    )
    const possible = placement.reduce(
      (sum, one) => sum + Math.min(one.members, countOf(available, one.site)),
      0,
    )
    const placed = placement.reduce((sum, one) => sum + Math.min(one.members, countOf(sites, one.site)), 0)
    expect(placed, `placed: ${where}`).toBe(Math.min(possible, sites.length))
  }
  const epochs = epochsOf(world)
  for (let round = 0; round < 5; round++) {
    world.nowMs += HOUR_MS
    world.healthyRound()
  }
  expect(epochsOf(world), 'nothing changes any more').toEqual(epochs)
}
