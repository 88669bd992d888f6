/** The advice that the formulas give before anything has run, and how far they are known to err. */

import { listOf } from '../../../runtime/list-text.ts'
import type { Contender } from '../description/contenders.ts'
import type { ExperimentCase } from '../description/experiment.ts'
import type { MeasurementPoint } from '../description/measurement-point.ts'
import { axisOf, contenderInSentence } from './captions.ts'
import { rankByEstimate, withEstimates } from './estimate-ranking.ts'
import { METRIC_DEFINITIONS } from './metrics.ts'
import { describeTippingPoints } from './tipping-points.ts'
import {
  canHaveWinner,
  describeChoices,
  describeLead,
  findCraqAndPlainRaft,
  isNonProductionProtocol,
  ONLY_CRAQ_FOR_PRODUCTION,
} from './verdicts.ts'

/** The checks of docs/comparing/MAP.md. A test computes these figures from their results. */
export const KNOWN_ERROR_OF_ESTIMATE =
  'We have checked the mean of all requests across three regions. It differed from its estimate by -1 to +23 % in the simulator (12 workloads), and by +4 to +28 % on real processes (3 workloads). The errors were largest for CRAQ and quorum leases.'

/**
 * Names the best contenders by the case's first metric that can have a winner, and chooses between CRAQ and
 * plain Raft. It says where the choice would change. If a parameter varies, the figures are those of its highest value.
 *
 * @returns no sentences if fewer than two contenders have an estimate.
 */
export function adviseOnEstimate(all: readonly Contender[], experimentCase: ExperimentCase): string[] {
  const { points, show, varies } = experimentCase
  const metric = show.find(canHaveWinner)
  const last = points.at(-1)
  if (metric === undefined || last === undefined) return []
  const contenders = withEstimates(all, points, metric)
  if (contenders.length < 2) return []

  const { title } = METRIC_DEFINITIONS[metric]
  const ranked = (among: readonly Contender[], point: MeasurementPoint) =>
    rankByEstimate(among, point, metric)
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
  const sentences = [
    `By the estimated ${title}, choose ${choices(contenders)}. Estimates within 10 % count as a tie.`,
    margin(contenders),
    hasOthers ? [`Between CRAQ and plain Raft, choose ${choices(pair)}.`, margin(pair)].flat() : [],
    describeTippingPoints(contenders, experimentCase),
    choosesNonProductionProtocol ? ONLY_CRAQ_FOR_PRODUCTION : [],
  ].flat()
  return [...new Set(sentences)] // the winner's margin may be that between CRAQ and plain Raft
}
