/**
 * Turns slices into figures, and decides who wins. A figure is the value of one metric for one contender at
 * one point.
 *
 * Two contenders are compared by the ratios of their slices with the same start and round. The control is the
 * first contender once more: its ratios show how large a difference chance and the machine's drift make.
 */
import type { Contender } from '../description/contenders.ts'
import {
  buildExperiment,
  type Experiment,
  type ExperimentCase,
  isCpuBound,
  type MeasurementPoint,
} from '../description/experiment.ts'
import type { MetricName } from '../description/metrics.ts'
import type { ExperimentResults, TimeSliceResult } from '../results.ts'
import { isClimbing, type MedianAndRange, medianAndRange, medianOrZero } from '../statistics.ts'
import { METRIC_DEFINITIONS } from './metrics.ts'

/** The control holds at a point if its median figure is within this share of the first contender's. */
export const CONTROL_TOLERANCE = 0.1
/** Figures that differ by less than this factor always tie, even if the control shows no deviation. */
const NOISE_MIN = 1.03
/** A system is overloaded if it answers less than this share of the offered requests. */
const ANSWERED_SHARE_MIN = 0.93
/** A rate that climbs from slice to slice may be chance, unless it does so in at least this many starts. */
const CLIMBING_STARTS_MIN = 3

/** The metrics that are searched for a winner's *price*: the metric in which a rival beats it most. */
const PRICE_METRICS = [
  'throughput',
  'read-mean',
  'read-median',
  'read-p99',
  'write-mean',
  'write-median',
  'write-p99',
] as const
/** A higher latency is a price only if the difference is at least this share of the winner's mean latency. */
const PRICE_SHARE_MIN = 0.1

/** The requests on which the figures of one contender at one point rest, in all starts together. */
export interface SampleSize {
  readonly reads: number
  readonly writes: number
  readonly starts: number
  /** Whether some slice reached its time limit with too few requests. */
  readonly isCapped: boolean
}

interface ContenderPair {
  readonly metric: MetricName
  readonly better: Contender
  readonly worse: Contender
}

/** How far one contender is ahead of another in one metric. */
export interface Lead extends ContenderPair {
  readonly figures: { readonly better: number; readonly worse: number }
  /** How many times better the better figure is. */
  readonly factor: number
}

/** Says who is best at one point. */
export interface PointVerdict {
  /** The best contender, and then all down to the last one that it does not beat by more than the noise. */
  readonly leaders: readonly [Contender, ...Contender[]]
  /** The best of the other contenders, or null if all are leaders. */
  readonly runnerUp: Contender | null
}

export class ResultsAnalysis {
  readonly results: ExperimentResults
  readonly experiment: Experiment
  /** The contenders of which something was measured. */
  readonly contenders: readonly Contender[]

  /** @throws {ExperimentError} the description in the results is invalid. */
  constructor(results: ExperimentResults) {
    this.results = results
    this.experiment = buildExperiment(results.description)
    const measured = new Set(results.slices.map(({ contender }) => contender))
    this.contenders = this.experiment.contenders.filter(({ name }) => measured.has(name))
  }

  slicesOf(point: MeasurementPoint, contender: Contender | 'control'): TimeSliceResult[] {
    const index = this.experiment.points.indexOf(point)
    return this.results.slices.filter(
      (slice) =>
        slice.point === index &&
        (contender === 'control' ? slice.isControl : !slice.isControl && slice.contender === contender.name),
    )
  }

  /**
   * Returns the median over the starts, and their range. It is null if nothing was measured.
   *
   * @param site - counts only the requests of the clients there. Default: all requests.
   */
  figure(
    point: MeasurementPoint,
    contender: Contender,
    metric: MetricName,
    site?: string,
  ): MedianAndRange | null {
    const { of, ofPart } = METRIC_DEFINITIONS[metric]
    const figureOf = (slice: TimeSliceResult) => {
      if (site === undefined) return of(slice, point)
      const part = slice.sites?.[site]
      return (part && ofPart?.(part)) ?? null
    }
    return medianAndRange(samplesOf(this.slicesOf(point, contender), figureOf))
  }

  /** Returns the metrics that a case shows, without those of which no contender has a figure. */
  measuredMetrics({ show, points }: ExperimentCase): MetricName[] {
    return show.filter((metric) =>
      points.some((point) =>
        this.contenders.some((contender) => this.figure(point, contender, metric) !== null),
      ),
    )
  }

  sampleSize(point: MeasurementPoint, contender: Contender | 'control'): SampleSize {
    const slices = this.slicesOf(point, contender)
    const total = (kind: 'reads' | 'writes') =>
      slices.reduce((sum, slice) => sum + (slice[kind]?.count ?? 0), 0)
    return {
      reads: total('reads'),
      writes: total('writes'),
      starts: new Set(slices.map(({ start }) => start)).size,
      isCapped: slices.some(({ isCapped }) => isCapped === true),
    }
  }

  /** Returns the figure of the control, divided by that of the first contender. */
  control(point: MeasurementPoint, metric: MetricName): MedianAndRange | null {
    return medianAndRange(this.#controlRatios(point, metric))
  }

  /** Whether the control agrees with the first contender. Null if this figure has no control. */
  controlHolds(point: MeasurementPoint, metric: MetricName): boolean | null {
    const ratio = this.control(point, metric)
    return ratio === null ? null : Math.abs(ratio.median - 1) <= CONTROL_TOLERANCE
  }

  /**
   * Whether some contender was still getting faster at a point: at the end of its warm-up, or from slice to
   * slice in every start. Its figures then depend on the progress of its JIT compiler.
   */
  isClimbing(point: MeasurementPoint): boolean {
    const isSimulated = this.experiment.costs !== null
    if (isSimulated || !isCpuBound(point)) return false
    return this.contenders.some((contender) => {
      const slices = this.slicesOf(point, contender)
      const starts = [...new Set(slices.map(({ start }) => start))]
      const ratesIn = (start: number) =>
        slices.flatMap((slice) => (slice.start === start ? slice.perSecond : []))
      if (slices.some(({ isCold }) => isCold)) return true
      return starts.length >= CLIMBING_STARTS_MIN && starts.map(ratesIn).every(isClimbing)
    })
  }

  /**
   * Returns the factor by which two figures must differ to name a winner, or null if the control has too few
   * samples to tell. It is the control's largest deviation at this point. A point can be quiet by luck, so
   * the factor is at least that of the typical point of its case.
   */
  noise(experimentCase: ExperimentCase, point: MeasurementPoint, metric: MetricName): number | null {
    const deviationAt = (at: MeasurementPoint) => {
      const ratios = this.#controlRatios(at, metric)
      // A single ratio says too little about the noise.
      return ratios.length < 2 ? [] : [Math.max(...ratios.map((ratio) => Math.max(ratio, 1 / ratio)))]
    }
    const [deviation] = deviationAt(point)
    return deviation === undefined
      ? null
      : Math.max(deviation, medianOrZero(experimentCase.points.flatMap(deviationAt)), NOISE_MIN)
  }

  /**
   * Finds the best contenders at a point.
   *
   * @returns null if there is nobody to compare, the noise is unknown, the control fails, or a rate climbs.
   */
  verdict(experimentCase: ExperimentCase, point: MeasurementPoint, metric: MetricName): PointVerdict | null {
    if (this.noise(experimentCase, point, metric) === null || !this.controlHolds(point, metric)) return null
    if (this.isClimbing(point)) return null
    const sign = signOf(metric)
    // The latency of an overloaded contender means nothing, so it ranks behind all others.
    const isBehind = (contender: Contender) => isLatency(metric) && this.isOverloaded(point, contender)
    const [best, ...others] = this.contenders
      .flatMap((contender) => {
        const figure = this.figure(point, contender, metric)
        return figure === null ? [] : [{ contender, sortKey: sign * figure.median }]
      })
      .sort((a, b) => Number(isBehind(a.contender)) - Number(isBehind(b.contender)) || a.sortKey - b.sortKey)
      .map(({ contender }) => contender)
    if (best === undefined || others.length === 0) return null
    const isBeaten = (other: Contender) =>
      isBehind(other)
        ? !isBehind(best)
        : this.#beats(experimentCase, point, { metric, better: best, worse: other })
    // The leaders are all contenders down to the last one that ties with the best.
    const tiedCount = others.map(isBeaten).lastIndexOf(false) + 1
    return { leaders: [best, ...others.slice(0, tiedCount)], runnerUp: others[tiedCount] ?? null }
  }

  /**
   * Returns the largest lead that a rival has over the winner in any metric, or null if there is none. A
   * metric that the table shows is preferred. The control need not hold in that metric, because a price that
   * is left out would flatter the winner. The factor must still exceed the control's deviation.
   */
  price(experimentCase: ExperimentCase, point: MeasurementPoint, winner: Contender): Lead | null {
    const rivals = this.contenders.filter((rival) => rival !== winner && !this.isOverloaded(point, rival))
    const meanUs = this.figure(point, winner, 'mean')?.median ?? 0
    const prices = PRICE_METRICS.flatMap((metric) =>
      rivals
        .filter((rival) => this.#beats(experimentCase, point, { metric, better: rival, worse: winner }))
        .map((rival) => this.lead(point, { metric, better: rival, worse: winner }))
        .filter(
          ({ figures }) => !isLatency(metric) || figures.worse - figures.better >= PRICE_SHARE_MIN * meanUs,
        ),
    )
    const largestFirst = prices.sort((a, b) => b.factor - a.factor)
    return largestFirst.find(({ metric }) => experimentCase.show.includes(metric)) ?? largestFirst[0] ?? null
  }

  /** Compares two contenders by their medians, which are the figures that the tables and bars show. */
  lead(point: MeasurementPoint, pair: ContenderPair): Lead {
    const medianOf = (contender: Contender) =>
      this.figure(point, contender, pair.metric)?.median ?? Number.NaN
    const figures = { better: medianOf(pair.better), worse: medianOf(pair.worse) }
    return { ...pair, figures, factor: (figures.worse / figures.better) ** signOf(pair.metric) }
  }

  /** A contender beats another if it is better in every start, and in the median by more than the noise. */
  #beats(experimentCase: ExperimentCase, point: MeasurementPoint, pair: ContenderPair): boolean {
    const { metric, better, worse } = pair
    const ratios = this.#ratios(point, metric, [worse, better])
    const factors = medianAndRange(ratios.map((ratio) => ratio ** signOf(metric)))
    const noise = this.noise(experimentCase, point, metric) ?? Number.POSITIVE_INFINITY
    return factors !== null && factors.min > 1 && factors.median > noise
  }

  /** Whether a contender falls behind a fixed rate. Its latencies then grow with the length of a slice. */
  isOverloaded(point: MeasurementPoint, contender: Contender): boolean {
    const { loop, faults } = point
    const answered = this.figure(point, contender, 'throughput')?.median ?? Number.POSITIVE_INFINITY
    return loop.type === 'open' && faults.length === 0 && answered < ANSWERED_SHARE_MIN * loop.perSecond
  }

  #controlRatios(point: MeasurementPoint, metric: MetricName): number[] {
    const [first] = this.experiment.contenders
    if (first === undefined || METRIC_DEFINITIONS[metric].better === 'neither') return []
    return this.#ratios(point, metric, ['control', first])
  }

  /** Returns the ratios of two contenders' figures in slices of the same round, reduced by `samplesOf`. */
  #ratios(
    point: MeasurementPoint,
    metric: MetricName,
    [dividend, divisor]: readonly [Contender | 'control', Contender],
  ): number[] {
    const figureOf = (slice?: TimeSliceResult) =>
      (slice && METRIC_DEFINITIONS[metric].of(slice, point)) ?? Number.NaN
    const others = this.slicesOf(point, divisor)
    return samplesOf(this.slicesOf(point, dividend), (slice) => {
      const ratio =
        figureOf(slice) /
        figureOf(others.find(({ start, round }) => start === slice.start && round === slice.round))
      return Number.isNaN(ratio) ? null : ratio
    })
  }
}

const isLatency = (metric: MetricName) => /(mean|median|p99)$/.test(metric)
/** Multiplied by this sign, the better of two figures is the lower one. */
const signOf = (metric: MetricName) => (METRIC_DEFINITIONS[metric].better === 'higher' ? -1 : 1)

/**
 * Returns the median of each start, because the slices of one start are not independent. If there is only one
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
