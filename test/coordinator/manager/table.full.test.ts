/**
 * Gives small clusters every combination of lasting faults, in every order. After each fault, the manager's
 * chains must be as good as the best that an independent search reaches from where that fault found them.
 */
import { expect, test } from 'vitest'
import { toServerIds } from '../../../protocol/chain-config.ts'
import { findBetterChain } from '../../../sim/rules/best-chain.ts'
import { CONDITIONS, type LastingFault, LastingFaultCluster, type Layout } from './lasting-faults.ts'

/** Lets the manager react, and returns what is wrong with the result. */
function problemsAfter(cluster: LastingFaultCluster): string[] {
  const searches = cluster.configs.map((config) => {
    // A damaged member must leave first. It may then join again, like any other server.
    const start = toServerIds(config.members).filter((name) => !cluster.isDamaged(config, name))
    return { start, truth: cluster.truthOf(config) }
  })
  cluster.settle()
  const problems = cluster.configs.flatMap((config, i) => {
    const { start = [], truth } = searches[i] ?? {}
    if (!truth?.working.some(({ name }) => start.some((one) => one === name))) return []
    const end = toServerIds(config.members)
    const clocks = end.map((name) => truth.working.find((one) => one.name === name)?.hasWrongClock)
    if (config.members.some((one) => one.leaving || !one.serving || cluster.isDamaged(config, one.server)))
      return `${config.chain} has a member that does not serve a whole copy`
    if (clocks[0] && clocks.includes(false)) return `the head of ${config.chain} has a wrong clock`
    return findBetterChain(truth, start, end) ?? []
  })
  return problems.map((problem) => [problem, ...cluster.log].join('\n  '))
}

function faultsOf({ servers }: Layout, hasCuts: boolean): LastingFault[] {
  const names = Array.from({ length: servers }, (_, i) => `n${i + 1}`)
  return names.flatMap((server, i) => [
    ...CONDITIONS.map((condition) => ({ server, condition })),
    ...(hasCuts ? names.slice(i + 1).map((other) => ({ cut: [server, other] as const })) : []),
  ])
}

/** A server gets one condition, and a cluster one cut link. */
const targetOf = (fault: LastingFault): string => ('cut' in fault ? 'link' : fault.server)

const THREE = { chains: ['n1 n2 n3'], servers: 4 }
const TWO = { chains: ['n1 n2'], servers: 3 }

test.each<[string, Layout, faultsMax: number, hasCuts: boolean]>([
  ['three members and a spare', THREE, 3, true],
  ['two members and a spare', TWO, 3, true],
  ['one member and two spares', { chains: ['n1'], servers: 3 }, 2, true],
  ['two sites with a spare each', { ...THREE, servers: 5, sites: 'aabab' }, 2, false],
  ['two chains', { chains: ['n1 n2 n3', 'n2 n3 n4'], servers: 4 }, 2, true],
])('the manager finds the best chain: %s', { timeout: 600_000 }, (_, layout, faultsMax, hasCuts) => {
  const faults = faultsOf(layout, hasCuts)
  const healthy = new LastingFaultCluster(layout)
  const problems: string[] = []
  const explored = new Set<string>()
  const goOn = (cluster: LastingFaultCluster, earlier: readonly LastingFault[]) => {
    if (earlier.length === faultsMax || explored.has(cluster.signature)) return
    explored.add(cluster.signature)
    for (const fault of faults.filter((one) => !earlier.map(targetOf).includes(targetOf(one)))) {
      const [all, next] = [[...earlier, fault], cluster.with(fault)]
      problems.push(...problemsAfter(next))
      // Conditions of servers also strike all at once, which needs only one of their orders.
      const isFirstOrder = all.every(
        (one, i) => 'server' in one && targetOf(one) > (all.map(targetOf)[i - 1] ?? ''),
      )
      if (all.length > 1 && isFirstOrder) problems.push(...problemsAfter(healthy.with(...all)))
      goOn(next, all)
    }
  }
  goOn(healthy, [])
  expect(problems.slice(0, 4).join('\n'), `${problems.length} problems`).toBe('')
  expect(explored.size).toBeGreaterThan(faults.length)
})

test('the search notices a chain that is worse than it needs to be', () => {
  const cluster = new LastingFaultCluster(TWO).with({ server: 'n2', condition: 'full' })
  const [found] = cluster.configs.map((config) =>
    findBetterChain(cluster.truthOf(config), ['n1', 'n2'], ['n1', 'n2']),
  )
  expect(found).toBe('n1 n2 refuses writes, although n1 n3 could be the chain')
})
