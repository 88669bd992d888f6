/**
 * Compares builds on a machine whose speed changes from one second to the next.
 *
 * The clusters of all sides stay up and warm, and the load goes from one to the next in short slices. So the
 * slices of one round meet the same noise, and their ratio is steady. All clusters are started several
 * times, because one start can be luckier than another.
 */

import { parseArgs } from 'node:util'
import { formatMarkdownTable } from '../../../workbench/compare/report/markdown-table.ts'
import { formatMedianAndRange, medianAndRange, medianOrZero } from '../../../workbench/compare/statistics.ts'
import { LAST_RELEASE_COMMIT } from '../../support/build-of-commit.ts'
import { inSlices, warmUp } from '../slices.ts'
import { type Figures, type Order, parseCount, parseSide, RunningSide, type Side } from './side.ts'
import { WORKLOADS, type Workload, workloadByName } from './workloads.ts'

/** The figures of one workload after one start: for each side, the totals of all its slices. */
type Totals = readonly Figures[]

interface Plan {
  readonly sides: readonly Side[]
  readonly workloads: ReadonlyMap<string, Workload>
  readonly starts: number
  readonly rounds: number
  readonly sliceMs: number
}

const USAGE = `Usage: npm run bench paired -- [OPTIONS] SIDE...

On a shared machine, two runs of one build can differ by a third. So this benchmark keeps the nodes of several
builds running, and moves the load from one to the next in short slices. It warms them up until their rates
are level, and prints throughput, CPU time and latencies, each with its ratio to the first build. It needs Linux.

The waiting builds take CPU time from the measured one. So take only ratios from such a run, and measure a
build alone for its rates.

A side is FOLDER[,node=PATH][,replicas=3][,chains=1][,durability=sync][,VARIABLE=VALUE]...
Each side is compared with the first one. The folder \`base\` stands for a build of commit ${LAST_RELEASE_COMMIT}.

  --workloads A,B   of ${Object.keys(WORKLOADS).join(', ')}
  --starts N        how often all clusters are started
  --rounds N        slices of each side, for each workload and start
  --slice-ms N      the length of a slice
  --control         runs the first side twice, to show what difference is only noise
  --scaling         runs each side with one replica and with seven, with equal CPU for each server

Measure against \`base\`, which is the last release, and not against the last commit, so that small losses
cannot add up:
  npm run bench paired -- --control base .`

const DEFAULTS = { workloads: 'writes,reads,mix,one-write,one-read', starts: '6', rounds: '16', ms: '300' }
/** Servers under a CPU limit need longer slices, or the end of the last operations would weigh too much. */
const SCALING_DEFAULTS = { workloads: 'limited-reads,limited-mix', starts: '1', rounds: '8', ms: '1000' }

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
      help: { type: 'boolean' },
    },
  })
  if (values.help) {
    console.log(USAGE)
    process.exit(0)
  }
  const defaults = values.scaling ? SCALING_DEFAULTS : DEFAULTS
  const names = positionals.flatMap((name) =>
    values.scaling ? [`${name},replicas=1`, `${name},replicas=7`] : [name],
  )
  const [first] = names
  if (first === undefined) throw new Error('name at least one side')
  const workloadNames = (values.workloads ?? defaults.workloads).split(',')
  return {
    sides: (values.control ? [...names, first] : names).map(parseSide),
    workloads: new Map(workloadNames.map((name) => [name, workloadByName(name)])),
    starts: parseCount('--starts', values.starts ?? defaults.starts),
    rounds: parseCount('--rounds', values.rounds ?? defaults.rounds),
    sliceMs: parseCount('--slice-ms', values['slice-ms'] ?? defaults.ms),
  }
}

/** Starts all sides once, and returns the totals of each workload. */
async function measureStart({ sides: all, workloads, rounds, sliceMs }: Plan): Promise<Map<string, Totals>> {
  const sides = all.map((side) => new RunningSide(side))
  const measured = new Map<string, Totals>()
  try {
    await Promise.all(sides.map((side) => side.answer()))
    for (const [name, workload] of workloads) {
      const tell = (side: RunningSide, type: Order['type']) =>
        side.run({ type, workloadName: name, ms: sliceMs })
      const tellAll = (type: Order['type']) => Promise.all(sides.map((side) => tell(side, type)))
      const rateOf = async (side: RunningSide) => (await tell(side, 'slice'))['rate'] ?? 0
      await tellAll('prepare')
      await warmUp(sides, sliceMs, rateOf)
      // The limit comes second, because under it the compiler alone would need minutes.
      if (workload.cpuPercent !== undefined) {
        await tellAll('limit')
        await warmUp(sides, sliceMs, rateOf)
      }
      await tellAll('total')
      await inSlices(sides, rounds, rateOf)
      measured.set(name, await tellAll('total'))
    }
    return measured
  } finally {
    await Promise.all(sides.map((side) => side.stop()))
  }
}

/** Returns a side's median of a figure and, after the first side, its ratio to that one. */
function cell(starts: readonly Totals[], figure: string, side: number): string {
  const figureOf = (totals: Totals, index: number) => totals[index]?.[figure] ?? Number.NaN
  const own = medianOrZero(starts.map((totals) => figureOf(totals, side)))
  const value = Number(own.toPrecision(3)).toLocaleString('en')
  const ratio = medianAndRange(starts.map((totals) => figureOf(totals, side) / figureOf(totals, 0)))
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
const starts: Map<string, Totals>[] = []
while (starts.length < plan.starts) {
  console.error(`start ${starts.length + 1} of ${plan.starts}`)
  starts.push(await measureStart(plan))
}
const rows = [...plan.workloads.keys()].flatMap((name) => {
  const own = starts.map((start) => start.get(name) ?? [])
  const figures = new Set(own.flat().flatMap(Object.keys))
  return [...figures].map((figure) => [name, figure, ...plan.sides.map((_, i) => cell(own, figure, i))])
})
console.log('Each cell has the median of the starts, and its ratio to the first side with their range.\n')
console.log(formatMarkdownTable(['', '', ...plan.sides.map(({ name }) => name)], rows))
