/**
 * Tests the schedule of an experiment, with fakes in place of systems and load generators.
 *
 * - A contender is a protocol or store that is compared. A system is a running copy of it.
 * - A side is a contender or the control, which repeats the first contender and has a star: `craq*`.
 * - A point is one combination of parameters. A slice is one measurement of one side at one point.
 * - A stage is all the work on one system. A start is one repetition of all stages, on fresh systems.
 * - The relay is the process that delays links.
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

interface FakeSystem {
  readonly name: string
  /** The number of systems and load generators that were running when this system started. */
  readonly othersRunning: number
  /** The servers in their current order, with the head or leader first. */
  members: string[]
  /** The order of the members that the relay was last told. */
  linked: readonly string[]
  isDelayed: boolean
  /** The size of the values, for each time that the system was filled with records. */
  readonly filledValueSizes: number[]
  isStopped: boolean
  loadCount: number
}

interface FakeBehavior {
  /** The contender that is not installed. */
  readonly missing?: string
  /** The contender whose system does not start. */
  readonly failsToStart?: string
  /** Called for each load after the warm-up. */
  onLoad?(system: FakeSystem, stop: AbortController): void
  /** The rate of a system's nth load. Default: 1. */
  rateOf?(system: FakeSystem, n: number): number
}

const FIGURES = { perSecond: 1, errors: 0, all: null, reads: null, writes: null, timeline: null }
const DEFAULT_DESCRIPTION = { protocols: ['craq', 'raft'], starts: 1, rounds: 2, warmUp: 1 }

/** The report calls the servers n1, n2 and n3, by their first order. Their own names are different. */
const SERVERS = { n1: 'server-1', n2: 'server-2', n3: 'server-3' }

/** Only the loads of the first warm-up have no lead-in. */
const isWarmUp = (load: LoadSpec) => load.leadInMs === 0

/** The state that the fakes of one experiment share. */
interface FakeWorld {
  readonly behavior: FakeBehavior
  readonly stop: AbortController
  readonly systems: FakeSystem[]
  readonly loads: { load: LoadSpec; isDelayed: boolean }[]
  readonly runningGenerators: Set<LoadGenerator>
}

/** Starts the fake systems of one contender. The fake of etcd refuses to run with two replicas. */
const fakeStarter = (name: string, { behavior, systems, runningGenerators }: FakeWorld): SystemUnderTest => ({
  refusal: ({ replicas }) => (name === 'etcd' && replicas === 2 ? 'it needs an odd number' : null),
  findInstallProblem: async () => (name === behavior.missing ? 'not installed' : null),
  async start({ replicas }) {
    if (name === behavior.failsToStart) throw new Error('no port')
    const othersRunning = systems.filter(({ isStopped }) => !isStopped).length + runningGenerators.size
    const members = Object.values(SERVERS).slice(0, replicas)
    const system: FakeSystem = {
      name,
      othersRunning,
      members,
      linked: [],
      isDelayed: false,
      filledValueSizes: [],
      isStopped: false,
      loadCount: 0,
    }
    // The target's bucket name carries the system's index, so that the fake generator can find the system.
    const bucket = String(systems.length)
    systems.push(system)
    return {
      description: { kind: 'peer', version: '', replicas, durability: '', flags: [], client: '' },
      servers: [],
      members: async () => system.members,
      target: () => ({ kind: 'jetstream', endpoints: [], bucket }),
      relay: {
        pid: 0,
        setNetwork: async ({ links }, linked) => {
          system.linked = linked
          system.isDelayed = links.length > 0
        },
      },
      stop: async () => {
        system.isStopped = true
      },
    }
  },
})

function startFakeGenerator({ behavior, stop, systems, loads, runningGenerators }: FakeWorld): LoadGenerator {
  const targetedSystem = ([client]: readonly LoadTargetSpec[]) => {
    const system = client?.kind === 'jetstream' ? systems[Number(client.bucket)] : undefined
    if (system === undefined || system.isStopped) throw new Error('the system does not run')
    return system
  }
  const generator: LoadGenerator = {
    async fill(clients, { valueBytes }) {
      targetedSystem(clients).filledValueSizes.push(valueBytes)
    },
    async run(clients, load) {
      const system = targetedSystem(clients)
      loads.push({ load, isDelayed: system.isDelayed })
      if (!isWarmUp(load)) behavior.onLoad?.(system, stop)
      const perSecond = behavior.rateOf?.(system, system.loadCount) ?? 1
      system.loadCount++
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

/** Runs an experiment on fakes, and checks that it leaves no system, generator or file behind. */
async function run(description: ExperimentDescription, behavior: FakeBehavior = {}) {
  const directory = mkdtempSync(join(tmpdir(), 'measure-'))
  onTestFinished(() => rmSync(directory, { recursive: true }))
  const world: FakeWorld = {
    behavior,
    stop: new AbortController(),
    systems: [],
    loads: [],
    runningGenerators: new Set(),
  }
  const { stop, systems, loads } = world
  const results = keptResults()
  const experiment = buildExperiment({ ...DEFAULT_DESCRIPTION, ...description })
  const { recorder } = results

  const error = await measureExperimentOnSystems({
    experiment,
    directory,
    recorder,
    signal: stop.signal,
    systemOf: ({ name }) => fakeStarter(name, world),
    startGenerator: () => startFakeGenerator(world),
  }).catch((thrown: unknown) => thrown)

  expect(systems.filter(({ isStopped }) => !isStopped)).toEqual([])
  expect(world.runningGenerators.size).toBe(0)
  expect(readdirSync(directory)).toEqual([])
  const { slices, problems, shares: progress } = results
  return { slices, problems, progress, systems, loads, error }
}

/**
 * Returns the planned stages. A point is named by its case, and by the value that varies: `far, delay 40`.
 * The sides of a stage are joined by `+`.
 */
function plan(description: ExperimentDescription) {
  const experiment = buildExperiment({ ...DEFAULT_DESCRIPTION, ...description })
  const pointNames = experiment.cases.flatMap(({ name, varies, points }) =>
    points.map(({ x }) => (varies === null ? name : `${name}, ${varies} ${x}`)),
  )
  const canMeasure = () => true
  return planMeasurementStages(experiment, canMeasure).map(({ points, sides }) => ({
    points: points.map((point) => pointNames[experiment.points.indexOf(point)]),
    sides: sides.map(({ contender, isControl }) => `${contender.name}${isControl ? '*' : ''}`).join('+'),
  }))
}

/** Returns the points of each stage that measures Raft. */
const pointsOfStages = (description: ExperimentDescription) =>
  plan(description)
    .filter(({ sides }) => sides === 'raft')
    .map(({ points }) => points)

test('each system runs alone, in an order that changes, and the control is a system of its own', async () => {
  const { slices, systems } = await run({ starts: 2 })
  // Each of the two starts has three systems, and each system is measured in two rounds.
  expect(systems).toMatchObject(Array(2 * 3).fill({ othersRunning: 0 }))
  const firstStart = ['raft', 'raft', 'craq', 'craq', 'craq*', 'craq*']
  expect(slices.map(sideOf)).toEqual([...firstStart, ...firstStart.toReversed()])
  expect(slices.map(({ stage }) => stage)).toEqual([0, 0, 1, 1, 2, 2, 3, 3, 4, 4, 5, 5])
  for (const { loopUs } of slices) expect(loopUs).toBeGreaterThan(0)
})

test('each rival runs next to the first contender, before it as often as after it', () => {
  const protocols = ['craq', 'raft', 'abd', 'hermes', 'chain']
  const firstStart = ['raft', 'craq', 'craq*', 'abd', 'hermes', 'craq*', 'chain']
  const thirdStart = ['abd', 'craq', 'craq*', 'hermes', 'chain', 'craq*', 'raft']
  expect(plan({ protocols, starts: 4 }).map(({ sides }) => sides)).toEqual(
    [firstStart, firstStart.toReversed(), thirdStart, thirdStart.toReversed()].flat(),
  )
})

test('the reports of progress lie between 0 and 1, and end at 1', async () => {
  const { progress } = await run({ starts: 2 })
  expect(progress.at(-1)).toBe(1)
  expect(progress.filter((share) => !(share >= 0 && share <= 1))).toEqual([])
})

test('points share a stage if they need the same system, and every second start takes them backwards', () => {
  const stages = pointsOfStages({ replicas: [1, 3], rate: [10, 20], vary: 'rate', starts: 2 })
  expect(stages).toEqual([
    ['1 replica, rate 10', '1 replica, rate 20'],
    ['3 replicas, rate 10', '3 replicas, rate 20'],
    // The second start begins here.
    ['1 replica, rate 20', '1 replica, rate 10'],
    ['3 replicas, rate 20', '3 replicas, rate 10'],
  ])
})

test('a case without delays has a stage of its own, so that it does not pass the relay', () => {
  const stages = pointsOfStages({ cases: [{ name: 'near' }, { name: 'far', delay: [0, 40] }] })
  expect(stages).toEqual([['near'], ['far, delay 0', 'far, delay 40']])
})

test('a delay of 0 in a list of delays shares its stage with the others', () => {
  expect(pointsOfStages({ delay: [0, 40], replicas: [1, 3], vary: 'replicas' })).toEqual([
    ['no delay, replicas 1', '40 ms on every link, replicas 1'],
    ['no delay, replicas 3', '40 ms on every link, replicas 3'],
  ])
})

test('read modes of one protocol share a system', () => {
  const protocols = ['raft-lease', 'raft-followers']
  expect(plan({ protocols }).map(({ sides }) => sides)).toEqual(['raft-lease+raft-followers', 'raft-lease*'])
})

test('a point with a fault comes last in its stage, and each side of it gets a system of its own', () => {
  const protocols = ['raft-lease', 'raft-followers']
  const cases = [{ name: 'kill', kill: ['n1@1s'] }, { name: 'slow', slow: ['n2=2x'] }, { name: 'calm' }]
  const allSides = ['raft-followers', 'raft-lease', 'raft-lease*']
  expect(plan({ protocols, cases })).toEqual([
    ...allSides.map((sides) => ({ points: ['calm', 'kill'], sides })),
    ...allSides.map((sides) => ({ points: ['slow'], sides })),
  ])
})

test('a point with faults gets one slice for each side, although two rounds are asked for', async () => {
  expect((await run({ kill: ['n1@1s'] })).slices.map(sideOf)).toEqual(['raft', 'craq', 'craq*'])
})

test('the warm-up has both reads and writes, and only the warm-up runs without delays', async () => {
  const { loads } = await run({ reads: [0, 100], delay: 5 })
  const warming = loads.filter(({ load }) => isWarmUp(load))
  // Each of the three sides warms up for 1 s, in two loads of 500 ms.
  expect(warming).toHaveLength(3 * 2)
  expect(warming[0]?.load.workload.shares).toEqual({ update: 0.5, read: 0.5 })
  expect(loads.filter(({ isDelayed }) => !isDelayed)).toEqual(warming)
})

test('a side warms up until its rate stops rising, and is marked as cold if it keeps rising', async () => {
  /** Runs an experiment in which Raft gets 10 % faster with each of its first `count` loads. */
  const runRising = (count: number) =>
    run({ warmUp: 5 }, { rateOf: ({ name }, n) => (name === 'raft' ? 1.1 ** Math.min(n, count) : 1) })
  // The rise ends during the warm-up, so both rounds measure the final rate.
  const { slices } = await runRising(25)
  const rates = slices.filter(({ contender }) => contender === 'raft').map(({ perSecond }) => perSecond)
  expect(rates).toEqual([1.1 ** 25, 1.1 ** 25])
  expect(slices.filter(({ isCold }) => isCold)).toEqual([])

  // This rise lasts longer than the longest warm-up.
  const cold = (await runRising(1000)).slices.filter(({ isCold }) => isCold)
  expect(cold.map(sideOf)).toEqual(['raft', 'raft'])
})

test('on delayed links, each side has one slice to adapt before the one that is recorded', async () => {
  const { slices, loads } = await run({ rounds: 1, warmUp: 1, rate: 100, link: ['n3=5ms'] })
  expect(slices.length).toBeGreaterThan(0)
  expect(loads.filter(({ isDelayed }) => isDelayed)).toHaveLength(2 * slices.length)
})

test('records are written once for each size, and not at all for a load that only writes', async () => {
  const sizesFilledForCraq = async (description: ExperimentDescription) =>
    (await run(description)).systems.find(({ name }) => name === 'craq')?.filledValueSizes
  // There are four points, two for each size.
  expect(await sizesFilledForCraq({ values: [10, 20], reads: [50, 100], vary: 'reads' })).toEqual([10, 20])
  expect(await sizesFilledForCraq({ reads: 0 })).toEqual([])
})

test('a slice in which the leader changed is taken again with the new positions, and says so', async () => {
  const orderAfterElection = [SERVERS.n3, SERVERS.n1, SERVERS.n2]
  const { slices, systems, loads } = await run(
    { rounds: 1, warmUp: 0, link: ['n3=5ms'] },
    {
      onLoad: (system) => {
        if (system.name === 'raft') system.members = orderAfterElection
      },
    },
  )
  // Each of the three sides has one load, and that of Raft is repeated.
  expect(loads).toHaveLength(4)
  expect(
    slices.flatMap(({ contender, events }) => events.map(({ what }) => `${contender}: ${what}`)),
  ).toEqual(['raft: Before this slice, the members were n3, n1, n2, with the head or leader first.'])
  expect(systems.find(({ name }) => name === 'raft')?.linked).toEqual(orderAfterElection)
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
