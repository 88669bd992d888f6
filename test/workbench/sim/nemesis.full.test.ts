/** Tests the nemesis, which injects the faults of a plan into a simulated cluster. */
import { describe, expect, test } from 'vitest'
import { SimCluster } from '../../../workbench/sim/cluster.ts'
import { createClusterFaults } from '../../../workbench/sim/cluster-faults.ts'
import { generateFaultPlan } from '../../../workbench/sim/faults/generate-plan.ts'
import {
  CLIENT_CACHE_FAULT_KINDS,
  DEFAULT_FAULT_KINDS,
  type FaultKind,
} from '../../../workbench/sim/faults/kinds.ts'
import { Nemesis } from '../../../workbench/sim/faults/nemesis.ts'
import {
  describeScheduledFault,
  type Fault,
  type FaultPlan,
  guaranteesUnderFaultPlan,
} from '../../../workbench/sim/faults/plan.ts'
import { Rng } from '../../../workbench/sim/kernel/rng.ts'
import { HashedEventTrace } from '../../../workbench/sim/kernel/trace.ts'

const SESSION_TIMEOUT_MS = 2_000
const COORDINATORS = ['coordinator-1', 'coordinator-2', 'coordinator-3']
const SERVERS = ['n1', 'n2', 'n3', 'n4']
const CHAINS = ['c0']

/** Starts a cluster, and then the fault plan. `traceLines` collects the trace of the nemesis. */
async function startWithFaults(plan: FaultPlan) {
  const traceLines: string[] = []
  const needsCaches = plan.kinds.some((kind) => CLIENT_CACHE_FAULT_KINDS.includes(kind))
  const cluster = new SimCluster({
    rng: new Rng(plan.seed),
    environment: plan.environment,
    leasesHold: guaranteesUnderFaultPlan(plan).leasesHold,
    trace: new HashedEventTrace((_, who, what) => {
      if (who === 'nemesis') traceLines.push(what)
    }),
    shape: {
      coordinators: 3,
      servers: 4,
      clients: plan.clients,
      cachingClients: needsCaches ? 1 : 0,
      sessionTimeoutMs: SESSION_TIMEOUT_MS,
    },
  })
  expect(await cluster.begin()).toBe(true)
  const nemesis = new Nemesis(createClusterFaults(cluster), plan)
  nemesis.begin()
  return { cluster, nemesis, traceLines }
}

/** Builds a plan from the first faults of one kind that a seed draws, one every 1.5 seconds. */
function planOf(kind: FaultKind, seed = 4): FaultPlan {
  const plan = generateFaultPlan(new Rng(seed).fork('faults'), {
    seed,
    durationMs: 400_000,
    coordinators: COORDINATORS,
    servers: SERVERS,
    clients: 1,
    chains: CHAINS,
    sessionTimeoutMs: SESSION_TIMEOUT_MS,
    clientsCache: CLIENT_CACHE_FAULT_KINDS.includes(kind), // these faults need a client that caches
    kinds: [kind],
    everyKind: true,
  })
  // `node-set-back` happens only once in a run, and only after another node has been absent for a while.
  const [count, durationMs] = kind === 'node-set-back' ? [1, 20_000] : [3, 7_000]
  const actions = plan.actions.slice(0, count).map((action, i) => ({ ...action, atMs: 2_000 + 1_500 * i }))
  const environment = { ...plan.environment, latencyUs: [100, 500], fsyncUs: [100, 1_000] } as const
  return { ...plan, durationMs, actions, environment }
}

/** Replaces the actions of a plan. Their `kind` is only a label here. */
const withFaults = (plan: FaultPlan, ...faults: [atMs: number, fault: Fault][]): FaultPlan => ({
  ...plan,
  actions: faults.map(([atMs, fault]) => ({ kind: 'crash', atMs, fault })),
})

describe('each kind of fault', () => {
  test.each(DEFAULT_FAULT_KINDS)(
    '%s is injected, violates no guarantee, and is gone after healing',
    async (kind) => {
      const plan = planOf(kind)
      const { cluster, nemesis, traceLines } = await startWithFaults(plan)
      await cluster.runForSeconds(plan.durationMs / 1000)
      expect(cluster.failure).toBeNull()
      expect(plan.actions.length).toBeGreaterThan(0)
      for (const action of plan.actions) expect(traceLines).toContain(describeScheduledFault(action))
      nemesis.heal()
      expect(await cluster.until(() => nemesis.isHealed && cluster.isWhole)).toBe(true)
      cluster.observer.checkWholeState()
      for (const name of [...COORDINATORS, ...SERVERS, 'client-1']) {
        expect(cluster.process(name)?.alive, name).toBe(true)
        expect(cluster.process(name)?.paused, name).toBe(false)
      }
      expect(cluster.observer.chains.committed('c0').last).toBeGreaterThan(0)
    },
  )
})

describe('faults that overlap', () => {
  test('a process restarts when the last of its crashes has ended', async () => {
    const crashFault = (ms: number): Fault => ({
      type: 'crash',
      targets: [{ role: 'process', name: 'n4' }],
      downMs: [ms],
    })
    const plan = withFaults(planOf('crash'), [1_000, crashFault(3_000)], [2_000, crashFault(500)])
    const { cluster } = await startWithFaults(plan)
    // The second crash ends at 2.5 s, and the first at 4 s.
    await cluster.runForSeconds(3.9)
    expect(cluster.process('n4')?.alive).toBe(false)
    await cluster.runForSeconds(0.2)
    expect(cluster.process('n4')?.alive).toBe(true)
  })

  test('a symbolic target is resolved when its fault begins, and nothing happens if no process matches', async () => {
    const plan = withFaults(
      planOf('crash'),
      [0, { type: 'crash', targets: [{ role: 'head', chain: 'c9' }], downMs: [50_000] }],
      [3_000, { type: 'crash', targets: [{ role: 'head', chain: 'c0' }], downMs: [50_000] }],
    )
    const { cluster } = await startWithFaults(plan)
    await cluster.runForSeconds(2.9)
    const head = cluster.config('c0')?.members[0]?.server ?? ''
    expect(SERVERS.every((name) => cluster.process(name)?.alive)).toBe(true)
    await cluster.runForSeconds(0.2)
    expect(SERVERS.filter((name) => !cluster.process(name)?.alive)).toEqual([head])
  })

  test('a corrupt coordinator is emptied while another is down, and then replaced under a new id', async () => {
    const follower = { role: 'follower' } as const
    const plan = withFaults(
      planOf('bit-rot'),
      [2_000, { type: 'crash', targets: [follower], downMs: [60_000] }],
      [3_900, { type: 'bit-rot', target: follower, downMs: 3_000 }],
    )
    const { cluster, nemesis, traceLines } = await startWithFaults(plan)
    const hasLine = (text: string) => traceLines.some((line) => line.includes(text))
    expect(await cluster.until(() => hasLine('the operator replaces'))).toBe(true)
    expect(
      cluster.coordinators.filter(({ member }) => member?.status().admission === 'refused'),
    ).toHaveLength(1)
    nemesis.heal()
    expect(await cluster.until(() => nemesis.isHealed && cluster.isWhole)).toBe(true)
    // Two of the three members have stayed, and the third has a new name.
    expect(cluster.observer.raft.members.map(({ id }) => id).slice(2)).toEqual(['coordinator-4'])
    cluster.observer.checkWholeState()
  })

  test('the last server that holds a chain is spared by bit rot', async () => {
    const crashFault = (name: string): Fault => ({
      type: 'crash',
      targets: [{ role: 'process', name }],
      downMs: [60_000],
    })
    const bitRotFaults = SERVERS.map((name): [number, Fault] => [
      9_000,
      { type: 'bit-rot', target: { role: 'process', name }, downMs: 3_000 },
    ])
    const plan = withFaults(
      planOf('bit-rot'),
      [4_000, crashFault('n1')],
      [4_000, crashFault('n2')],
      [4_000, crashFault('n3')],
      ...bitRotFaults,
    )
    const { cluster, nemesis, traceLines } = await startWithFaults(plan)
    await cluster.runForSeconds(16)
    nemesis.heal()
    expect(await cluster.until(() => nemesis.isHealed && cluster.isWhole)).toBe(true)
    expect(traceLines.filter((line) => line.includes('the fault skips')).length).toBeGreaterThan(1)
    cluster.observer.checkWholeState()
  })
})
