/**
 * Gives small clusters two or three lasting faults, in every combination and order. A fault is a *cut* link
 * between two servers, or a *condition* of one server, such as `dead`, `slow` or `full`. Each server gets one
 * condition at most, and the cluster one cut. After each fault, the manager's chains must be as good as the
 * best that an independent search reaches from the chains before the repair.
 *
 * In a layout, `servers` counts the servers, and `sites` has one letter for the site of each: n1, n2, ...
 */
import { expect, test } from 'vitest'
import { toServerIds } from '../../../protocol/chain-config.ts'
import { findBetterChain, flawsOf } from '../../../workbench/sim/rules/best-chain.ts'
import {
  CONDITIONS,
  type LastingFault,
  LastingFaultCluster,
  type Layout,
  type OldCopy,
} from './lasting-faults.ts'

/** Lets the manager react, and returns what is wrong with the result. */
function problemsAfter(cluster: LastingFaultCluster): string[] {
  const searches = cluster.configs.map((config) => {
    // A damaged member must leave first. It may then join again, like any other server.
    const start = toServerIds(config.members).filter((name) => !cluster.isDamaged(config, name))
    // `truth` describes the real faults, which the manager can only infer from reports.
    return { start, truth: cluster.truthOf(config) }
  })
  cluster.settle()

  const problems = cluster.configs.flatMap((config, i) => {
    const { start, truth } = searches[i] ?? expect.fail(`${config.chain} is a new chain`)
    // Skip a chain that had no working member left.
    if (!truth.working.some(({ name }) => start.some((one) => one === name))) return []

    const end = toServerIds(config.members)
    const [head, ...others] = end.map((name) => truth.working.find((one) => one.name === name))
    const hasBetterHead = head?.hasWrongClock && others.some((one) => one?.hasWrongClock === false)
    if (config.members.some((one) => one.leaving || !one.serving || cluster.isDamaged(config, one.server)))
      return `${config.chain} has a member that does not serve a whole copy`
    if (hasBetterHead) return `the head of ${config.chain} has a wrong clock`
    return findBetterChain(truth, start, end) ?? []
  })
  return problems.map((problem) => [problem, ...cluster.log].join('\n  '))
}

/** Lists every single fault that a cluster can get. */
function faultsOf({ servers }: Layout, { hasCuts }: { hasCuts: boolean }): LastingFault[] {
  const names = Array.from({ length: servers }, (_, i) => `n${i + 1}`)
  return names.flatMap((server, i) => [
    ...CONDITIONS.map((condition) => ({ server, condition })),
    ...(hasCuts ? names.slice(i + 1).map((other) => ({ cut: [server, other] as const })) : []),
  ])
}

/** Returns what a fault strikes. Each target gets one fault at most, and all links count as one target. */
const targetOf = (fault: LastingFault): string => ('cut' in fault ? 'link' : fault.server)

function areConditionsInServerOrder(faults: readonly LastingFault[]): boolean {
  if (faults.some((fault) => 'cut' in fault)) return false
  const servers = faults.map(targetOf)
  return [...servers].sort().every((server, i) => server === servers[i])
}

const PROBLEMS_SHOWN_MAX = 4
const CHAIN_OF_THREE = { chains: ['n1 n2 n3'], servers: 4 }
const CHAIN_OF_TWO = { chains: ['n1 n2'], servers: 3 }

test.each<[string, Layout, { faultsMax: number; hasCuts: boolean }]>([
  ['three members and a spare', CHAIN_OF_THREE, { faultsMax: 3, hasCuts: true }],
  ['two members and a spare', CHAIN_OF_TWO, { faultsMax: 3, hasCuts: true }],
  ['one member and two spares', { chains: ['n1'], servers: 3 }, { faultsMax: 2, hasCuts: true }],
  [
    'two sites with a spare each',
    { ...CHAIN_OF_THREE, servers: 5, sites: 'aabab' },
    { faultsMax: 2, hasCuts: false },
  ],
  ['two chains', { chains: ['n1 n2 n3', 'n2 n3 n4'], servers: 4 }, { faultsMax: 2, hasCuts: true }],
])('the manager finds the best chain: %s', { timeout: 600_000 }, (_, layout, { faultsMax, hasCuts }) => {
  const faults = faultsOf(layout, { hasCuts })
  const healthy = new LastingFaultCluster(layout)
  const problems: string[] = []
  const explored = new Set<string>()

  const exploreFrom = (cluster: LastingFaultCluster, earlier: readonly LastingFault[]) => {
    // Clusters with the same signature react alike, so only the first of them is explored.
    if (earlier.length === faultsMax || explored.has(cluster.signature)) return
    explored.add(cluster.signature)
    for (const fault of faults.filter((one) => !earlier.map(targetOf).includes(targetOf(one)))) {
      const all = [...earlier, fault]
      const next = cluster.with(fault)
      problems.push(...problemsAfter(next))
      // Also inject the faults of servers all at once. Their order is then irrelevant, so try only one order.
      if (all.length > 1 && areConditionsInServerOrder(all))
        problems.push(...problemsAfter(healthy.with(...all)))
      exploreFrom(next, all)
    }
  }

  exploreFrom(healthy, [])
  expect(problems.slice(0, PROBLEMS_SHOWN_MAX).join('\n'), `${problems.length} problems`).toBe('')
  // The exploration must have gone on from more states than there are single faults.
  expect(explored.size).toBeGreaterThan(faults.length)
})

/** Lists the servers that would be as good a member as the joiner, and lack less of the chain's data. */
function quickerJoiners(cluster: LastingFaultCluster): string[] {
  return cluster.configs.flatMap((config) => {
    const truth = cluster.truthOf(config)
    const joiner = config.joining?.server
    if (joiner === undefined) return []
    const members: string[] = toServerIds(config.members)
    const flawsWith = (name: string) => JSON.stringify(flawsOf(truth, [...members, name]))
    return truth.working
      .filter(({ name }) => !members.includes(name) && flawsWith(name) === flawsWith(joiner))
      .filter(({ name }) => cluster.lacks(config, name) < cluster.lacks(config, joiner))
      .map(({ name }) => [`${name} lacks less than ${joiner}`, ...cluster.log].join('\n  '))
  })
}

/**
 * The copies that returning servers have. `lacks` is the missing fraction of the chain's data. A copy that is
 * not whole is an interrupted snapshot.
 */
const OLD_COPIES: readonly OldCopy[] = [
  { lacks: 0.001, isWhole: true },
  { lacks: 0.2, isWhole: false },
  { lacks: 0.6, isWhole: true },
  { lacks: 1, isWhole: false },
]

test.each<[string, Layout, lost: string[]]>([
  ['one member is left', { ...CHAIN_OF_THREE, servers: 6 }, ['n2', 'n3']],
  ['two members are left', { ...CHAIN_OF_THREE, servers: 6 }, ['n3']],
  ['two sites', { ...CHAIN_OF_THREE, servers: 6, sites: 'aabbab' }, ['n3']],
  ['two chains', { chains: ['n1 n2 n3', 'n2 n3 n1'], servers: 6 }, ['n3']],
])('the joiner is the one that lacks the least data: %s', { timeout: 600_000 }, (_, layout, lost) => {
  const candidates = ['n4', 'n5', 'n6']
  // The members in `lost` stay dead. The candidates are dead at first, and return one by one.
  const deaths = [...lost, ...candidates].map((server) => ({ server, condition: 'dead' }) as const)
  // A further run for each of these conditions gives n5 a flaw, which may count for more than its copy.
  const faultsOfN5 = (['slow', 'clock', 'drain'] as const).map((condition) => [{ server: 'n5', condition }])
  const copiesExcept = (...taken: OldCopy[]) => OLD_COPIES.filter((copy) => !taken.includes(copy))
  // Every way to give the three candidates three different copies.
  const assignments = OLD_COPIES.flatMap((n4) =>
    copiesExcept(n4).flatMap((n5) => copiesExcept(n4, n5).map((n6) => ({ n4, n5, n6 }))),
  )

  for (const oldCopies of assignments)
    for (const faults of [[], ...faultsOfN5]) {
      const cluster = new LastingFaultCluster({ ...layout, oldCopies }).with(...deaths, ...faults)
      // No joiner catches up meanwhile, so each returning candidate competes with the current joiner.
      cluster.areCopiesPaused = true
      for (const name of candidates) {
        cluster.revive(name)
        cluster.settle()
        expect(cluster.configs.map(({ joining }) => joining)).not.toContain(null)
        expect(quickerJoiners(cluster)).toEqual([])
      }
      cluster.areCopiesPaused = false
      expect(problemsAfter(cluster)).toEqual([])
    }
})

test('the search notices a chain that is worse than it needs to be', () => {
  const cluster = new LastingFaultCluster(CHAIN_OF_TWO).with({ server: 'n2', condition: 'full' })
  // The manager does not run, so the chain ends as it has started.
  const members = ['n1', 'n2']
  const [found] = cluster.configs.map((config) => findBetterChain(cluster.truthOf(config), members, members))
  expect(found).toBe('n1 n2 refuses writes, although n1 n3 could be the chain')
})
