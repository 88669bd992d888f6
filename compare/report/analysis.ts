/**
 * Turns slices into figures, and decides who wins.
 *
 * Slices of one round meet the same noise, so two contenders are compared by their ratios in each round. The
 * control is the first contender once more: its ratios show how large a difference chance alone makes.
 */
import type { ComparedProtocolOrStore } from '../description/contenders.ts'
import {
  buildExperiment,
  type Experiment,
  type ExperimentCase,
  type MeasurementConditions,
} from '../description/experiment.ts'
import type { MetricName } from '../description/metrics.ts'
import type { ExperimentResults, TimeSliceResult } from '../results.ts'
import { type MedianAndRange, medianAndRange, medianOrZero } from '../statistics.ts'
import { METRIC_DEFINITIONS } from './metrics.ts'

/** The control holds if its median throughput is within this share of the first contender's. */
export const CONTROL_RUN_THROUGHPUT_TOLERANCE = 0.1
/** A smaller difference never names a winner, even if the control shows none. */
const NOISE_MIN = 1.03
/** A system is overloaded if it answers less than this share of the offered requests. */
const KEEPS_UP = 0.93

/** Says who is best at one point. */
export interface BestSystemsAtDataPoint {
  /** The best contender, and all that it does not beat by more than the noise. */
  readonly leaders: readonly ComparedProtocolOrStore[]
  /**
   * How many times better the best contender is than the best of those that it beats. It is null if it beats
   * none, and infinite if it beats only overloaded ones.
   */
  readonly lead: number | null
}

export class ResultsAnalysis {
  readonly results: ExperimentResults
  readonly experiment: Experiment
  /** The contenders of which something was measured. */
  readonly contenders: readonly ComparedProtocolOrStore[]

  /** @throws {ExperimentError} the description in the results is invalid. */
  constructor(results: ExperimentResults) {
    this.results = results
    this.experiment = buildExperiment(results.description)
    const measured = new Set(results.slices.map(({ contender }) => contender))
    this.contenders = this.experiment.contenders.filter(({ name }) => measured.has(name))
  }

  slicesOf(point: MeasurementConditions, contender: ComparedProtocolOrStore | 'control'): TimeSliceResult[] {
    const index = this.experiment.points.indexOf(point)
    return this.results.slices.filter(
      (slice) =>
        slice.point === index &&
        (contender === 'control' ? slice.isControl : !slice.isControl && slice.contender === contender.name),
    )
  }

  /** Returns the median over the starts, and their range. It is null if nothing was measured. */
  figure(
    point: MeasurementConditions,
    contender: ComparedProtocolOrStore,
    metric: MetricName,
  ): MedianAndRange | null {
    return medianAndRange(samplesOf(this.slicesOf(point, contender), METRIC_DEFINITIONS[metric].of))
  }

  /** Returns the figure of the control, divided by that of the first contender. */
  control(point: MeasurementConditions, metric: MetricName): MedianAndRange | null {
    return medianAndRange(this.#controlRatios(point, metric))
  }

  /**
   * Returns the factor by which two figures must differ to name a winner, or null if the control has too few
   * samples to tell. It is the control's largest deviation at this point. A point can be quiet by luck, so
   * the factor is at least that of the typical point of its case.
   */
  noise(one: ExperimentCase, point: MeasurementConditions, metric: MetricName): number | null {
    const deviationAt = (at: MeasurementConditions) => {
      const ratios = this.#controlRatios(at, metric)
      return ratios.length < 2 ? [] : [Math.max(...ratios.map((ratio) => Math.max(ratio, 1 / ratio)))]
    }
    const [own] = deviationAt(point)
    return own === undefined ? null : Math.max(own, medianOrZero(one.points.flatMap(deviationAt)), NOISE_MIN)
  }

  /**
   * A contender beats another if it is better in every start, and in the median by more than the noise.
   *
   * @returns null if there is nobody to compare, or the noise is unknown.
   */
  verdict(
    one: ExperimentCase,
    point: MeasurementConditions,
    metric: MetricName,
  ): BestSystemsAtDataPoint | null {
    const noise = this.noise(one, point, metric)
    const sign = METRIC_DEFINITIONS[metric].isHigherBetter ? -1 : 1
    const isBehind = (contender: ComparedProtocolOrStore) =>
      isLatency(metric) && this.isOverloaded(point, contender)
    const [best, ...others] = this.contenders
      .flatMap((contender) => {
        const figure = this.figure(point, contender, metric)
        return figure === null ? [] : [{ contender, rank: sign * figure.median }]
      })
      .sort((a, b) => Number(isBehind(a.contender)) - Number(isBehind(b.contender)) || a.rank - b.rank)
      .map(({ contender }) => contender)
    if (noise === null || best === undefined || others.length === 0) return null
    const leads = others.map((other) => {
      if (isBehind(other)) return isBehind(best) ? null : Number.POSITIVE_INFINITY
      const ratios = ratiosOf(this.slicesOf(point, other), this.slicesOf(point, best), metric)
      const lead = medianAndRange(ratios.map((ratio) => ratio ** sign))
      return lead !== null && lead.min > 1 && lead.median > noise ? lead.median : null
    })
    const clear = leads.filter((lead) => lead !== null)
    return {
      leaders: [best, ...others.filter((_, i) => leads[i] === null)],
      lead: clear.length === 0 ? null : Math.min(...clear),
    }
  }

  /** Whether a contender falls behind a fixed rate. Its latencies then grow with the length of a slice. */
  isOverloaded(point: MeasurementConditions, contender: ComparedProtocolOrStore): boolean {
    const { loop, faults } = point
    const answered = this.figure(point, contender, 'throughput')?.median ?? Number.POSITIVE_INFINITY
    return loop.type === 'open' && faults.length === 0 && answered < KEEPS_UP * loop.perSecond
  }

  /**
   * Compares the throughput of the control with that of the first contender.
   *
   * @returns the median of the ratios at each point, and their range; null if the control was not measured.
   */
  get controlThroughput(): MedianAndRange | null {
    return medianAndRange(
      this.experiment.points.flatMap((point) => this.control(point, 'throughput')?.median ?? []),
    )
  }

  #controlRatios(point: MeasurementConditions, metric: MetricName): number[] {
    const [first] = this.experiment.contenders
    if (first === undefined) return []
    return ratiosOf(this.slicesOf(point, 'control'), this.slicesOf(point, first), metric)
  }
}

const isLatency = (metric: MetricName) => metric !== 'throughput' && metric !== 'cpu'

/** Divides each slice by the slice of the same round in `others`. */
function ratiosOf(
  slices: readonly TimeSliceResult[],
  others: readonly TimeSliceResult[],
  metric: MetricName,
): number[] {
  const { of } = METRIC_DEFINITIONS[metric]
  return samplesOf(slices, (slice) => {
    const other = others.find(({ start, round }) => start === slice.start && round === slice.round)
    const ratio = (of(slice) ?? Number.NaN) / ((other && of(other)) ?? Number.NaN)
    return Number.isNaN(ratio) ? null : ratio
  })
}

/**
 * Returns the median of each start, because the slices of one start share its luck. If there is only one
 * start, its slices are the samples.
 */
function samplesOf(
  slices: readonly TimeSliceResult[],
  read: (slice: TimeSliceResult) => number | null,
): number[] {
  const byStart = new Map<number, number[]>()
  for (const slice of slices) {
    const value = read(slice)
    if (value !== null) byStart.set(slice.start, [...(byStart.get(slice.start) ?? []), value])
  }
  return byStart.size === 1 ? [...byStart.values()].flat() : [...byStart.values()].map(medianOrZero)
}
