/** Sums up a trace while it streams by. Its memory is bounded, however many requests and keys there are. */

import { ExperimentError } from '../description/experiment-error.ts'
import { SWEEP_PARAMETERS } from '../description/parameters.ts'
import { GAP_BUCKETS, gapBucket, type Trace, type TraceRequest } from '../description/trace.ts'
import { KeyPopularity } from './key-popularity.ts'
import { LastWrites } from './last-writes.ts'
import { ReplayWindowChooser, type WindowLimits } from './replay-window.ts'

/** A read or a write as a file has it. Its key and its sender are hashes. */
export interface RecordedRequest extends Omit<TraceRequest, 'origin'> {
  readonly site: string | null
}

interface Origin {
  readonly site: string | null
  reads: number
  writes: number
}

/** Further clients share an origin. The number is prime, so that it matches no period of a trace. */
const ORIGINS_MAX = 251
const SITES_MAX = 32
const LEFT_OUT_NAMES_MAX = 100

export class TraceSummarizer {
  readonly #fromMs: number
  readonly #windows: ReplayWindowChooser | null
  readonly #popularity = new KeyPopularity()
  readonly #lastWrites = new LastWrites()
  readonly #readsInGapBucket = new Array<number>(GAP_BUCKETS.count).fill(0)
  readonly #origins: Origin[] = []
  readonly #originIndexes = new Map<string | number, number>()
  readonly #leftOut = new Map<string, number>()
  readonly #sizes = { count: 0, bytes: 0 }
  #reads = 0
  #writes = 0
  #lastMs = 0
  #hasClients = false

  /**
   * @param options.fromMs - the time at which the summarized part of the trace begins.
   * @param options.replay - limits the window that is kept for a replay. With null, none is kept.
   */
  constructor({ fromMs, replay }: { readonly fromMs: number; readonly replay: WindowLimits | null }) {
    this.#fromMs = fromMs
    this.#windows = replay && new ReplayWindowChooser(replay, fromMs)
  }

  get count(): number {
    return this.#reads + this.#writes
  }

  /** Times must not decrease. @throws {ExperimentError} there are too many sites, or the window is too large. */
  add(request: RecordedRequest): void {
    const { atMs, isWrite, key, sender } = request
    const bytes = Math.min(request.bytes, SWEEP_PARAMETERS.values.max)
    const origin = this.#countAtOrigin(request)
    this.#lastMs = atMs
    this.#hasClients ||= sender !== null
    this.#popularity.add(key)
    this.#windows?.add({ atMs, isWrite, key, sender, origin, bytes })
    if (bytes > 0) this.#sizes.count++
    this.#sizes.bytes += bytes
    if (isWrite) {
      this.#writes++
      return this.#lastWrites.add(request)
    }
    this.#reads++
    const bucket = gapBucket(atMs - this.#lastWrites.lastByAnotherMs(request))
    if (bucket < GAP_BUCKETS.count) this.#readsInGapBucket[bucket] = (this.#readsInGapBucket[bucket] ?? 0) + 1
  }

  /** Counts something that is no read or write of a key. `what` goes into the report. */
  leaveOut(what: string): void {
    const name = this.#leftOut.has(what) || this.#leftOut.size < LEFT_OUT_NAMES_MAX ? what : 'other'
    this.#leftOut.set(name, (this.#leftOut.get(name) ?? 0) + 1)
  }

  get leftOut(): [string, number][] {
    return [...this.#leftOut].sort(([, a], [, b]) => b - a)
  }

  /**
   * @param endMs - the end of the summarized part, or null if the trace has ended before it.
   * @throws {ExperimentError} the requests have no rate, because they all have the same time.
   */
  finish(endMs: number | null): Trace {
    // The last request is followed by a gap, like every other.
    const untilLastMs = this.#lastMs - this.#fromMs
    const lengthMs = endMs === null ? (untilLastMs * this.count) / (this.count - 1) : endMs - this.#fromMs
    if (!(lengthMs > 0 && Number.isFinite(lengthMs)))
      throw new ExperimentError('it has no rate, because its time does not advance')
    const span = { fromMs: this.#fromMs, lengthMs, reads: this.#reads, writes: this.#writes }
    const replay = this.#windows?.choose(span)
    let readsSoFar = 0
    const summary = {
      ...span,
      valueBytes: this.#sizes.count === 0 ? null : Math.ceil(this.#sizes.bytes / this.#sizes.count),
      skew: this.#popularity.skew(),
      hasClients: this.#hasClients,
      origins: this.#origins,
      readsByGap: this.#readsInGapBucket.map((count) => {
        readsSoFar += count
        return readsSoFar
      }),
      leftOut: this.leftOut,
      window: replay?.window ?? null,
    }
    return replay === undefined ? { summary } : { summary, requests: replay.requests }
  }

  /** Counts a request for its origin, and returns the index of that. */
  #countAtOrigin({ site, sender, isWrite }: RecordedRequest): number {
    const origins = this.#origins
    const name = site ?? sender ?? this.count % ORIGINS_MAX
    let index = this.#originIndexes.get(name)
    if (index === undefined && site !== null && origins.length === SITES_MAX)
      throw new ExperimentError(`it has more than ${SITES_MAX} sites`)
    if (index === undefined && origins.length < ORIGINS_MAX) {
      index = origins.push({ site, reads: 0, writes: 0 }) - 1
      this.#originIndexes.set(name, index)
    }
    index ??= Math.abs(Number(name)) % ORIGINS_MAX
    const origin = origins[index]
    if (origin !== undefined) origin[isWrite ? 'writes' : 'reads']++
    return index
  }
}
