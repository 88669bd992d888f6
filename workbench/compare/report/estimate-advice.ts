/** The advice that the formulas give before anything has run, and how far they are known to err. */

import { listOf } from '../../../runtime/list-text.ts'
import type { Contender } from '../description/contenders.ts'
import type { ExperimentCase } from '../description/experiment.ts'
import type { MeasurementPoint } from '../description/measurement-point.ts'
import type { MetricName } from '../description/metrics.ts'
import { predictMetricByFormula } from '../formulas/formulas.ts'
import { axisOf, contenderInSentence } from './captions.ts'
import { METRIC_DEFINITIONS } from './metrics.ts'
import {
  canHaveWinner,
  describeChoices,
  describeLead,
  findCraqAndPlainRaft,
  isNonProductionProtocol,
  ONLY_CRAQ_FOR_PRODUCTION,
} from './verdicts.ts'

/** Estimates that differ by less than this factor tie. */
export const TIE_FACTOR = 1.1

/** The checks of docs/comparing/MAP.md. A test computes these figures from their results. */
export const KNOWN_ERROR_OF_ESTIMATE =
  'We have checked the mean of all requests across three regions. It differed from its estimate by -1 to +23 % in the simulator (12 workloads), and by +2 to +41 % on real processes (3 workloads). The errors were largest for CRAQ and quorum leases.'

/**
 * Names the best contenders by the case's first metric that can have a winner, and chooses between CRAQ and
 * plain Raft. If a parameter varies, the figures are those of its highest value.
 *
 * @returns no sentences if fewer than two contenders have an estimate.
 */
export function adviseOnEstimate(all: readonly Contender[], experimentCase: ExperimentCase): string[] {
  const { points, show, varies } = experimentCase
  const metric = show.find(canHaveWinner)
  const last = points.at(-1)
  if (metric === undefined || last === undefined) return []
  const contenders = all.filter((one) =>
    points.every((at) => predictMetricByFormula(one, at, metric) !== null),
  )
  if (contenders.length < 2) return []

  const { title } = METRIC_DEFINITIONS[metric]
  const ranked = (among: readonly Contender[], point: MeasurementPoint) => rank(among, point, metric)
  const leaders = (among: readonly Contender[], point: MeasurementPoint) =>
    ranked(among, point).flatMap(({ contender, isLeader }) => (isLeader ? contender : []))
  const choices = (among: readonly Contender[]) =>
    describeChoices(
      experimentCase,
      (at) => listOf(leaders(among, at).map(contenderInSentence), 'or') || 'none (all are overloaded)',
    )
  const margin = (among: readonly Contender[]) => {
    const estimates = ranked(among, last)
    const [best, next] = [estimates.find((one) => one.isLeader), estimates.find((one) => !one.isLeader)]
    // A request that crosses no delayed link has an estimate of 0, which gives no factor.
    if (best === undefined || next === undefined || best.cost === 0) return []
    const where = varies === null ? '' : `At ${axisOf(experimentCase).text(last.x ?? 0)}, `
    if (next.cost === Infinity) return `${where}${contenderInSentence(next.contender)} would be overloaded.`
    const figures = { better: best.figure, worse: next.figure }
    const factor = next.cost / best.cost
    return `${where}${describeLead({ metric, better: best.contender, worse: next.contender, figures, factor })}`
  }
  const pair = findCraqAndPlainRaft(ranked(contenders, last).map(({ contender }) => contender))
  const hasOthers = pair !== null && contenders.length > pair.length
  const choosesNonProductionProtocol = points.some((at) =>
    leaders(contenders, at).some(isNonProductionProtocol),
  )
  return [
    `By the estimated ${title}, choose ${choices(contenders)}. Estimates within 10 % count as a tie.`,
    margin(contenders),
    hasOthers ? [`Between CRAQ and plain Raft, choose ${choices(pair)}.`, margin(pair)].flat() : [],
    choosesNonProductionProtocol ? ONLY_CRAQ_FOR_PRODUCTION : [],
  ].flat()
}

/** Returns the contenders with their estimates, the best first. A lower `cost` is better. */
function rank(contenders: readonly Contender[], point: MeasurementPoint, metric: MetricName) {
  const estimates = contenders.map((contender) => {
    const figure = predictMetricByFormula(contender, point, metric) ?? Number.NaN
    if (METRIC_DEFINITIONS[metric].better === 'higher') return { contender, figure, cost: 1 / figure }
    // The formulas have no queues, so their latency means nothing if the links cannot carry the rate.
    const limit = predictMetricByFormula(contender, point, 'throughput') ?? Infinity
    const isOverloaded = point.loop.type === 'open' && limit < point.loop.perSecond
    return { contender, figure, cost: isOverloaded ? Infinity : figure }
  })
  const lowest = Math.min(...estimates.map(({ cost }) => cost))
  return estimates
    .map((one) => ({ ...one, isLeader: one.cost < Infinity && one.cost <= TIE_FACTOR * lowest }))
    .sort((a, b) => a.cost - b.cost)
}
