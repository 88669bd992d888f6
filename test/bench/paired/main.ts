/**
 * Compares builds on a machine whose speed changes from one second to the next (docs/TESTING.md, "The paired
 * benchmark").
 *
 * The clusters of all sides stay up and warm, and the load goes from one to the next in short slices. So the
 * slices of one round meet the same noise, and their ratio is steady. All clusters are started several
 * times, because one start can be luckier than another.
 */

import { parseArgs } from 'node:util'
import { formatMarkdownTable } from '../../../compare/report/markdown-table.ts'
import { formatMedianAndRange, medianAndRange, medianOrZero } from '../../../compare/statistics.ts'
import { inSlices, ratiosOf, WARM_UP_MS } from '../slices.ts'
import { BASE_COMMIT } from './base.ts'
import { type Figures, parseCount, parseSide, RunningSide, type Side } from './side.ts'
import { WORKLOADS, type Workload } from './workloads.ts'

/** The slices of one workload after one start: for each side, those of all rounds. */
type Slices = readonly (readonly Figures[])[]

interface Plan {
  readonly sides: readonly Side[]
  readonly workloads: ReadonlyMap<string, Workload>
  readonly starts: number
  readonly rounds: number
  readonly sliceMs: number
}

const USAGE = `npm run bench paired -- [OPTIONS] SIDE...

A side is FOLDER[,node=PATH][,replicas=3][,chains=1][,durability=sync][,VARIABLE=VALUE]...
Each side is compared with the first one. The folder \`base\` stands for a build of commit ${BASE_COMMIT}.

  --workloads A,B   of ${Object.keys(WORKLOADS).join(', ')}
  --starts N        how often all clusters are started
  --rounds N        slices of each side, for each workload and start
  --slice-ms N      the length of a slice
  --control         runs the first side twice, to show what difference is only noise
  --scaling         runs each side with one replica and with seven, with equal CPU for each server`

const DEFAULTS = { workloads: 'writes,reads,mix,one-write,one-read', starts: '6', rounds: '16', ms: '300' }
/** Servers under a CPU limit need longer slices, or the end of the last operations would weigh too much. */
const SCALING_DEFAULTS = { workloads: 'limited-reads,limited-mix', starts: '1', rounds: '8', ms: '1000' }
/** Loads warm up in turns. One after the other, the first side was a fifth slower than its twin. */
const WARM_UP_TURN_MS = 300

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

/** Starts all sides once, and returns the slices of each workload. */
async function measureStart(plan: Plan): Promise<Map<string, Slices>> {
  const sides = plan.sides.map((side) => ({ side, running: new RunningSide(side) }))
  const measured = new Map<string, Slices>()
  try {
    await Promise.all(sides.map(({ running }) => running.answer()))
    for (const [name, workload] of plan.workloads) {
      const isLimited = workload.cpuPercent !== undefined
      for (const { side, running } of sides) {
        const ms = isLimited ? WARM_UP_MS * Math.max(1, side.replicas / 3) : WARM_UP_TURN_MS
        await running.run({ type: 'prepare', workload, ms })
      }
      const warmUp = { type: 'measure', workload, ms: WARM_UP_TURN_MS } as const
      const turns = Math.ceil(WARM_UP_MS / WARM_UP_TURN_MS)
      if (!isLimited) await inSlices(sides, turns, ({ running }) => running.run(warmUp))
      const order = { type: 'measure', workload, ms: plan.sliceMs } as const
      measured.set(name, await inSlices(sides, plan.rounds, ({ running }) => running.run(order)))
    }
    return measured
  } finally {
    await Promise.all(sides.map(({ running }) => running.stop()))
  }
}

/** Returns a side's median of a figure and, after the first side, its ratio to that one. */
function cell(starts: readonly Slices[], figure: string, side: number): string {
  const valuesOf = (slices: Slices, index: number) =>
    (slices[index] ?? []).map((figures) => figures[figure] ?? Number.NaN)
  const median = (values: readonly number[]) => medianOrZero(values.filter(Number.isFinite))
  const own = median(starts.flatMap((slices) => valuesOf(slices, side)))
  const value = Number(own.toPrecision(3)).toLocaleString('en')
  const ratio = medianAndRange(
    starts.map((slices) => median(ratiosOf(valuesOf(slices, side), valuesOf(slices, 0)))),
  )
  return side === 0 || ratio === null
    ? value
    : `${value}: ${formatMedianAndRange(ratio, (each) => each.toFixed(2))}`
}

let plan: Plan
try {
  plan = parsePlan()
} catch (error) {
  console.error(`${error instanceof Error ? error.message : error}\n\n${USAGE}`)
  process.exit(2)
}
const starts: Map<string, Slices>[] = []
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
console.log(formatMarkdownTable(['', '', ...plan.sides.map(({ name }) => name)], rows))
