import type { RequestStatistics, TimeSliceResult } from '../results.ts'
import { createPreciseHistogram, listPercentilesUs, summarizeLatencies } from './latencies.ts'
import type { LoadSpec } from './load-spec.ts'

/** The figures of a slice that the load generator finds out by itself. */
export type SliceFigures = Pick<
  TimeSliceResult,
  'perSecond' | 'errors' | 'all' | 'reads' | 'writes' | 'percentilesUs' | 'sites' | 'timeline' | 'isCapped'
>

export interface RequestTimingSample {
  /** A request that writes anything counts as a write. */
  readonly isWrite: boolean
  /** The index of the client that sent the request. */
  readonly client: number
  /** The time at which the request began. In an open loop, it is the time at which it was due. */
  readonly startedMs: number
}

/** The usual length of one interval of a timeline. */
const INTERVAL_MS = 250
/** A timeline has at most this many intervals. In a long measurement, each of them is longer. */
const INTERVALS_MAX = 400

type Outcome = 'succeeded' | 'failed' | 'unanswered'

class Outcomes {
  readonly reads = createPreciseHistogram()
  readonly writes = createPreciseHistogram()
  errors = 0

  /** @param latencyMs - null if the request adds no latency sample. */
  add(isWrite: boolean, latencyMs: number | null, outcome: Outcome): void {
    if (outcome === 'failed') this.errors++
    const histogram = isWrite ? this.writes : this.reads
    if (latencyMs !== null) histogram.add(latencyMs)
  }

  summary(): RequestStatistics {
    const { errors, reads, writes } = this
    return {
      errors,
      all: summarizeLatencies(reads, writes),
      reads: summarizeLatencies(reads),
      writes: summarizeLatencies(writes),
    }
  }
}

/**
 * Counts the requests in the measurement of one slice, which follows its lead-in. A latency or an error
 * belongs to the time at which its request started.
 */
export class RequestTally {
  /** The length of the measurement. With `enough`, it is the time limit until `endAt` shortens it. */
  #lengthMs: number
  readonly #enough: LoadSpec['enough']
  readonly #isOpenLoop: boolean
  /** A request that ends this long after the measurement still adds to the throughput. */
  readonly #graceMs: number
  readonly #intervalMs: number
  readonly #total = new Outcomes()
  readonly #timeline: readonly Outcomes[] | null
  readonly #sitesOfClients: readonly (string | null)[]
  readonly #bySite = new Map<string, Outcomes>()
  #beginMs = Number.POSITIVE_INFINITY
  /** The successful requests, each weighted by `#shareInMeasurement`. */
  #weightedSuccesses = 0
  /** The successful requests that began in the measurement. */
  readonly #successes = { reads: 0, writes: 0 }

  constructor({ measureMs, enough, loop, sites = [], hasTimeline, replay, leadInMs }: LoadSpec) {
    const intervals = Math.min(INTERVALS_MAX, Math.max(1, Math.round(measureMs / INTERVAL_MS)))
    this.#lengthMs = enough?.msMax ?? measureMs
    this.#enough = enough
    this.#isOpenLoop = loop.type === 'open'
    // A replay has no lead-in, whose last requests would make up for those that end after the measurement.
    this.#graceMs = replay === undefined ? 0 : leadInMs
    this.#intervalMs = measureMs / intervals
    this.#timeline = hasTimeline ? Array.from({ length: intervals }, () => new Outcomes()) : null
    this.#sitesOfClients = sites
    for (const site of sites) if (site !== null) this.#bySite.set(site, new Outcomes())
  }

  /** Sets the time at which the lead-in ends. Until it is set, nothing is counted. */
  beginAt(atMs: number): void {
    this.#beginMs = atMs
  }

  /** Ends the measurement before its time limit. No request may have ended later than `atMs`. */
  endAt(atMs: number): void {
    this.#lengthMs = Math.min(this.#lengthMs, atMs - this.#beginMs)
  }

  /** Whether as many reads and writes have succeeded as the load asks for. */
  get hasEnough(): boolean {
    const { reads = 0, writes = 0 } = this.#enough ?? {}
    return this.#successes.reads >= reads && this.#successes.writes >= writes
  }

  get endMs(): number {
    return this.#beginMs + this.#lengthMs
  }

  succeeded(request: RequestTimingSample, nowMs: number): void {
    this.#weightedSuccesses += this.#shareInMeasurement(request.startedMs, nowMs)
    this.#add(request, nowMs - request.startedMs, 'succeeded')
    if (this.#beganInMeasurement(request)) this.#successes[request.isWrite ? 'writes' : 'reads']++
  }

  /** In an open loop, a failed request also counts with its latency, because it was due like any other. */
  failed(request: RequestTimingSample, nowMs: number): void {
    this.#add(request, this.#isOpenLoop ? nowMs - request.startedMs : null, 'failed')
  }

  /** Counts a request with its wait so far. Leaving it out would make the latencies look too good. */
  unanswered(request: RequestTimingSample, nowMs: number): void {
    this.#add(request, nowMs - request.startedMs, 'unanswered')
  }

  figures(): SliceFigures {
    const atMs = (i: number) => Math.round(i * this.#intervalMs)
    const sites = [...this.#bySite].map(([site, outcomes]) => [site, outcomes.summary()])
    const perMs = this.#weightedSuccesses / this.#lengthMs
    return {
      perSecond: Math.round(perMs * (1000 * 100)) / 100, // with two decimal places
      ...this.#total.summary(),
      percentilesUs: {
        reads: listPercentilesUs(this.#total.reads),
        writes: listPercentilesUs(this.#total.writes),
      },
      ...(sites.length > 0 && { sites: Object.fromEntries(sites) }),
      ...(!this.hasEnough && { isCapped: true }),
      timeline: this.#timeline?.map((interval, i) => ({ atMs: atMs(i), ...interval.summary() })) ?? null,
    }
  }

  /**
   * Returns how much a request adds to the throughput. The requests of a closed loop tend to end in bursts,
   * and over a long link a measurement holds only a few bursts. One burst more or less could change the
   * result by a third, so a request counts with the share of its duration that lies in the measurement.
   */
  #shareInMeasurement(startedMs: number, endedMs: number): number {
    const { endMs } = this
    if (this.#isOpenLoop || endedMs === startedMs)
      return endedMs >= this.#beginMs && endedMs < endMs + this.#graceMs ? 1 : 0
    const insideMs = Math.min(endedMs, endMs) - Math.max(startedMs, this.#beginMs)
    return insideMs > 0 ? insideMs / (endedMs - startedMs) : 0
  }

  #beganInMeasurement({ startedMs }: RequestTimingSample): boolean {
    return startedMs >= this.#beginMs && startedMs - this.#beginMs < this.#lengthMs
  }

  #add(request: RequestTimingSample, latencyMs: number | null, outcome: Outcome): void {
    if (!this.#beganInMeasurement(request)) return
    const { isWrite, startedMs } = request
    const atMs = startedMs - this.#beginMs
    const site = this.#sitesOfClients[request.client] ?? null
    this.#total.add(isWrite, latencyMs, outcome)
    if (site !== null) this.#bySite.get(site)?.add(isWrite, latencyMs, outcome)
    this.#timeline?.[Math.floor(atMs / this.#intervalMs)]?.add(isWrite, latencyMs, outcome)
  }
}
