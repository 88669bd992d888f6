/**
 * Tests the schedule of an experiment, with fakes in place of systems and load generators.
 *
 * A point is one combination of parameters. A side is a contender or the control, which repeats the first
 * contender and is written with a star: `craq*`. A slice is one measurement of one side at one point. A start
 * is one repetition on fresh clusters. A stage is the work that is done on one cluster. The relay is the
 * process that delays links.
 */
import { mkdtempSync, readdirSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { expect, onTestFinished, test } from 'vitest'
import type { ExperimentDescription } from '../../../workbench/compare/description/description.ts'
import { buildExperiment } from '../../../workbench/compare/description/experiment.ts'
import type { LoadGenerator } from '../../../workbench/compare/load/load-generator.ts'
import type { LoadSpec } from '../../../workbench/compare/load/load-spec.ts'
import type { LoadTargetSpec } from '../../../workbench/compare/load/target.ts'
import { measureExperimentOnSystems } from '../../../workbench/compare/measure/measure.ts'
import { planMeasurementStages } from '../../../workbench/compare/measure/plan.ts'
import type { SystemUnderTest } from '../../../workbench/compare/systems/system.ts'
import { keptResults, sideOf } from './kept-results.ts'

interface FakeCluster {
  readonly name: string
  /** The number of clusters and load generators that were running when this cluster started. */
  readonly othersRunning: number
  members: string[]
  /** The servers that the relay currently treats as `n1`, `n2` and so on. */
  linked: readonly string[]
  isDelayed: boolean
  readonly filledValueSizes: number[]
  isStopped: boolean
  loadCount: number
}

interface FakeBehavior {
  readonly missing?: string
  readonly failsToStart?: string
  /** Called for each load after the warm-up. */
  onLoad?(cluster: FakeCluster, stop: AbortController): void
  /** The rate of a cluster's nth load. Default: 1. */
  rateOf?(cluster: FakeCluster, n: number): number
}

const FIGURES = { perSecond: 1, errors: 0, all: null, reads: null, writes: null, timeline: null }
const DEFAULT_DESCRIPTION = { protocols: ['craq', 'raft'], starts: 1, rounds: 2, warmUp: 1 }

const isWarmUp = (load: LoadSpec) => load.leadInMs === 0

/** The state that the fakes of one experiment share. */
interface FakeWorld {
  readonly behavior: FakeBehavior
  readonly stop: AbortController
  readonly clusters: FakeCluster[]
  readonly loads: { load: LoadSpec; isDelayed: boolean }[]
  readonly runningGenerators: Set<LoadGenerator>
}

const fakeSystem = (name: string, { behavior, clusters, runningGenerators }: FakeWorld): SystemUnderTest => ({
  refusal: ({ replicas }) => (name === 'etcd' && replicas === 2 ? 'it needs an odd number' : null),
  missing: async () => (name === behavior.missing ? 'not installed' : null),
  async start({ replicas }) {
    if (name === behavior.failsToStart) throw new Error('no port')
    const othersRunning = clusters.filter(({ isStopped }) => !isStopped).length + runningGenerators.size
    const members = ['a', 'b', 'c'].slice(0, replicas)
    const cluster: FakeCluster = {
      name,
      othersRunning,
      members,
      linked: [],
      isDelayed: false,
      filledValueSizes: [],
      isStopped: false,
      loadCount: 0,
    }
    // The target's bucket name carries the cluster's index, so that the fake generator can find the
    // cluster.
    const bucket = String(clusters.length)
    clusters.push(cluster)
    return {
      record: { kind: 'peer', version: '', replicas, durability: '', flags: [], client: '' },
      servers: [],
      members: async () => cluster.members,
      target: () => ({ kind: 'jetstream', endpoints: [], bucket }),
      links: {
        pid: 0,
        setNetwork: async ({ links }, linked) => {
          cluster.linked = linked
          cluster.isDelayed = links.length > 0
        },
      },
      stop: async () => {
        cluster.isStopped = true
      },
    }
  },
})

function startFakeGenerator({
  behavior,
  stop,
  clusters,
  loads,
  runningGenerators,
}: FakeWorld): LoadGenerator {
  const clusterOf = ([client]: readonly LoadTargetSpec[]) => {
    const cluster = client?.kind === 'jetstream' ? clusters[Number(client.bucket)] : undefined
    if (cluster === undefined || cluster.isStopped) throw new Error('the cluster does not run')
    return cluster
  }
  const generator: LoadGenerator = {
    async fill(clients, { valueBytes }) {
      clusterOf(clients).filledValueSizes.push(valueBytes)
    },
    async run(clients, load) {
      const cluster = clusterOf(clients)
      loads.push({ load, isDelayed: cluster.isDelayed })
      if (!isWarmUp(load)) behavior.onLoad?.(cluster, stop)
      const perSecond = behavior.rateOf?.(cluster, cluster.loadCount) ?? 1
      cluster.loadCount++
      return {
        figures: { ...FIGURES, perSecond },
        succeeded: 1,
        unanswered: 0,
        firstError: null,
        cpuShare: 0,
      }
    },
    async end() {
      runningGenerators.delete(generator)
    },
  }
  runningGenerators.add(generator)
  return generator
}

/** Runs an experiment on fakes, and checks that it leaves no cluster, generator or file behind. */
async function run(description: ExperimentDescription, behavior: FakeBehavior = {}) {
  const directory = mkdtempSync(join(tmpdir(), 'measure-'))
  onTestFinished(() => rmSync(directory, { recursive: true }))
  const world: FakeWorld = {
    behavior,
    stop: new AbortController(),
    clusters: [],
    loads: [],
    runningGenerators: new Set(),
  }
  const { stop, clusters, loads } = world
  const results = keptResults()
  const experiment = buildExperiment({ ...DEFAULT_DESCRIPTION, ...description })
  const { recorder } = results

  const error = await measureExperimentOnSystems({
    experiment,
    directory,
    recorder,
    signal: stop.signal,
    systemOf: ({ name }) => fakeSystem(name, world),
    startGenerator: () => startFakeGenerator(world),
  }).catch((thrown: unknown) => thrown)

  expect(clusters.filter(({ isStopped }) => !isStopped)).toEqual([])
  expect(world.runningGenerators.size).toBe(0)
  expect(readdirSync(directory)).toEqual([])
  return { ...results, clusters, loads, error }
}

/** Returns each stage with the indexes of its points, and with the names of its sides joined by `+`. */
function plan(description: ExperimentDescription) {
  const experiment = buildExperiment({ ...DEFAULT_DESCRIPTION, ...description })
  return planMeasurementStages(experiment, () => true).map(({ points, sides }) => ({
    points: points.map((point) => experiment.points.indexOf(point)),
    sides: sides.map(({ contender }) => contender.name).join('+'),
  }))
}

/** Returns the points of each stage that measures Raft. */
const pointsOfStages = (description: ExperimentDescription) =>
  plan(description)
    .filter(({ sides }) => sides === 'raft')
    .map(({ points }) => points)

test('each system runs alone, in an order that changes, and the control is a system of its own', async () => {
  const { slices, clusters } = await run({ starts: 2 })
  // Each of the two starts has three clusters, and each cluster is measured in two rounds.
  expect(clusters).toMatchObject(Array(2 * 3).fill({ othersRunning: 0 }))
  expect(slices.map(sideOf).join(' ')).toBe('craq craq raft raft craq* craq* raft raft craq craq craq* craq*')
})

test('the reports of progress lie between 0 and 1, and end at 1', async () => {
  const { shares } = await run({ starts: 2 })
  expect(shares.at(-1)).toBe(1)
  expect(shares.filter((share) => !(share >= 0 && share <= 1))).toEqual([])
})

test('points share a stage if they need the same cluster, and every second start takes them backwards', () => {
  const stages = pointsOfStages({ replicas: [1, 3], rate: [10, 20], vary: 'rate', starts: 2 })
  // The points 0 and 1 are the two rates with one replica, and 2 and 3 are those with three.
  expect(stages).toEqual([
    [0, 1],
    [2, 3],
    [1, 0],
    [3, 2],
  ])
})

test('a case without delays has a stage of its own, so that it does not pass the relay', () => {
  const stages = pointsOfStages({ cases: [{ name: 'near' }, { name: 'far', delay: [0, 40] }] })
  // Point 0 is the near case. The points 1 and 2 are the two delays of the far case.
  expect(stages).toEqual([[0], [1, 2]])
})

test('a delay of 0 in a list of delays shares its stage with the others', () => {
  // There is one stage for each number of replicas.
  expect(pointsOfStages({ delay: [0, 40], replicas: [1, 3], vary: 'replicas' })).toHaveLength(2)
})

test('read modes of one protocol share a cluster', () => {
  const protocols = ['raft-lease', 'raft-followers']
  // The second stage is that of the control.
  expect(plan({ protocols }).map(({ sides }) => sides)).toEqual(['raft-lease+raft-followers', 'raft-lease'])
})

test('a kill comes last in its stage, a slow replica gets another stage, and no sides share a cluster', () => {
  const protocols = ['raft-lease', 'raft-followers']
  const cases = [{ name: 'kill', kill: ['n1@1s'] }, { name: 'slow', slow: ['n2=2x'] }, { name: 'calm' }]
  const [kill, slow, calm] = [0, 1, 2]
  const control = 'raft-lease'
  const allSides = [...protocols, control]
  expect(plan({ protocols, cases })).toEqual([
    ...allSides.map((sides) => ({ points: [calm, kill], sides })),
    ...allSides.map((sides) => ({ points: [slow], sides })),
  ])
})

test('a point with faults gets one slice', async () => {
  expect((await run({ kill: ['n1@1s'] })).slices.map(sideOf)).toEqual(['craq', 'raft', 'craq*'])
})

test('the warm-up has both reads and writes, and only the warm-up runs without delays', async () => {
  const { loads } = await run({ reads: [0, 100], delay: 5 })
  const warming = loads.filter(({ load }) => isWarmUp(load))
  // Each of the three sides has two loads in its warm-up.
  expect(warming).toHaveLength(3 * 2)
  expect(warming[0]?.load.workload.shares).toEqual({ update: 0.5, read: 0.5 })
  expect(loads.filter(({ isDelayed }) => !isDelayed)).toEqual(warming)
})

test('each side warms up until its rate stops rising, and is marked as cold if the rate keeps rising', async () => {
  /** Runs an experiment in which Raft gets 10 % faster with each of its first `count` loads. */
  const runRising = (count: number) =>
    run({ warmUp: 5 }, { rateOf: ({ name }, n) => (name === 'raft' ? 1.1 ** Math.min(n, count) : 1) })
  const { slices } = await runRising(25)
  const rates = slices.filter(({ contender }) => contender === 'raft').map(({ perSecond }) => perSecond)
  expect(rates).toEqual([1.1 ** 25, 1.1 ** 25])
  expect(slices.filter(({ isCold }) => isCold)).toEqual([])

  const cold = (await runRising(1000)).slices.filter(({ isCold }) => isCold)
  expect(cold.map(sideOf)).toEqual(['raft', 'raft'])
})

test('on delayed links, each side has one slice to adapt before the one that is recorded', async () => {
  const { slices, loads } = await run({ rounds: 1, warmUp: 1, rate: 100, link: ['n3=5ms'] })
  expect(slices.length).toBeGreaterThan(0)
  expect(loads.filter(({ isDelayed }) => isDelayed)).toHaveLength(2 * slices.length)
})

test('records are written once for each size, and not at all for a load that only writes', async () => {
  expect(
    (await run({ values: [10, 20], reads: [50, 100], vary: 'reads' })).clusters[0]?.filledValueSizes,
  ).toEqual([10, 20])
  expect((await run({ reads: 0 })).clusters[0]?.filledValueSizes).toEqual([])
})

test('a slice in which the leader changed is taken again with the new positions, and says so', async () => {
  const { slices, clusters, loads } = await run(
    { rounds: 1, warmUp: 0, link: ['n3=5ms'] },
    {
      onLoad: (cluster) => {
        if (cluster.name === 'raft') cluster.members = ['c', 'a', 'b']
      },
    },
  )
  // Each of the three sides has one load, and that of Raft is repeated.
  expect(loads).toHaveLength(4)
  expect(
    slices.flatMap(({ contender, events }) => events.map(({ what }) => `${contender}: ${what}`)),
  ).toEqual(['raft: Before this slice, the members were n3, n1, n2, with the head or leader first.'])
  expect(clusters.find(({ name }) => name === 'raft')?.linked).toEqual(['c', 'a', 'b'])
})

test('a contender that is missing, refuses or fails is reported, and the others go on', async () => {
  const { slices, problems } = await run(
    { protocols: ['craq', 'raft', 'chain', 'etcd', 'zookeeper'], replicas: 2, rounds: 1 },
    {
      missing: 'zookeeper',
      failsToStart: 'chain',
      onLoad({ name }) {
        if (name === 'raft') throw new Error('it is gone')
      },
    },
  )
  expect(problems.map(({ contender, what }) => `${contender}: ${what}`)).toEqual([
    'etcd: it needs an odd number',
    'zookeeper: not installed',
    'raft: failed in start 1 with 2 replicas: it is gone',
    'chain: did not start in start 1 with 2 replicas: no port',
  ])
  expect(slices.map(sideOf)).toEqual(['craq', 'craq*'])
})

test('an interrupted run stops everything, and records no problem', async () => {
  const { error, slices, problems } = await run({}, { onLoad: (_, stop) => stop.abort('enough') })
  expect({ error, slices, problems }).toEqual({ error: 'enough', slices: [], problems: [] })
})
