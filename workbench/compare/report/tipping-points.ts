/** Says how safe an advice is: at which share of reads, and at which rate, the formulas would choose another. */
import { listOf } from '../../../runtime/list-text.ts'
import { formatRatePerSecond } from '../../../runtime/number-text.ts'
import type { Contender } from '../description/contenders.ts'
import type { ExperimentCase } from '../description/experiment.ts'
import type { MeasurementPoint } from '../description/measurement-point.ts'
import type { MetricName } from '../description/metrics.ts'
import { SWEEP_PARAMETERS } from '../description/parameters.ts'
import { READ_PERCENT_MAX, READ_PERCENT_MIN } from '../description/published-workloads.ts'
import { placeReplicas } from '../formulas/placement.ts'
import { readWriteWorkload, workloadReadFraction } from '../workload/workloads.ts'
import { axisOf, contenderInSentence } from './captions.ts'
import { estimateCost, rankByEstimate, TIE_FACTOR, withEstimates } from './estimate-ranking.ts'
import { canHaveWinner, findCraqAndPlainRaft } from './verdicts.ts'

/** One parameter of the load that is changed while all others stay. */
interface Axis {
  readonly now: number
  /** The values that are tried first, in ascending order. */
  readonly steps: readonly number[]
  readonly name: string
  change(point: MeasurementPoint, value: number): MeasurementPoint
  text(value: number): string
}

const READ_PERCENT_STEPS = [READ_PERCENT_MIN, 5, 20, 35, 50, 65, 80, 90, 95, 99, READ_PERCENT_MAX]
const RATE_STEPS = Array.from({ length: Math.log10(SWEEP_PARAMETERS.rate.max) + 1 }, (_, i) => 10 ** i)
const BISECTIONS = 7
/** With more replicas, each contender keeps its placement, because a search at every step would take minutes. */
const PLACED_ANEW_REPLICAS_MAX = 5

/**
 * Compares the two best contenders, and also CRAQ and plain Raft, at the last point of a case.
 *
 * @returns one sentence for each of them that does not win there, or none if the formulas have no estimate.
 */
export function describeTippingPoints(all: readonly Contender[], experimentCase: ExperimentCase): string[] {
  const { points, show, varies } = experimentCase
  const shown = show.find(canHaveWinner)
  const point = points.at(-1)
  if (shown === undefined || point === undefined) return []
  // A load of only one kind is judged by the mean of that kind. With another mix, all requests count.
  const readFraction = workloadReadFraction(point.workload)
  const isMeanOfAll =
    (shown === 'read-mean' && readFraction === 1) || (shown === 'write-mean' && readFraction === 0)
  const metric = isMeanOfAll ? 'mean' : shown
  const axes = axesOf(point)
  const ranked = rankByEstimate(withEstimates(all, [point], metric), point, metric).map(
    ({ contender }) => contender,
  )
  const pairs = [ranked.slice(0, 2), findCraqAndPlainRaft(ranked) ?? []].flatMap(([one, other]) =>
    one === undefined || other === undefined || axes.length === 0
      ? []
      : [[other, one] as const, [one, other] as const],
  )
  const where = varies === null ? '' : ` at ${axisOf(experimentCase).text(point.x ?? 0)}`
  const sentences = pairs.flatMap((pair) => {
    const wins = createWinTest(pair, point, metric)
    if (wins((unchanged) => unchanged)) return []
    const found = axes.map((axis) => findBounds(axis, (value) => wins((at) => axis.change(at, value))))
    const somewhere = listOf(found.flat(), 'or')
    const fixed = listOf(
      axes.flatMap((axis, i) => (found[i]?.length === 0 ? axis.name : [])),
      'or',
    )
    const [challenger, holder] = pair.map(contenderInSentence)
    if (somewhere === '')
      return `By the formulas${where}, ${challenger} would not clearly beat ${holder} at any ${fixed}.`
    const otherwise = fixed === '' ? '' : ` No other ${fixed} would make it win.`
    return `By the formulas${where}, ${challenger} would clearly beat ${holder} ${somewhere}.${otherwise}`
  })
  return [...new Set(sentences)]
}

/** Returns a function that says whether the first contender beats the second after a change of the point. */
function createWinTest(pair: readonly Contender[], point: MeasurementPoint, metric: MetricName) {
  const baseOf = (contender: Contender): MeasurementPoint =>
    point.replicas <= PLACED_ANEW_REPLICAS_MAX
      ? point
      : { ...placeReplicas(contender, point), placement: 'given' }
  const bases = pair.map((contender) => ({ contender, base: baseOf(contender) }))
  return (change: (point: MeasurementPoint) => MeasurementPoint): boolean => {
    const [challenger = 0, holder = 0] = bases.map(
      ({ contender, base }) => estimateCost(contender, change(base), metric).cost,
    )
    return TIE_FACTOR * challenger < holder
  }
}

function axesOf({ workload, loop, trace }: MeasurementPoint): Axis[] {
  const reads: Axis = {
    now: 100 * workloadReadFraction(workload),
    steps: READ_PERCENT_STEPS,
    name: 'share of reads',
    change: (point, percent) => ({
      ...point,
      workload: { ...workload, shares: readWriteWorkload(percent, workload).shares },
    }),
    text: (percent) => `${percent.toFixed(percent > 2 && percent < 98 ? 0 : 1)} % reads`,
  }
  const hasOnlyReadsAndUpdates = Object.keys(workload.shares).every(
    (type) => type === 'read' || type === 'update',
  )
  const readsAxes = hasOnlyReadsAndUpdates ? [reads] : []
  if (loop.type === 'closed') return readsAxes
  const roughly = (value: number) => Number(value.toPrecision(2))
  const speedText = (perSecond: number) =>
    trace === null ? '' : ` (--speed ${roughly((trace.speed * perSecond) / loop.perSecond)})`
  const rate: Axis = {
    now: loop.perSecond,
    steps: RATE_STEPS,
    name: 'rate',
    // The workload is copied, because the formulas cache by its identity what they compute from the rate.
    change: (point, perSecond) => ({ ...point, workload: { ...workload }, loop: { ...loop, perSecond } }),
    text: (perSecond) => `${formatRatePerSecond(roughly(perSecond))}${speedText(perSecond)}`,
  }
  return [...readsAxes, rate]
}

/** Returns texts such as `below 40 % reads` for the nearest values, on each side, from which `wins` holds. */
function findBounds({ now, steps, text }: Axis, wins: (value: number) => boolean): string[] {
  const sides = {
    below: steps.filter((step) => step < now).reverse(),
    above: steps.filter((step) => step > now),
  }
  return Object.entries(sides).flatMap(([side, outwards]) => {
    const index = outwards.findIndex(wins)
    let [losing, winning] = [outwards[index - 1] ?? now, outwards[index]]
    if (winning === undefined) return []
    for (let i = 0; i < BISECTIONS; i++) {
      const middle: number = losing === 0 ? winning / 2 : Math.sqrt(losing * winning)
      if (wins(middle)) winning = middle
      else losing = middle
    }
    return `${side} ${text(winning)}`
  })
}
