/** The page of metrics for Prometheus. Numbers are only computed when the page is read. */

import { Counter, collectDefaultMetrics, Gauge, Histogram, Registry } from '@prometheus-io/client'
import { type CumulativeLatencyHistogram, LATENCY_BUCKET_BOUNDS_MS } from '../../protocol/status.ts'
import { connectionCountsByListener } from '../../transport/connection-counts.ts'
import { listReachedLimits } from '../../transport/reached-limits.ts'
import { packageVersion } from '../package-version.ts'
import { droppedLineCount } from '../server-output.ts'

/** All labels of counters and gauges. The library rejects others, and so does the type `MetricSample`. */
const LABELS = [
  'chain',
  'listener',
  'code',
  'reason',
  'role',
  'successor',
  'member',
  'operation',
  'peer',
  'user',
] as const

type Labels = Readonly<Record<string, string>>

/** One value of a Prometheus metric, with its labels, such as `[{ chain: 'c0' }, 42]`. */
export type MetricSample = readonly [{ readonly [Name in (typeof LABELS)[number]]?: string }, number]

/** Reads a metric's values: samples with labels, a single number, or null if it has no value. */
type ReadSamples<View> = (view: View) => number | null | readonly MetricSample[]

/** The definition of one metric, and how to read it from a `View`, the data that a process reports. */
export type MetricFamily<View> =
  | {
      readonly type: 'counter' | 'gauge'
      readonly name: string
      readonly help: string
      readonly samples: ReadSamples<View>
    }
  | {
      readonly type: 'histogram'
      /** By Prometheus's convention, the name must end in `_seconds`. */
      readonly name: string
      readonly help: string
      /** Reads one histogram of latencies for each set of labels. */
      readonly times: (view: View) => readonly (readonly [Labels, CumulativeLatencyHistogram])[]
    }

export const defineGauge = <View>(
  name: string,
  help: string,
  samples: ReadSamples<View>,
): MetricFamily<View> => ({
  type: 'gauge',
  name,
  help,
  samples,
})

export const defineCounter = <View>(
  name: string,
  help: string,
  samples: ReadSamples<View>,
): MetricFamily<View> => ({
  type: 'counter',
  name,
  help,
  samples,
})

/**
 * Interval for sampling the event loop's delay. It is short enough to notice a pause, and long enough to cost
 * an idle process little.
 */
const LOOP_SAMPLE_MS = 50

const DROPPED_LINES_METRIC = defineCounter<unknown>(
  'catenary_log_lines_dropped_total',
  'Lines of the log that could not be written',
  droppedLineCount,
)

const connectionSamples = (field: 'accepted' | 'open' | 'waiting') => (): MetricSample[] =>
  [...connectionCountsByListener].map(([listener, counts]) => [{ listener }, counts[field]])

const CONNECTION_METRICS: readonly MetricFamily<unknown>[] = [
  defineGauge('catenary_connections_open', 'Incoming connections', connectionSamples('open')),
  defineGauge(
    'catenary_connections_waiting',
    'Connections that have not finished their TLS handshake',
    connectionSamples('waiting'),
  ),
  defineCounter(
    'catenary_connections_accepted_total',
    'Connections that have arrived',
    connectionSamples('accepted'),
  ),
  defineCounter('catenary_connections_refused_total', 'Connections that were closed without service', () =>
    [...connectionCountsByListener].flatMap(([listener, { refused }]) =>
      Object.entries(refused).map(([reason, count]): MetricSample => [{ listener, reason }, count]),
    ),
  ),
  defineCounter('catenary_limits_reached_total', 'Clients that have met a limit on connections', () =>
    listReachedLimits().map(({ limit, count }): MetricSample => [{ reason: limit }, count]),
  ),
]

/** The answer to `GET /metrics`. */
export class PrometheusMetricsPage<View> {
  readonly #registry = new Registry()
  readonly #families: readonly MetricFamily<View>[]
  readonly #readView: () => View
  readonly #countersAndGauges = new Map<string, Counter<string> | Gauge<string>>()
  readonly #histograms = new Map<string, CollectedHistogram>()

  #collectsDefaultMetrics = false

  /** @param readView - returns the data for all families; called once for each page. */
  constructor(families: readonly MetricFamily<View>[], readView: () => View) {
    this.#families = [...families, ...CONNECTION_METRICS, DROPPED_LINES_METRIC]
    this.#readView = readView
    const registers = [this.#registry]
    const about = { name: 'catenary_version', help: 'Always 1; its label identifies the running program' }
    new Gauge({ ...about, registers, labelNames: ['version'] }).set({ version: packageVersion() }, 1)
    for (const { type, name, help } of this.#families) {
      if (type === 'histogram') this.#histograms.set(name, new CollectedHistogram({ name, help, registers }))
      else {
        const options = { name, help, registers, labelNames: LABELS }
        this.#countersAndGauges.set(name, type === 'counter' ? new Counter(options) : new Gauge(options))
      }
    }
  }

  get contentType(): string {
    return this.#registry.contentType
  }

  text(): Promise<string> {
    if (!this.#collectsDefaultMetrics) {
      // The library's default metrics sample the event loop all the time, which costs CPU time. So start them
      // only when `/metrics` is first requested.
      this.#collectsDefaultMetrics = true
      collectDefaultMetrics({ register: this.#registry, eventLoopMonitoringPrecision: LOOP_SAMPLE_MS })
    }
    const view = this.#readView()
    for (const family of this.#families) {
      if (family.type === 'histogram') {
        const collected = this.#histograms.get(family.name)
        if (collected !== undefined) collected.times = family.times(view)
      } else {
        const metric = this.#countersAndGauges.get(family.name)
        // A counter has no `set`, so reset the metric and then add its value.
        metric?.reset()
        const samples = family.samples(view)
        if (typeof samples === 'number') metric?.inc(samples)
        else for (const [labels, value] of samples ?? []) metric?.inc(labels, value)
      }
    }
    return this.#registry.metrics()
  }
}

/**
 * A Prometheus histogram that does not count observations itself. It prints the counts of our own latency
 * histograms, which are put into `times`.
 */
class CollectedHistogram extends Histogram<string> {
  times: readonly (readonly [Labels, CumulativeLatencyHistogram])[] = []
  readonly #name: string
  readonly #help: string

  constructor(options: { name: string; help: string; registers: Registry[] }) {
    super(options)
    this.#name = options.name
    this.#help = options.help
  }

  override async get(): ReturnType<Histogram<string>['get']> {
    const values = this.times.flatMap(([labels, times]) => this.#valuesOf(labels, times))
    return {
      name: this.#name,
      help: this.#help,
      type: 'histogram' as never, // the library declares an enum here, but uses strings
      aggregator: 'sum',
      collect: () => {},
      values,
    }
  }

  /**
   * The library calls this method to print a histogram. The inherited method would print the library's own
   * counts, which are zero.
   */
  getForPromString(): ReturnType<Histogram<string>['get']> {
    return this.get()
  }

  #valuesOf(labels: Labels, times: CumulativeLatencyHistogram) {
    const buckets = LATENCY_BUCKET_BOUNDS_MS.map((boundMs, i) => ({
      metricName: `${this.#name}_bucket`,
      labels: { ...labels, le: String(boundMs / 1000) },
      value: times.atMost[i] ?? 0,
    }))
    return [
      ...buckets,
      { metricName: `${this.#name}_bucket`, labels: { ...labels, le: '+Inf' }, value: times.count },
      { metricName: `${this.#name}_sum`, labels, value: times.sumMs / 1000 },
      { metricName: `${this.#name}_count`, labels, value: times.count },
    ]
  }
}
