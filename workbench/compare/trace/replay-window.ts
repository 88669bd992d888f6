/**
 * Chooses the part of a trace that the simulator or real processes replay. A recording often begins with a
 * cold cache or an idle program. So the trace is cut into windows, and the most typical one is taken.
 */
import { ExperimentError } from '../description/experiment-error.ts'
import { REQUEST_KINDS, sumOf } from '../description/shares.ts'
import type { TraceRequest, TraceSpan, TraceSummary } from '../description/trace.ts'

/** A window ends once it has `requestsWanted` and lasts `msMin`, and at the latest at one of the other two. */
export interface WindowLimits {
  readonly requestsWanted: number
  readonly msMin: number
  readonly requestsMax: number
  readonly msMax: number
}

interface Candidate extends TraceSpan {
  readonly requests: readonly TraceRequest[]
}

/** At most this many windows are kept, evenly spread over the trace so far. */
const CANDIDATES_MAX = 8
/** A window that the user has chosen may have this many requests. */
const REQUESTS_MAX = 500_000

/** The limits for a window that the user has chosen, which is never cut. */
export const UNCUT_WINDOW: WindowLimits = {
  requestsWanted: Number.POSITIVE_INFINITY,
  msMin: 0,
  requestsMax: Number.POSITIVE_INFINITY,
  msMax: Number.POSITIVE_INFINITY,
}

/**
 * Returns limits with which a run takes minutes. A replay begins without dirty keys, so it must last for many
 * round trips. The simulator's cost grows with the requests, and that of real processes with the time.
 */
export function defaultWindowLimits(options: {
  isSimulated: boolean
  speeds: readonly number[]
}): WindowLimits {
  const msMin = 2000 * Math.max(...options.speeds)
  const msMax = Math.max(msMin, (options.isSimulated ? 60_000 : 10_000) * Math.min(...options.speeds))
  return { requestsWanted: options.isSimulated ? 15_000 : 100_000, msMin, requestsMax: 100_000, msMax }
}

export class ReplayWindowChooser {
  readonly #limits: WindowLimits
  #candidates: Candidate[] = []
  #current: { readonly fromMs: number; readonly requests: TraceRequest[] }
  #endedCount = 0
  /** One in this many windows becomes a candidate. */
  #stride = 1

  constructor(limits: WindowLimits, fromMs: number) {
    this.#limits = limits
    this.#current = { fromMs, requests: [] }
  }

  /** @throws {ExperimentError} a window that is never cut has too many requests. */
  add(request: TraceRequest): void {
    const { requestsWanted, msMin, requestsMax, msMax } = this.#limits
    const count = this.#current.requests.length
    const ms = request.atMs - this.#current.fromMs
    if (ms >= msMax || (count >= requestsWanted && ms >= msMin) || (count >= requestsMax && ms > 0)) {
      if (this.#endedCount++ % this.#stride === 0) this.#keepCurrent(Math.min(ms, msMax))
      this.#current = { fromMs: request.atMs, requests: [] }
    }
    if (this.#current.requests.push(request) > REQUESTS_MAX)
      throw new ExperimentError(
        `a replay takes at most ${REQUESTS_MAX.toLocaleString('en')} requests; choose a shorter --window`,
      )
  }

  /**
   * Returns the window whose rates of reads and of writes are nearest to those of the whole trace. Its times
   * and its keys are counted from 0.
   */
  choose(whole: TraceSpan): { window: NonNullable<TraceSummary['window']>; requests: TraceRequest[] } {
    const lastMs = whole.fromMs + whole.lengthMs - this.#current.fromMs
    const last = this.#endCurrent(lastMs)
    // The last window is cut short. It competes only if no other is twice as large.
    const isLargeEnough = this.#candidates.every(
      ({ requests }) => last.requests.length >= requests.length / 2,
    )
    const distanceOf = (window: Candidate) =>
      sumOf(
        REQUEST_KINDS.map((kind) => {
          const expected = (whole[kind] * window.lengthMs) / whole.lengthMs
          return Math.abs(Math.log((window[kind] + 1) / (expected + 1)))
        }),
      )
    const [best = last] = [...this.#candidates, ...(isLargeEnough ? [last] : [])].sort(
      (a, b) => distanceOf(a) - distanceOf(b),
    )
    const { requests: recorded, ...span } = best
    const keyIndexes = new Map<number, number>()
    const requests = recorded.map((request) => {
      const key = keyIndexes.get(request.key) ?? keyIndexes.size
      keyIndexes.set(request.key, key)
      return { ...request, atMs: request.atMs - span.fromMs, key }
    })
    return { window: { ...span, keyCount: keyIndexes.size }, requests }
  }

  #keepCurrent(lengthMs: number): void {
    if (this.#candidates.push(this.#endCurrent(lengthMs)) <= CANDIDATES_MAX) return
    this.#candidates = this.#candidates.filter((_, i) => i % 2 === 0)
    this.#stride *= 2
  }

  #endCurrent(lengthMs: number): Candidate {
    const { requests } = this.#current
    const writes = requests.filter(({ isWrite }) => isWrite).length
    return { ...this.#current, lengthMs, reads: requests.length - writes, writes }
  }
}
