/**
 * Tests how the planner spreads a chain over sites. The *placement* lists the sites in their order, with the
 * number of members for each. Most tests run a simulated cluster (`World`), whose `counts` say how often the
 * manager took each step. Members are written from head to tail.
 *
 * `checkSites` asserts that each site has its members, that they are neighbours in the chain, that the head
 * is in the first site of the placement, and that the chains no longer change.
 */
import { describe, expect, test } from 'vitest'
import { planClusterChanges } from '../../../coordinator/manager/planner.ts'
import { newPlannerState } from '../../../coordinator/manager/planner-state.ts'
import { asServerId } from '../../../protocol/ids.ts'
import { placementFromText } from '../../../protocol/site-placement.ts'
import { checkSites, sitesOf } from './site-checks.ts'
import { C0, config, planOnce, server, view } from './sketch.ts'
import { World } from './world.ts'

const QUIET_ROUNDS_MIN = 12
const ROUNDS_MAX = 1_000
/** The time that passes after servers start, so that the planner's waiting periods end. */
const PAUSE_MS = 60_000

interface Layout {
  /** One letter for the site of each server: with `aab`, n1 and n2 are in site a, and n3 is in site b. */
  readonly sites: string
  readonly replicationFactor: number
  /** The wanted members for each site, as `parsePlacement` reads them. Default: no placement. */
  readonly placement?: string
  readonly chainCount?: number
}

/** Parses a placement such as `a:2,b:1`: two members in site a, followed by one in site b. */
const parsePlacement = (text: string) => placementFromText(text) ?? expect.fail(`malformed placement ${text}`)

/** Runs healthy rounds until no configuration has changed for a while. */
function runUntilStable(world: World): void {
  const dataVersions = () => [...world.chains.values()].map(({ version }) => version).join()
  let quietRounds = 0
  for (let round = 0; quietRounds < QUIET_ROUNDS_MIN || world.chains.size === 0; round++) {
    if (round > ROUNDS_MAX) throw new Error(`the chains never stop changing: ${JSON.stringify(world.counts)}`)
    const before = dataVersions()
    world.healthyRound()
    quietRounds = dataVersions() === before ? quietRounds + 1 : 0
  }
}

/** Starts a cluster with one server for each letter of `sites`. A dash is a server without a site. */
function startWorld({ sites, replicationFactor, placement, chainCount = 1 }: Layout): World {
  const world = new World({ seed: 1, serverCount: sites.length, chainCount, replicationFactor })
  world.placement = placement === undefined ? [] : parsePlacement(placement)
  for (const [i, simulated] of world.servers.entries()) {
    simulated.zone = ''
    if (sites[i] !== '-') simulated.site = sites.charAt(i)
    world.register(simulated)
  }
  runUntilStable(world)
  world.nowMs += PAUSE_MS
  return world
}

const membersOf = (world: World, chain = C0) =>
  world.chains
    .get(chain)
    ?.config?.members.map(({ server: id }) => id)
    .join(' ')

function stop(world: World, ...names: string[]): void {
  for (const simulated of world.servers.filter(({ id }) => names.includes(id))) {
    world.crash(simulated)
    world.expire(simulated)
  }
  runUntilStable(world)
}

function start(world: World, ...names: string[]): void {
  for (const simulated of world.servers.filter(({ id }) => names.includes(id))) world.register(simulated)
  world.nowMs += PAUSE_MS
  runUntilStable(world)
}

/** Fails the test as soon as fewer than `count` members serve, or a site loses its last serving member. */
function requireServing(world: World, count: number): void {
  const sites = new Set(sitesOf(world, world.chains.get(C0)?.config))
  world.onWrite = (_, { config: after, reason }) => {
    const members = after.members.filter(({ serving, leaving }) => serving && !leaving)
    if (members.length < count || new Set(sitesOf(world, { ...after, members })).size < sites.size)
      throw new Error(`too few serve after: ${reason}`)
  }
}

/** Lists the ways to put `length` members into at most three sites, apart from the sites' names. */
function arrangements(length: number): string[] {
  if (length === 1) return ['a']
  return arrangements(length - 1).flatMap((prefix) => {
    // Using c before b would only rename the sites of another arrangement.
    const nextSites = prefix.includes('b') ? ['a', 'b', 'c'] : ['a', 'b']
    return nextSites.map((site) => prefix + site)
  })
}

describe('a new chain', () => {
  test('follows the placement, and chains take turns at the head (CRAQ §3.1)', () => {
    const world = startWorld({ sites: 'baab', replicationFactor: 3, placement: 'a:2,b:1', chainCount: 2 })
    // n2 and n3 are in site a, so each is the head of one chain. n1 and n4 in site b are the tails.
    expect([...world.chains.keys()].map((chain) => membersOf(world, chain))).toEqual(['n2 n3 n4', 'n3 n2 n1'])
    // The members had this order from the start, so the planner did not have to rotate them.
    expect(world.counts['rotate']).toBeUndefined()
  })

  test('keeps the members of a site together if there is no placement', () => {
    // n1 and n3 are in site a.
    expect(membersOf(startWorld({ sites: 'aba', replicationFactor: 3 }))).toBe('n1 n3 n2')
  })

  test('keeps the members of a zone together if there are no sites', () => {
    const servers = [...'aab'].map((zone, i) => server(`n${i + 1}`, { zone }))
    const state = newPlannerState({ quietMs: 0 })
    // `planOnce` returns the planned step and members. n3 of zone b does not come between n1 and n2.
    expect(planOnce({ servers }, state)).toBe('create: n1 n2 n3')
  })

  test('waits for the servers of its sites', () => {
    const baseView = view({ servers: ['n1', 'n2', 'n3'].map((id) => ({ ...server(id), site: 'a' })) })
    const { waiting } = planClusterChanges({
      ...baseView,
      options: { ...baseView.options, placement: parsePlacement('a:2,b:1') },
    })
    expect(waiting[0]?.reason).toBe('c0 waits for 1 of its servers in site b to register')
  })
})

describe('the order of sites', () => {
  test('is restored from every arrangement of three to five members, with at most one member out at a time', () => {
    for (const sites of [3, 4, 5].flatMap(arrangements)) {
      // Create the chain without sites, so that its order is n1, n2 and so on. Then give them their sites.
      const world = startWorld({
        sites: '-'.repeat(sites.length),
        replicationFactor: sites.length,
      })
      for (const [i, simulated] of world.servers.entries()) simulated.site = sites.charAt(i)
      // Ask for the same number of members in each site, but with the sites in reverse order.
      world.placement = [...new Set(sites)]
        .reverse()
        .map((site) => ({ site, members: [...sites].filter((letter) => letter === site).length }))
      // A chain of three needs only rotations, so all its members go on serving.
      requireServing(world, Math.max(3, sites.length - 1))
      runUntilStable(world)
      checkSites(world)
    }
  })

  test('survives a rolling restart, by rotations alone', () => {
    const world = startWorld({ sites: 'aabb', replicationFactor: 4, placement: 'a:2,b:2' })
    for (const { id } of world.servers) {
      stop(world, id)
      start(world, id)
      expect(sitesOf(world, world.chains.get(C0)?.config).join('')).toBe('aabb')
    }
    // Each server joins once, after its own restart. No further join is needed to restore the order.
    expect(world.counts['join']).toBe(world.servers.length)
  })

  test('survives a drain, whose replacement comes from the same site', () => {
    const world = startWorld({ sites: 'aabba', replicationFactor: 3, placement: 'a:2,b:1' })
    requireServing(world, 3)
    world.drains.set(asServerId('n1'), 'once-replaced')
    runUntilStable(world)
    // n5 of site a has joined at the tail, and then became the head. The spare n4 of site b was not used.
    expect(membersOf(world)).toBe('n5 n2 n3')
  })

  test('survives an order to move the head: the old head rejoins, and site b keeps its only copy', () => {
    const world = startWorld({ sites: 'aaba', replicationFactor: 3, placement: 'a:2,b:1' })
    requireServing(world, 2)
    world.heads.set(C0, asServerId('n2'))
    runUntilStable(world)
    expect(membersOf(world)).toBe('n2 n1 n3')

    // The placement puts site a first, so the manager discards an order to make n3 of site b the head.
    world.heads.set(C0, asServerId('n3'))
    runUntilStable(world)
    expect(membersOf(world)).toBe('n2 n1 n3')
    expect(world.heads.size).toBe(0)
  })

  test('survives balancing', () => {
    const world = startWorld({ sites: 'aabb', replicationFactor: 3, placement: 'a:2,b:1', chainCount: 4 })
    // While n4 is down, n3 becomes the tail of all chains.
    stop(world, 'n4')
    start(world, 'n4')
    world.balance = true
    runUntilStable(world)
    expect(world.balance, 'balancing has ended').toBe(false)
    // Site b has the tails of the four chains, and its servers n3 and n4 share them equally.
    const chainsWithTailN4 = [...world.chains.keys()].filter((chain) =>
      membersOf(world, chain)?.endsWith('n4'),
    )
    expect(chainsWithTailN4).toHaveLength(2)
    checkSites(world)
  })
})

describe('a lost site', () => {
  test('is replaced from the other sites, and gets its members and the head back', () => {
    const world = startWorld({ sites: 'aabbb', replicationFactor: 3, placement: 'a:2,b:1' })
    stop(world, 'n1', 'n2')
    expect(sitesOf(world, world.chains.get(C0)?.config).join('')).toBe('bbb')
    requireServing(world, 3)
    start(world, 'n1', 'n2')
    checkSites(world)
  })

  test('is reported to the operator', () => {
    const servers = ['n1', 'n2', 'n3'].map((id) => ({ ...server(id), site: 'a' }))
    const baseView = view({ servers, chain: config(5, 'n1 n2 n3') })
    const options = { ...baseView.options, placement: parsePlacement('a:2,b:1') }
    expect(planClusterChanges({ ...baseView, options }, newPlannerState()).misplaced[0]?.reason).toMatch(
      /^c0 has 0 of 1 members in site b: start a server with --site b/,
    )
  })
})

test.each(['', 'a', 'a:0', 'a:1,a:2', 'a:1,', ':1', 'a b:1', 'a:1.5', 'a:-1'])(
  'the malformed placement "%s" is refused',
  (text) => {
    expect(placementFromText(text)).toBeNull()
  },
)
