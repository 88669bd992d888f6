/**
 * Tests the nemesis, which injects the faults of a plan into a simulated cluster. An *action* of a plan is a
 * fault with its time and its kind.
 */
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
  type FaultTargetSelector,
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
function planOf(kind: FaultKind): FaultPlan {
  const seed = 4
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
const withFaults = (plan: FaultPlan, ...faults: { atMs: number; fault: Fault }[]): FaultPlan => ({
  ...plan,
  actions: faults.map(({ atMs, fault }) => ({ kind: 'crash', atMs, fault })),
})

const processNamed = (name: string): FaultTargetSelector => ({ role: 'process', name })
const crash = (target: FaultTargetSelector, { downMs }: { downMs: number }): Fault => ({
  type: 'crash',
  targets: [target],
  downMs: [downMs],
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

describe('plans with several faults', () => {
  test('a process restarts when the last of its crashes has ended', async () => {
    const plan = withFaults(
      planOf('crash'),
      { atMs: 1_000, fault: crash(processNamed('n4'), { downMs: 3_000 }) },
      { atMs: 2_000, fault: crash(processNamed('n4'), { downMs: 500 }) },
    )
    const { cluster } = await startWithFaults(plan)
    // The second crash ends at 2.5 s, and the first at 4 s.
    await cluster.runForSeconds(3.9)
    expect(cluster.process('n4')?.alive).toBe(false)
    await cluster.runForSeconds(0.2)
    expect(cluster.process('n4')?.alive).toBe(true)
  })

  test('a crash of a head hits that server, and is skipped if the chain does not exist', async () => {
    const plan = withFaults(
      planOf('crash'),
      { atMs: 0, fault: crash({ role: 'head', chain: 'c9' }, { downMs: 50_000 }) }, // there is only c0
      { atMs: 3_000, fault: crash({ role: 'head', chain: 'c0' }, { downMs: 50_000 }) },
    )
    const { cluster } = await startWithFaults(plan)
    await cluster.runForSeconds(2.9)
    const head = cluster.config('c0')?.members[0]?.server ?? ''
    expect(SERVERS.every((name) => cluster.process(name)?.alive)).toBe(true)
    await cluster.runForSeconds(0.2)
    expect(SERVERS.filter((name) => !cluster.process(name)?.alive)).toEqual([head])
  })

  test('a corrupt coordinator that is emptied while another is down gets replaced', async () => {
    const follower = { role: 'follower' } as const
    const plan = withFaults(
      planOf('bit-rot'),
      { atMs: 2_000, fault: crash(follower, { downMs: 60_000 }) },
      // This hits the follower that still runs. After `downMs`, the operator empties its disk.
      { atMs: 3_900, fault: { type: 'bit-rot', target: follower, downMs: 3_000 } },
    )
    const { cluster, nemesis, traceLines } = await startWithFaults(plan)
    const hasLine = (text: string) => traceLines.some((line) => line.includes(text))
    expect(await cluster.until(() => hasLine('the operator replaces'))).toBe(true)
    // The emptied coordinator has forgotten its votes and entries, so it is not admitted under its old id.
    expect(
      cluster.coordinators.filter(({ member }) => member?.status().admission === 'refused'),
    ).toHaveLength(1)
    nemesis.heal()
    expect(await cluster.until(() => nemesis.isHealed && cluster.isWhole)).toBe(true)
    const memberIds: string[] = cluster.observer.raft.members.map(({ id }) => id)
    expect(memberIds).toHaveLength(COORDINATORS.length)
    expect(memberIds.filter((id) => !COORDINATORS.includes(id))).toEqual(['coordinator-4'])
    cluster.observer.checkWholeState()
  })

  test('bit rot spares the servers that may hold the only intact copy of a chain', async () => {
    // Three of the four servers crash. While they are down, bit rot is planned for all four.
    const crashes = ['n1', 'n2', 'n3'].map((name) => ({
      atMs: 4_000,
      fault: crash(processNamed(name), { downMs: 60_000 }),
    }))
    const bitRot = (name: string): Fault => ({ type: 'bit-rot', target: processNamed(name), downMs: 3_000 })
    const bitRots = SERVERS.map((name) => ({ atMs: 9_000, fault: bitRot(name) }))
    const plan = withFaults(planOf('bit-rot'), ...crashes, ...bitRots)
    const { cluster, nemesis, traceLines } = await startWithFaults(plan)
    await cluster.runForSeconds(16)
    nemesis.heal()
    expect(await cluster.until(() => nemesis.isHealed && cluster.isWhole)).toBe(true)
    // The nemesis writes this line for each server that it spares.
    expect(traceLines.filter((line) => line.includes('the fault skips')).length).toBeGreaterThan(1)
    cluster.observer.checkWholeState()
  })
})
