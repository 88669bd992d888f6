import type { Scheduler } from '../../sim/kernel/scheduler.ts'

/** A completed request: when the reply arrived, and how long the client waited for it. */
export interface Outcome {
  readonly atUs: number
  readonly tookUs: number
}

interface Span {
  /** Warm-up time from now on, in which completions are not counted. Default: 0. */
  readonly warmUpUs?: number
  readonly measureUs: number
  /** Completions are also counted in time buckets of this length. */
  readonly pieceUs?: number
}

/** Records the throughput and the latencies of simulated clients during a period of simulated time. */
export class Meter {
  readonly fromUs: number
  readonly untilUs: number
  readonly #pieceUs: number
  readonly #seen = new Map<string, Outcome[]>()

  constructor(nowUs: number, { warmUpUs = 0, measureUs, pieceUs = measureUs }: Span) {
    this.fromUs = nowUs + warmUpUs
    this.untilUs = this.fromUs + measureUs
    this.#pieceUs = pieceUs
  }

  /**
   * Calls `begin` to start the clients, and runs the simulation until the measurement period (`span`) is
   * over.
   */
  static measure(scheduler: Scheduler, span: Span, begin: (meter: Meter) => void): Meter {
    const meter = new Meter(scheduler.nowUs, span)
    begin(meter)
    scheduler.runFor(meter.untilUs - scheduler.nowUs)
    return meter
  }

  add(kind: string, { atUs, tookUs }: Outcome): void {
    if (atUs < this.fromUs || atUs >= this.untilUs) return
    const seen = this.#seen.get(kind)
    if (seen === undefined) this.#seen.set(kind, [{ atUs, tookUs }])
    else seen.push({ atUs, tookUs })
  }

  count(kind: string): number {
    return this.#seen.get(kind)?.length ?? 0
  }

  perSecond(kind: string): number {
    return (this.count(kind) * 1e6) / (this.untilUs - this.fromUs)
  }

  meanMs(kind: string): number {
    const seen = this.#seen.get(kind) ?? []
    return seen.reduce((sum, { tookUs }) => sum + tookUs, 0) / Math.max(1, seen.length) / 1000
  }

  /**
   * Returns a quantile of the latencies: `share` 0.5 gives the median. Returns 0 if no request has completed.
   */
  quantileMs(kind: string, share: number): number {
    return quantile(this.#seen.get(kind) ?? [], share) / 1000
  }

  /** Number of completions in each time bucket of the span, including empty buckets. */
  timeline(kind: string): readonly number[] {
    return this.#pieces(kind).map((piece) => piece.length)
  }

  /** Latency in each time bucket of the span, or null for a bucket without completions. */
  timelineMs(kind: string, share: number): readonly (number | null)[] {
    return this.#pieces(kind).map((piece) => (piece.length === 0 ? null : quantile(piece, share) / 1000))
  }

  #pieces(kind: string): readonly (readonly Outcome[])[] {
    const count = Math.ceil((this.untilUs - this.fromUs) / this.#pieceUs)
    const pieces = Array.from({ length: count }, (): Outcome[] => [])
    for (const one of this.#seen.get(kind) ?? [])
      pieces[Math.floor((one.atUs - this.fromUs) / this.#pieceUs)]?.push(one)
    return pieces
  }
}

function quantile(outcomes: readonly Outcome[], share: number): number {
  const sorted = Float64Array.from(outcomes, ({ tookUs }) => tookUs).sort()
  return sorted[Math.min(sorted.length - 1, Math.floor(sorted.length * share))] ?? 0
}
