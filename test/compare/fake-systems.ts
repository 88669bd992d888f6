/** Fake stores in this process. They let a test inspect each step of the benchmark runner. */

import type { TargetSpec } from '../../compare/load/target.ts'
import type { LoadResult, LoadTask } from '../../compare/load/task.ts'
import type { Plan } from '../../compare/plan.ts'
import type { RunnerOptions, RunnerProgress, RunnerTools } from '../../compare/runner.ts'
import { ResultsStore } from '../../compare/store-results.ts'
import type { RunningSystem, System } from '../../compare/system.ts'
import type { PlannedPoint, Visit } from '../../compare/visit.ts'
import { mix } from '../../compare/workloads.ts'
import { fixtureResults } from './fixture.ts'

/** Created only once, because it is large. */
const FIXTURE = fixtureResults()

export interface FakeWorld {
  /** Everything that happened, in order. */
  readonly log: string[]
  readonly tools: RunnerTools
  readonly progress: RunnerProgress
  readonly alive: Set<number>
  /** Called in the middle of each measurement. */
  onMeasure: (task: LoadTask) => void | Promise<void>
}

export function fakeWorld(): FakeWorld {
  const log: string[] = []
  const alive = new Set<number>()
  let now = 0
  let cpu = 0
  const world: FakeWorld = {
    log,
    alive,
    onMeasure: () => {},
    progress: {
      visit: (visit) => log.push(`visit ${visit.system} round ${visit.round}`),
      doing: () => {},
      measured: () => {},
      spent: () => {},
      skipped: () => log.push('skipped'),
      problem: (system, what) => log.push(`problem ${system}: ${what}`),
    },
    tools: {
      load: async (target, workload) =>
        void log.push(`load ${nameOf(target)} ${workload.recordCount}x${workload.valueBytes}`),
      measure: async (task, { signal, onSpan }) => {
        log.push(`measure ${nameOf(task.target)} ${task.workload.name}`)
        onSpan?.()
        await world.onMeasure(task)
        signal.throwIfAborted()
        cpu += task.measureMs / 1000
        now += task.measureMs
        return madeResult(task)
      },
      endLoads: () => {},
      cpuSeconds: () => cpu,
      memoryBytes: () => 50_000_000,
      isAlive: (pid) => alive.has(pid),
      makeDirectory: (name) => name,
      removeDirectory: () => {},
      wait: async () => {},
      nowMs: () => now,
    },
  }
  return world
}

const nameOf = (target: TargetSpec) => (target.kind === 'redis' ? target.endpoint : target.kind)

function madeResult(task: LoadTask): LoadResult {
  const [point] = FIXTURE.points
  if (point?.runs[0] === undefined) throw new Error('the fixture is empty')
  return { ...point.runs[0].load, seconds: task.measureMs / 1000, perSecond: 1000, clientCpuSeconds: 0 }
}

let pids = 1000

export function fakeSystem(
  world: FakeWorld,
  id: string,
  options: { missing?: string; start?: () => void } = {},
): System {
  const title = `The ${id}`
  return {
    id,
    title,
    kind: id.startsWith('catenary') ? 'catenary' : 'peer',
    effort: { ways: 2, startMs: 2000 },
    supports: ({ durability, replicas }) => durability !== 'relaxed' && replicas <= 7,
    missing: async () => options.missing ?? null,
    async start({ durability, replicas }) {
      world.log.push(`start ${id} ${durability} ${replicas}`)
      options.start?.()
      const pid = pids++
      world.alive.add(pid)
      const target = { kind: 'redis', endpoint: id, wait: 0 } as const
      const running: RunningSystem = {
        record: { id, title, kind: this.kind, version: '1', replicas, durability, flags: [], client: '' },
        variants: [
          { name: 'one', level: 'linearizable', target },
          { name: 'two', level: 'stale', target },
        ],
        processes: async () => [{ name: 'p1', pid, part: 'leader' }],
        traffic: async () => null,
        limit: (percent) => void world.log.push(`limit ${percent}`),
        kill: async (name) => void world.log.push(`kill ${name}`),
        restart: async (name) => void world.log.push(`restart ${name}`),
        stop: async () => {
          world.alive.delete(pid)
          world.log.push(`stop ${id}`)
        },
      }
      return running
    },
  }
}

export function plannedPoint(change: Partial<PlannedPoint> = {}): PlannedPoint {
  return {
    experiments: ['headline'],
    workload: mix(100, { valueBytes: 100 }),
    loop: { type: 'closed', outstanding: 64 },
    x: null,
    variants: 'first',
    warmingMsMax: 0,
    warmUpMs: 100,
    measureMs: 1000,
    bucketMs: null,
    fault: null,
    quotaPercent: null,
    beside: null,
    ...change,
  }
}

export function plannedVisit(system: string, change: Partial<Visit> = {}): Visit {
  return {
    round: 1,
    system,
    durability: 'durable',
    replicas: 3,
    chains: 1,
    effort: { ways: 2, startMs: 2000 },
    points: [plannedPoint()],
    ...change,
  }
}

export function runnerOptions(
  world: FakeWorld,
  {
    visits,
    systems,
    path = null,
    signal = new AbortController().signal,
  }: {
    visits: readonly Visit[]
    systems: readonly System[]
    path?: string | null
    signal?: AbortSignal
  },
): RunnerOptions {
  const plan: Plan = { rounds: 1, visits }
  const { machine } = FIXTURE
  const store = new ResultsStore(path, {
    began: '2000-01-01T00:00:00Z',
    command: 'x',
    commit: 'x',
    machine,
    rounds: 1,
  })
  return { plan, systems, store, tools: world.tools, progress: world.progress, signal }
}
