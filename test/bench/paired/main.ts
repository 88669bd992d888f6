/**
 * Compares builds on a machine whose speed changes from one second to the next (docs/TESTING.md, "The paired
 * benchmark").
 *
 * The clusters of all sides stay up and warm, and the load goes from one to the next in short slices. So the
 * slices of one round meet the same noise, and their ratio is steady. All clusters are started several
 * times, because one start can be luckier than another.
 */
import { parseArgs } from 'node:util'
import { mdTable } from '../../../compare/report/markdown.ts'
import { medianOf, spreadOf, spreadText } from '../../../compare/statistics.ts'
import { type Figures, parseCount, parseSide, RunningSide, type Side } from './side.ts'
import { WORKLOADS, type Workload } from './workloads.ts'

/** The figures of one slice of each side, in the order of the sides. */
type Round = readonly Figures[]

interface Plan {
  readonly sides: readonly Side[]
  readonly workloads: ReadonlyMap<string, Workload>
  readonly starts: number
  readonly rounds: number
  readonly sliceMs: number
}

const USAGE = `npm run bench:paired -- [OPTIONS] SIDE...

A side is FOLDER[,node=PATH][,replicas=3][,chains=1][,durability=sync][,VARIABLE=VALUE]...
Each side is compared with the first one.

  --workloads A,B   of ${Object.keys(WORKLOADS).join(', ')}
  --starts N        how often all clusters are started
  --rounds N        slices of each side, for each workload and start
  --slice-ms N      the length of a slice
  --control         runs the first side twice, to show what difference is only noise
  --scaling         runs each side with one replica and with seven, with equal CPU for each server`

const DEFAULTS = { workloads: 'writes,reads,mix,one-write,one-read', starts: '6', rounds: '16', ms: '300' }
/** Servers under a CPU limit need longer slices, or the end of the last operations would weigh too much. */
const SCALING_DEFAULTS = { workloads: 'limited-reads,limited-mix', starts: '1', rounds: '8', ms: '1000' }
/** The time of the warm-up, for each replica. A side with fewer than three gets that of three. */
const WARM_UP_MS = 1000

function parsePlan(): Plan {
  const { values, positionals } = parseArgs({
    allowPositionals: true,
    options: {
      workloads: { type: 'string' },
      starts: { type: 'string' },
      rounds: { type: 'string' },
      'slice-ms': { type: 'string' },
      control: { type: 'boolean' },
      scaling: { type: 'boolean' },
    },
  })
  const defaults = values.scaling ? SCALING_DEFAULTS : DEFAULTS
  const names = positionals.flatMap((name) =>
    values.scaling ? [`${name},replicas=1`, `${name},replicas=7`] : [name],
  )
  const [first] = names
  if (first === undefined) throw new Error('name at least one side')
  const workloads = (values.workloads ?? defaults.workloads).split(',').map((name) => {
    const workload = Object.hasOwn(WORKLOADS, name) ? WORKLOADS[name] : undefined
    if (workload === undefined) throw new Error(`there is no workload "${name}"`)
    return [name, workload] as const
  })
  return {
    sides: (values.control ? [...names, first] : names).map(parseSide),
    workloads: new Map(workloads),
    starts: parseCount('--starts', values.starts ?? defaults.starts),
    rounds: parseCount('--rounds', values.rounds ?? defaults.rounds),
    sliceMs: parseCount('--slice-ms', values['slice-ms'] ?? defaults.ms),
  }
}

/** Starts all sides once, and returns the rounds of each workload. */
async function measureStart(plan: Plan): Promise<Map<string, Round[]>> {
  const sides = plan.sides.map((side, index) => ({ index, side, running: new RunningSide(side) }))
  const measured = new Map<string, Round[]>()
  try {
    await Promise.all(sides.map(({ running }) => running.answer()))
    for (const [name, workload] of plan.workloads) {
      for (const { side, running } of sides)
        await running.run({ type: 'prepare', workload, ms: WARM_UP_MS * Math.max(3, side.replicas) })
      const rounds: Round[] = []
      while (rounds.length < plan.rounds) {
        const round: Figures[] = []
        // Every second round goes backwards, so that a drift of the machine favours no side.
        for (const { index, running } of rounds.length % 2 === 0 ? sides : sides.toReversed())
          round[index] = await running.run({ type: 'measure', workload, ms: plan.sliceMs })
        rounds.push(round)
      }
      measured.set(name, rounds)
    }
    return measured
  } finally {
    await Promise.all(sides.map(({ running }) => running.stop()))
  }
}

/** Returns a side's median of a figure and, after the first side, its ratio to that one. */
function cell(starts: readonly (readonly Round[])[], figure: string, side: number): string {
  const median = (rounds: readonly Round[], pick: (own: number, first: number) => number) =>
    medianOf(
      rounds
        .map((round) => pick(round[side]?.[figure] ?? Number.NaN, round[0]?.[figure] ?? Number.NaN))
        .filter(Number.isFinite),
    )
  const value = Number(median(starts.flat(), (own) => own).toPrecision(3)).toLocaleString('en')
  const ratio = spreadOf(starts.map((rounds) => median(rounds, (own, first) => own / first)))
  return side === 0 || ratio === null ? value : `${value}: ${spreadText(ratio, (each) => each.toFixed(2))}`
}

let plan: Plan
try {
  plan = parsePlan()
} catch (error) {
  console.error(`${error instanceof Error ? error.message : error}\n\n${USAGE}`)
  process.exit(2)
}
const starts: Map<string, Round[]>[] = []
while (starts.length < plan.starts) {
  console.error(`start ${starts.length + 1} of ${plan.starts}`)
  starts.push(await measureStart(plan))
}
const rows = [...plan.workloads.keys()].flatMap((name) => {
  const own = starts.map((start) => start.get(name) ?? [])
  const figures = new Set(own.flat(2).flatMap(Object.keys))
  return [...figures].map((figure) => [name, figure, ...plan.sides.map((_, i) => cell(own, figure, i))])
})
console.log('Each cell has the median, and its ratio to the first side with the range over the starts.\n')
console.log(mdTable(['', '', ...plan.sides.map(({ name }) => name)], rows))
