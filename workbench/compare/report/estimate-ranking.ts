/** Orders contenders by what the formulas expect of them. */
import type { Contender } from '../description/contenders.ts'
import type { MeasurementPoint } from '../description/measurement-point.ts'
import type { MetricName } from '../description/metrics.ts'
import { predictMetricByFormula } from '../formulas/formulas.ts'
import { METRIC_DEFINITIONS } from './metrics.ts'

interface Estimate {
  readonly contender: Contender
  readonly figure: number
  /** A lower cost is better. It is infinite if the contender would be overloaded. */
  readonly cost: number
}

/** Estimates that differ by less than this factor tie. */
export const TIE_FACTOR = 1.1

/** Returns the contenders that have an estimate at all points. */
export const withEstimates = (
  contenders: readonly Contender[],
  points: readonly MeasurementPoint[],
  metric: MetricName,
): Contender[] =>
  contenders.filter((one) => points.every((at) => predictMetricByFormula(one, at, metric) !== null))

/** Returns the contenders with their estimates, the best first. */
export function rankByEstimate(
  contenders: readonly Contender[],
  point: MeasurementPoint,
  metric: MetricName,
): (Estimate & { readonly isLeader: boolean })[] {
  const estimates = contenders.map((contender) => estimateCost(contender, point, metric))
  const lowest = Math.min(...estimates.map(({ cost }) => cost))
  return estimates
    .map((one) => ({ ...one, isLeader: one.cost < Infinity && one.cost <= TIE_FACTOR * lowest }))
    .sort((a, b) => a.cost - b.cost)
}

export function estimateCost(contender: Contender, point: MeasurementPoint, metric: MetricName): Estimate {
  const figure = predictMetricByFormula(contender, point, metric) ?? Number.NaN
  if (METRIC_DEFINITIONS[metric].better === 'higher') return { contender, figure, cost: 1 / figure }
  // The formulas have no queues, so their latency means nothing if the links cannot carry the rate.
  const limit = predictMetricByFormula(contender, point, 'throughput') ?? Infinity
  const isOverloaded = point.loop.type === 'open' && limit < point.loop.perSecond
  return { contender, figure, cost: isOverloaded ? Infinity : figure }
}
