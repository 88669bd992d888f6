/**
 * Turns slices into figures, and decides who wins. A figure is the value of one metric for one contender at
 * one point.
 *
 * The slices of one cluster follow each other, so together they are one sample. Two contenders are compared by
 * the ratios of samples that were taken next to each other. The control is the first contender once more: its
 * samples count in that contender's figure, and its ratios show how large a difference chance makes.
 */
import type { Contender } from '../description/contenders.ts'
import { buildExperiment, type Experiment, type ExperimentCase } from '../description/experiment.ts'
import { isCpuBound, type MeasurementPoint } from '../description/measurement-point.ts'
import type { MetricName } from '../description/metrics.ts'
import { requestsPerSecond } from '../description/trace.ts'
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
  /** The number of clusters, including the controls. */
  readonly starts: number
  /** Whether some slice reached its time limit with too few requests. */
  readonly isCapped: boolean
}

/** The median of the slices of one cluster. */
interface Sample extends Required<Pick<TimeSliceResult, 'start' | 'stage' | 'isControl'>> {
  readonly value: number
}

interface ContenderPair {
  readonly metric: MetricName
  readonly better: Contender
  readonly worse: Contender
}

/** How far one contender is ahead of another in one metric. */
export interface Lead extends ContenderPair {
  readonly figures: { readonly better: number; readonly worse: number }
  /** How many times better the better contender was, in the median of neighbouring starts. */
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
    this.experiment = buildExperiment(results.description, results.inputs, results.contenders)
    const measured = new Set(results.slices.map(({ contender }) => contender))
    this.contenders = this.experiment.contenders.filter(({ name }) => measured.has(name))
  }

  /** Returns the slices of a contender. Those of the first contender include the control's. */
  slicesOf(point: MeasurementPoint, contender: Contender): TimeSliceResult[] {
    const index = this.experiment.points.indexOf(point)
    return this.results.slices.filter((slice) => slice.point === index && slice.contender === contender.name)
  }

  /**
   * Returns the median of all clusters of a contender, and their range. It is null if nothing was measured.
   *
   * @param site - counts only the requests of the clients there. Default: all requests.
   */
  figure(
    point: MeasurementPoint,
    contender: Contender,
    metric: MetricName,
    site?: string,
  ): MedianAndRange | null {
    return medianAndRange(this.#samples(point, contender, metric, site).map(({ value }) => value))
  }

  /** Returns one contender's figure divided by another's, from the starts in which they were nearest. */
  ratio(
    point: MeasurementPoint,
    metric: MetricName,
    [dividend, divisor]: readonly [Contender, Contender],
  ): MedianAndRange | null {
    return medianAndRange(
      neighbourRatios(this.#samples(point, dividend, metric), this.#samples(point, divisor, metric)),
    )
  }

  #samples(point: MeasurementPoint, contender: Contender, metric: MetricName, site?: string): Sample[] {
    const { of, ofPart } = METRIC_DEFINITIONS[metric]
    const figureOf = (slice: TimeSliceResult) => {
      if (site === undefined) return of(slice, point)
      const part = slice.sites?.[site]
      return (part && ofPart?.(part)) ?? null
    }
    return groupByCluster(this.slicesOf(point, contender)).flatMap((slices) => {
      const [first] = slices
      const value = medianAndRange(slices.flatMap((slice) => figureOf(slice) ?? []))?.median
      return first === undefined || value === undefined ? [] : { stage: 0, ...first, value }
    })
  }

  /** Returns the metrics that a case shows, without those of which no contender has a figure. */
  measuredMetrics({ show, points }: ExperimentCase): MetricName[] {
    return show.filter((metric) =>
      points.some((point) =>
        this.contenders.some((contender) => this.figure(point, contender, metric) !== null),
      ),
    )
  }

  sampleSize(point: MeasurementPoint, contender: Contender): SampleSize {
    const slices = this.slicesOf(point, contender)
    const total = (kind: 'reads' | 'writes') =>
      slices.reduce((sum, slice) => sum + (slice[kind]?.count ?? 0), 0)
    return {
      reads: total('reads'),
      writes: total('writes'),
      starts: groupByCluster(slices).length,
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
      if (slices.some(({ isCold }) => isCold)) return true
      const rates = groupByCluster(slices).map((cluster) => cluster.map(({ perSecond }) => perSecond))
      return rates.length >= CLIMBING_STARTS_MIN && rates.every(isClimbing)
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

  /** Compares two contenders. The factor comes from neighbouring starts, and not from the two figures. */
  lead(point: MeasurementPoint, pair: ContenderPair): Lead {
    const medianOf = (contender: Contender) =>
      this.figure(point, contender, pair.metric)?.median ?? Number.NaN
    const figures = { better: medianOf(pair.better), worse: medianOf(pair.worse) }
    return { ...pair, figures, factor: this.#factors(point, pair)?.median ?? Number.NaN }
  }

  /** A contender beats another if it is better in every start, and in the median by more than the noise. */
  #beats(experimentCase: ExperimentCase, point: MeasurementPoint, pair: ContenderPair): boolean {
    const factors = this.#factors(point, pair)
    const noise = this.noise(experimentCase, point, pair.metric) ?? Number.POSITIVE_INFINITY
    return factors !== null && factors.min > 1 && factors.median > noise
  }

  /** Returns how many times better one contender is than the other. */
  #factors(point: MeasurementPoint, { metric, better, worse }: ContenderPair): MedianAndRange | null {
    return this.ratio(point, metric, signOf(metric) < 0 ? [better, worse] : [worse, better])
  }

  /** Whether a contender falls behind a fixed rate. Its latencies then grow with the length of a slice. */
  isOverloaded(point: MeasurementPoint, contender: Contender): boolean {
    const { loop, faults, trace } = point
    if (loop.type === 'closed' || faults.length > 0) return false
    const window = trace?.summary.window
    const offered = trace && window ? trace.speed * requestsPerSecond(window) : loop.perSecond
    const answered = this.figure(point, contender, 'throughput')?.median ?? Number.POSITIVE_INFINITY
    return answered < ANSWERED_SHARE_MIN * offered
  }

  #controlRatios(point: MeasurementPoint, metric: MetricName): number[] {
    const [first] = this.experiment.contenders
    if (first === undefined || METRIC_DEFINITIONS[metric].better === 'neither') return []
    const samples = this.#samples(point, first, metric)
    return neighbourRatios(
      samples.filter(({ isControl }) => isControl),
      samples.filter(({ isControl }) => !isControl),
    )
  }
}

const isLatency = (metric: MetricName) => /(mean|median|p99|p99\.9)$/.test(metric)
/** Multiplied by this sign, the better of two figures is the lower one. */
const signOf = (metric: MetricName) => (METRIC_DEFINITIONS[metric].better === 'higher' ? -1 : 1)

/** Groups slices by the cluster that they measured. The controls come last. */
function groupByCluster(slices: readonly TimeSliceResult[]): TimeSliceResult[][] {
  const groups = new Map<string, TimeSliceResult[]>()
  for (const slice of slices.toSorted((a, b) => Number(a.isControl) - Number(b.isControl))) {
    const key = `${slice.start} ${slice.stage} ${slice.isControl}`
    groups.set(key, [...(groups.get(key) ?? []), slice])
  }
  return [...groups.values()]
}

/** Divides the samples of one system by their neighbours among the other's. The rarer system sets the pairs. */
function neighbourRatios(dividends: readonly Sample[], divisors: readonly Sample[]): number[] {
  if (dividends.length > divisors.length)
    return neighbourRatios(divisors, dividends).map((ratio) => 1 / ratio)
  return dividends.flatMap(({ start, stage, value }) => {
    const distance = (other: Sample) => Math.abs(other.stage - stage)
    const [nearest] = divisors
      .filter((other) => other.start === start)
      .sort((a, b) => distance(a) - distance(b))
    const ratio = value / (nearest?.value ?? Number.NaN)
    return Number.isNaN(ratio) ? [] : ratio
  })
}
