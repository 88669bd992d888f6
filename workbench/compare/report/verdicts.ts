/** Writes the sentences that name a winner. A sentence that gives a factor also gives its two figures. */

import { listOf } from '../../../runtime/list-text.ts'
import type { Contender } from '../description/contenders.ts'
import type { Experiment, ExperimentCase } from '../description/experiment.ts'
import type { MeasurementPoint } from '../description/measurement-point.ts'
import type { MetricName } from '../description/metrics.ts'
import { writesWaitForFaultyReplica } from '../formulas/protocols.ts'
import { type Lead, ResultsAnalysis } from './analysis.ts'
import { axisOf, contenderInSentence } from './captions.ts'
import { METRIC_DEFINITIONS } from './metrics.ts'

/** The comparison of all contenders by one metric at one point: a row of a table, or a bar chart. */
export interface Contest {
  readonly analysis: ResultsAnalysis
  readonly experimentCase: ExperimentCase
  readonly point: MeasurementPoint
  readonly metric: MetricName
}

export type ContestOutcome =
  | {
      readonly type: 'won'
      /** The best contender, followed by those that tie with it. */
      readonly leaders: readonly [Contender, ...Contender[]]
      readonly runnerUp: Contender
    }
  /** `reason` completes a sentence after "because", and `remedy` is a sentence that names a flag. */
  | { readonly type: 'undecided'; readonly reason: string; readonly remedy: string }

const MORE_SAMPLES = 'A higher --starts or --seconds may decide it (see --help-all).'
export const ONLY_CRAQ_FOR_PRODUCTION =
  'In Catenary, only CRAQ is meant for production. The other protocols exist for comparison.'

export const canHaveWinner = (metric: MetricName): boolean => METRIC_DEFINITIONS[metric].better !== 'neither'

export function decideContest({ analysis, experimentCase, point, metric }: Contest): ContestOutcome {
  const undecided = (reason: string, remedy: string) => ({ type: 'undecided', reason, remedy }) as const
  if (analysis.controlHolds(point, metric) === false) return undecided('the control fails', MORE_SAMPLES)
  if (analysis.isClimbing(point)) return undecided('a rate still climbs', 'A longer --warm-up helps.')
  const verdict = analysis.verdict(experimentCase, point, metric)
  if (verdict === null) return undecided('there are too few samples', 'Use --starts 2 or more.')
  const { leaders, runnerUp } = verdict
  if (runnerUp !== null) return { type: 'won', leaders, runnerUp }
  return leaders.every((contender) => analysis.isOverloaded(point, contender))
    ? undecided('all are overloaded', 'A lower --rate helps.')
    : undecided('the differences are within the noise', MORE_SAMPLES)
}

/** Returns the caption of a bar chart. */
export function describeContest(contest: Contest): string {
  const outcome = decideContest(contest)
  if (outcome.type === 'undecided') return `There is no winner, because ${outcome.reason}.`
  const [best, ...tied] = outcome.leaders.map(contenderInSentence)
  const ties = tied.length === 0 ? '' : ` ${listOf(tied)} ${tied.length === 1 ? 'ties' : 'tie'} with ${best}.`
  return `${describeMargin(contest, outcome)}${ties}`
}

function describeMargin(
  { analysis, point, metric }: Contest,
  { leaders: [best], runnerUp }: ContestOutcome & { type: 'won' },
): string {
  const { text, better: direction } = METRIC_DEFINITIONS[metric]
  const lead = analysis.lead(point, { metric, better: best, worse: runnerUp })
  // The latency of an overloaded system says only how long the slice was.
  return direction === 'lower' && analysis.isOverloaded(point, runnerUp)
    ? `${contenderInSentence(best)} takes ${text(lead.figures.better)}, and ${contenderInSentence(runnerUp)} is overloaded.`
    : describeLead(lead)
}

export function describeLead({ metric, better, worse, figures, factor }: Lead): string {
  const [betterName, worseName] = [better, worse].map(contenderInSentence)
  const { text, better: direction } = METRIC_DEFINITIONS[metric]
  const format = (ratio: number) => (ratio < 100 ? ratio.toPrecision(3) : `${Math.round(ratio)}`)
  const times = `${format(factor)} times`
  // The factor comes from neighbouring starts, so it need not be the ratio of the two medians.
  if (format(factor) !== format((figures.better / figures.worse) ** (direction === 'higher' ? 1 : -1))) {
    const verb = direction === 'higher' ? 'reaches' : 'takes'
    return `${betterName} ${verb} ${text(figures.better)}, and ${worseName} ${verb} ${text(figures.worse)}. Start by start, the ratio is ${format(factor)}.`
  }
  return direction === 'higher'
    ? `${betterName} reaches ${text(figures.better)}, which is ${times} the ${text(figures.worse)} of ${worseName}.`
    : `${betterName} takes ${text(figures.better)}, and ${worseName} takes ${text(figures.worse)}, or ${times} as long.`
}

/**
 * Says which contender to choose, by how much it wins, and what that costs. It also chooses between CRAQ and
 * plain Raft. The case's first metric that can have a winner decides. If a parameter varies, the margin and
 * the price are taken at the highest value that has a winner.
 *
 * @returns no sentences if there is nothing to choose.
 */
export function adviseOnCase(analysis: ResultsAnalysis, experimentCase: ExperimentCase): string[] {
  const metric = analysis.measuredMetrics(experimentCase).find(canHaveWinner)
  if (metric === undefined || analysis.contenders.length < 2) return []
  const { title } = METRIC_DEFINITIONS[metric]
  const { contest, outcome, outcomes, choices, where } = decideCase(analysis, experimentCase, metric)
  if (outcome.type === 'undecided')
    return [`This run names no winner, because ${outcome.reason}.`, listFigures(contest), outcome.remedy]

  const choosesNonProductionProtocol = outcomes.some(
    (each) => each.type === 'won' && each.leaders.some(isNonProductionProtocol),
  )
  const sentences = [
    experimentCase.varies === null
      ? `Choose ${choices}, by the ${title}.`
      : `By the ${title}, the choice for each value of "${axisOf(experimentCase).title}" is: ${choices}.`,
    `${where}${describeMargin(contest, outcome)}`,
    ...outcome.leaders.slice(1).map((tied) => describeTie(contest, tied)),
    ...outcome.leaders.map((leader) => describePrice(contest, leader)),
    ...adviseOnCraqOrPlainRaft(contest, outcome.leaders),
    ...(choosesNonProductionProtocol ? [ONLY_CRAQ_FOR_PRODUCTION] : []),
  ]
  return [...new Set(sentences)] // the winner's margin may be that between CRAQ and plain Raft
}

/** Decides the contests at all points. `contest` is the last one that has a winner, or else the last of all. */
function decideCase(analysis: ResultsAnalysis, experimentCase: ExperimentCase, metric: MetricName) {
  const { points, varies } = experimentCase
  const outcomeAt = (point: MeasurementPoint) => decideContest({ analysis, experimentCase, point, metric })
  const point = points.findLast((at) => outcomeAt(at).type === 'won') ?? points.at(-1)
  if (point === undefined) throw new RangeError('the case has no point')
  return {
    contest: { analysis, experimentCase, point, metric },
    outcome: outcomeAt(point),
    outcomes: points.map(outcomeAt),
    choices: describeChoices(experimentCase, (at) => {
      const outcome = outcomeAt(at)
      return outcome.type === 'won' ? listOf(outcome.leaders.map(contenderInSentence), 'or') : 'no winner'
    }),
    where: varies === null ? '' : `At ${axisOf(experimentCase).text(point.x ?? 0)}, `,
  }
}

/** Returns the choice of a case with one point, or a text such as `CRAQ at 3 and 5; ABD at 7`. */
export function describeChoices(
  experimentCase: ExperimentCase,
  choiceAt: (point: MeasurementPoint) => string,
): string {
  const valuesByChoice = new Map<string, string[]>()
  for (const point of experimentCase.points) {
    const choice = choiceAt(point)
    valuesByChoice.set(choice, [
      ...(valuesByChoice.get(choice) ?? []),
      axisOf(experimentCase).text(point.x ?? 0),
    ])
  }
  return [...valuesByChoice]
    .map(([choice, values]) => (experimentCase.varies === null ? choice : `${choice} at ${listOf(values)}`))
    .join('; ')
}

/** The best protocol may be one that no product offers, so the advice also compares the two that many do. */
function adviseOnCraqOrPlainRaft(
  { analysis, experimentCase, point, metric }: Contest,
  leaders: readonly Contender[],
): string[] {
  const bestFirst = analysis.contenders
    .filter((contender) => analysis.figure(point, contender, metric) !== null)
    .sort((better, worse) => 1 - analysis.lead(point, { metric, better, worse }).factor)
  const pair = findCraqAndPlainRaft(bestFirst)
  if (pair === null || analysis.contenders.length === pair.length) return []
  // The advice has already called these two a tie.
  if (experimentCase.varies === null && pair.every((one) => leaders.includes(one))) return []
  const { contest, outcome, choices, where } = decideCase(
    new PairAnalysis(analysis, pair),
    experimentCase,
    metric,
  )
  if (outcome.type === 'undecided')
    return [
      `Between CRAQ and plain Raft, there is no winner, because ${outcome.reason}.`,
      listFigures(contest),
    ]
  return [
    `Between CRAQ and plain Raft, ${experimentCase.varies === null ? 'choose' : 'the choice is:'} ${choices}.`,
    `${where}${describeMargin(contest, outcome)}`,
  ]
}

/** An analysis in which only two contenders compete. The noise still comes from the control of the whole run. */
class PairAnalysis extends ResultsAnalysis {
  override readonly experiment: Experiment
  override readonly contenders: readonly Contender[]

  constructor({ results, experiment }: ResultsAnalysis, pair: readonly Contender[]) {
    super(results)
    this.experiment = experiment
    this.contenders = pair
  }
}

/** Returns the first linearizable CRAQ and the first Raft without quorum leases, or null if one is missing. */
export function findCraqAndPlainRaft(contenders: readonly Contender[]): [Contender, Contender] | null {
  const find = (...protocols: string[]) =>
    contenders.find(
      (one) => one.kind === 'catenary' && one.isLinearizable && protocols.includes(one.replication),
    )
  const [craq, raft] = [find('craq'), find('raft', 'raft-lease')]
  return craq === undefined || raft === undefined ? null : [craq, raft]
}

export const isNonProductionProtocol = (contender: Contender): boolean =>
  contender.kind === 'catenary' && contender.replication !== 'craq'

function describeTie({ analysis, point, metric }: Contest, tied: Contender): string {
  const { text, better: direction } = METRIC_DEFINITIONS[metric]
  const median = analysis.figure(point, tied, metric)?.median ?? Number.NaN
  const verb = direction === 'higher' ? 'reaches' : 'takes'
  return `${contenderInSentence(tied)} ${verb} ${text(median)}, which counts as a tie.`
}

function listFigures({ analysis, experimentCase, point, metric }: Contest): string {
  const { title, text } = METRIC_DEFINITIONS[metric]
  const figures = analysis.contenders.flatMap((contender) => {
    const figure = analysis.figure(point, contender, metric)
    return figure === null ? [] : `${text(figure.median)} with ${contenderInSentence(contender)}`
  })
  const where = point.x === null ? '' : ` at ${axisOf(experimentCase).text(point.x)}`
  return `The ${title}${where} was ${listOf(figures) || 'not measured'}.`
}

/** Says what choosing the winner costs: the respects in which a rival is better. */
function describePrice({ analysis, experimentCase, point }: Contest, winner: Contender): string {
  const name = contenderInSentence(winner)
  // The last replica is the least likely to coordinate writes. If they wait even for it, they wait for all.
  const waitsForLast = (contender: Contender) =>
    writesWaitForFaultyReplica(contender, point, point.replicas - 1)
  const stallsMore =
    waitsForLast(winner) && analysis.contenders.some((rival) => waitsForLast(rival) === false)
  const price = analysis.price(experimentCase, point, winner)
  const drawbacks = [
    ...(price === null ? [] : [describeRivalLead(price)]),
    ...(stallsMore ? ['its writes pause if any one replica fails'] : []),
  ]
  return drawbacks.length === 0
    ? `No rival is clearly better than ${name} in throughput or latency.`
    : `The price of ${name} is that ${drawbacks.join(', and that ')}.`
}

function describeRivalLead({ metric, better, figures }: Lead): string {
  const { title, text } = METRIC_DEFINITIONS[metric]
  return `its ${title} is ${text(figures.worse)}, against ${text(figures.better)} with ${contenderInSentence(better)}`
}
