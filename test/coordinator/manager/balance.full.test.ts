/**
 * Tests balancing in a simulated cluster (`World`). Its servers n1, n2 and so on are spread over three zones,
 * and `world.wanted` is its replication factor. A *move* replaces a member of a chain, or changes its head.
 * The manager balances by itself while `world.autoBalance` is set, and on an operator's order (`balance`).
 */
import { expect, test } from 'vitest'
import { type ChainConfig, servingMembers } from '../../../protocol/chain-config.ts'
import { Rng } from '../../../workbench/sim/kernel/rng.ts'
import { World } from './world.ts'

const SEED_COUNT = 60
// In one round, 250 ms pass, every server follows its configurations, and the manager plans once.
const STABILIZE_ROUNDS = 60
const REJOIN_ROUNDS = 40
const ROUNDS_MAX = 600
/** After this many rounds without a move, the manager is considered finished. */
const QUIET_ROUNDS = 25

const configsOf = (world: World): ChainConfig[] =>
  [...world.chains.values()].flatMap(({ config }) => config ?? [])

/** Prints the members of each chain, head first: `n1>n2 n2>n3` describes two chains of two members. */
const layoutOf = (world: World) =>
  configsOf(world)
    .map(({ members }) => members.map(({ server }) => server).join('>'))
    .join(' ')

const isStable = ({ members, joining, yielding }: ChainConfig) =>
  joining === null && !yielding && members.every(({ serving, leaving }) => serving && !leaving)

/** Counts, over all chains, the members whose zone an earlier member of the same chain has too. */
const sharedZones = (world: World) =>
  configsOf(world).reduce((sum, { members }) => {
    const zones = new Set(members.map(({ server }) => world.server(server)?.zone))
    return sum + members.length - zones.size
  }, 0)

function restart(world: World, server: World['servers'][number]): void {
  world.crash(server)
  world.expire(server)
  world.register(server)
}

function runRounds(world: World, count: number): void {
  for (let i = 0; i < count; i++) world.healthyRound()
}

/**
 * Creates an unbalanced cluster: its chains are created before all servers have registered. For half of the
 * seeds, the early servers then restart one by one, as in an upgrade.
 */
function unbalancedWorld(seed: number): World {
  const rng = new Rng(seed)
  const serverCount = 3 + rng.below(5)
  const world = new World({
    seed,
    serverCount,
    chainCount: 1 + rng.below(8),
    replicationFactor: 1 + rng.below(3),
  })

  const earlyServers = world.servers.slice(0, world.wanted + rng.below(serverCount - world.wanted + 1))
  for (const server of earlyServers) world.register(server)
  runRounds(world, STABILIZE_ROUNDS)
  if (rng.below(2) === 0)
    for (const server of earlyServers) {
      restart(world, server)
      runRounds(world, REJOIN_ROUNDS)
    }
  for (const server of world.servers) if (!earlyServers.includes(server)) world.register(server)
  runRounds(world, STABILIZE_ROUNDS)
  return world
}

/**
 * Runs until nothing moves, and returns every stable layout of the chains, in order. Meanwhile it asserts
 * that one chain changes at a time, that each keeps `servingMin` serving members, and that no move makes
 * more members share a zone.
 */
function runUntilBalanced(world: World, { servingMin }: { servingMin: number }): string[] {
  const layouts = [layoutOf(world)]
  let sharedBefore = sharedZones(world)
  for (let round = 0, quiet = 0; quiet < QUIET_ROUNDS; round++) {
    if (round > ROUNDS_MAX)
      throw new Error(`still moving after ${round} rounds: ${layouts.slice(-6).join(' | ')}`)
    world.healthyRound()

    const configs = configsOf(world)
    const changing = configs.filter((config) => !isStable(config) || config.members.length !== world.wanted)
    expect(changing.length, 'one move at a time').toBeLessThanOrEqual(1)
    for (const config of configs) {
      const serving = servingMembers(config).filter(({ leaving }) => !leaving).length
      expect(serving, JSON.stringify(config)).toBeGreaterThanOrEqual(servingMin)
    }

    const isMoving = changing.length > 0
    quiet = !isMoving && layoutOf(world) === layouts.at(-1) ? quiet + 1 : 0
    if (isMoving || layoutOf(world) === layouts.at(-1)) continue
    expect(sharedZones(world), 'members that share a zone').toBeLessThanOrEqual(sharedBefore)
    sharedBefore = sharedZones(world)
    layouts.push(layoutOf(world))
  }
  return layouts
}

/**
 * Measures how unevenly a role, such as head, is spread over the servers. `pick` returns the servers that
 * have the role in one chain. The result is the highest count of any server minus the lowest.
 */
function imbalance(world: World, pick: (config: ChainConfig) => readonly (string | undefined)[]): number {
  const all = configsOf(world).flatMap(pick)
  const counts = world.servers.map(({ id }) => all.filter((server) => server === id).length)
  return Math.max(...counts) - Math.min(...counts)
}

const headImbalance = (world: World) => imbalance(world, ({ members }) => [members[0]?.server])
const memberImbalance = (world: World) =>
  imbalance(world, ({ members }) => members.map(({ server }) => server))

test('balancing ends, repeats no layout, and reduces neither the spread over zones nor the serving members', () => {
  let moveCount = 0
  for (let seed = 1; seed <= SEED_COUNT; seed++) {
    try {
      const world = unbalancedWorld(seed)
      const servingMin = world.wanted
      // With every second seed, the chains have different sizes, from 0 to 9 GB.
      if (seed % 2 === 0) for (const chain of world.chains.keys()) world.bytes[chain] = world.draw(10) * 1e9
      world.autoBalance = true
      const automaticLayouts = runUntilBalanced(world, { servingMin })
      world.autoBalance = false
      // An operator orders a balance. The manager clears this flag when it has finished.
      world.balance = true
      const orderedLayouts = runUntilBalanced(world, { servingMin })
      expect(world.balance, 'the order has ended').toBe(false)
      for (const layouts of [automaticLayouts, orderedLayouts])
        expect(new Set(layouts).size).toBe(layouts.length)
      // Both lists begin with the layout from before their first move.
      moveCount += automaticLayouts.length + orderedLayouts.length - 2
    } catch (error) {
      throw new Error(`seed ${seed}: ${error instanceof Error ? error.message : error}`, { cause: error })
    }
  }
  // The seeds must have given the manager work: more than one move each, on average.
  expect(moveCount).toBeGreaterThan(SEED_COUNT)
})

test.each([
  { name: 'an order to balance', flag: 'balance' },
  { name: 'automatic balancing', flag: 'autoBalance' },
] as const)('$name spreads heads again after a rolling upgrade', ({ flag }) => {
  const world = new World({ seed: 7, serverCount: 6, chainCount: 4, replicationFactor: 3 })
  // Three servers get all 12 members. Three more arrive, and balancing leaves two members on each.
  for (const server of world.servers.slice(0, 3)) world.register(server)
  runRounds(world, STABILIZE_ROUNDS)
  for (const server of world.servers.slice(3)) world.register(server)
  world.autoBalance = true
  runUntilBalanced(world, { servingMin: 3 })
  expect(memberImbalance(world)).toBe(0)
  world.autoBalance = false

  // A restarted server joins at the tail, so the heads gather on the servers that have restarted first.
  for (const server of world.servers) {
    restart(world, server)
    runRounds(world, STABILIZE_ROUNDS)
  }
  expect(headImbalance(world)).toBeGreaterThan(1)
  world[flag] = true
  runUntilBalanced(world, { servingMin: 3 })
  // Four heads cannot be spread more evenly over six servers.
  expect(headImbalance(world)).toBeLessThanOrEqual(1)
})

test('automatic balancing spreads the heads without a spare, and all members go on serving', () => {
  const world = new World({ seed: 7, serverCount: 3, chainCount: 3, replicationFactor: 3 })
  for (const server of world.servers) world.register(server)
  runRounds(world, STABILIZE_ROUNDS)
  for (const server of world.servers) {
    restart(world, server)
    runRounds(world, STABILIZE_ROUNDS)
  }
  // After the restarts, n1 is the head of all three chains.
  world.autoBalance = true
  const [layoutBefore] = runUntilBalanced(world, { servingMin: 3 })
  expect(layoutBefore).toBe('n1>n2>n3 n1>n2>n3 n1>n2>n3')
  expect(headImbalance(world)).toBe(0)
})

// Each chain has one member. At first, c0 and c2 are on n1, and c1 is on n2.
const FIRST_LAYOUT = 'n1 n2 n1'
const WITH_C0_ON_N2 = 'n2 n2 n1'

test.each([
  ['large chains on one server are separated', { c0: 9e9, c1: 1e9, c2: 9e9 }, [FIRST_LAYOUT, WITH_C0_ON_N2]],
  ['chains of about one size stay', { c0: 9e9, c1: 8e9, c2: 9e9 }, [FIRST_LAYOUT]],
  ['small chains stay', { c0: 9e6, c1: 1e6, c2: 9e6 }, [FIRST_LAYOUT]],
])('if no move can balance the numbers of members, balancing goes by bytes: %s', (_, bytes, layouts) => {
  const world = new World({ seed: 7, serverCount: 2, chainCount: 3, replicationFactor: 1 })
  for (const server of world.servers) world.register(server)
  runRounds(world, STABILIZE_ROUNDS)
  world.bytes = bytes
  world.autoBalance = true
  expect(runUntilBalanced(world, { servingMin: 1 })).toEqual(layouts)
})
