/**
 * Measures the latency of client requests, by operation and consistency. Reading the clock for each request
 * would be too slow, because reads are many and short. So a request counts as started when its batch arrived.
 * It counts as finished at the end of the event loop iteration that answers it.
 */

import type { Consistency, ReadCommand, WriteCommand } from '../../../protocol/commands.ts'
import type { ErrorCode } from '../../../protocol/errors.ts'
import type { DataServerStatus } from '../../../protocol/status.ts'
import { LatencyHistogram } from '../../../runtime/latency.ts'

/**
 * Timestamps are in microseconds, and wrap around after 18 minutes. So they fit into a small integer, which
 * Node.js stores without an allocation.
 */
const MICROS_MASK = 0x3fffffff
/** The most answers that are buffered before they are added to the histograms. */
const ANSWERS_MAX = 4096

const READS = ['get', 'scan', 'call'] as const satisfies readonly ReadCommand['type'][]
const CONSISTENCIES = [
  'strong',
  'eventual',
  'bounded-age',
  'bounded-versions',
] as const satisfies readonly Consistency['type'][]
const WRITES = [
  'put',
  'delete',
  'append',
  'prepend',
  'increment',
  'get-and-set',
  'expire',
  'expire-in',
  'transaction',
  'call',
  'open-session',
  'settle',
] as const satisfies readonly WriteCommand['type'][]

/** A number for each write operation, and for each pair of a read operation and its consistency. */
export type RequestLatencyCategory = number

const FIRST_WRITE_CATEGORY = READS.length * CONSISTENCIES.length
const CATEGORY_OF_WRITE = Object.fromEntries(
  WRITES.map((type, i) => [type, FIRST_WRITE_CATEGORY + i]),
) as Readonly<Record<WriteCommand['type'], RequestLatencyCategory>>
const INDEX_OF_CONSISTENCY = Object.fromEntries(CONSISTENCIES.map((type, i) => [type, i])) as Readonly<
  Record<Consistency['type'], number>
>

export const latencyCategoryOfRead = (
  command: ReadCommand,
  consistency: Consistency,
): RequestLatencyCategory =>
  READS.indexOf(command.type) * CONSISTENCIES.length + INDEX_OF_CONSISTENCY[consistency.type]

/** The categories of the two reads that have a fast path. */
export const STRONG_GET = READS.indexOf('get') * CONSISTENCIES.length + INDEX_OF_CONSISTENCY.strong
export const STRONG_CALL = READS.indexOf('call') * CONSISTENCIES.length + INDEX_OF_CONSISTENCY.strong

export const isReadLatencyCategory = (category: RequestLatencyCategory): boolean =>
  category >= 0 && category < FIRST_WRITE_CATEGORY

export const latencyCategoryOfWrite = (command: WriteCommand): RequestLatencyCategory =>
  CATEGORY_OF_WRITE[command.type]

export interface OperationLatencies {
  readonly operation: string
  /** The consistency of reads; empty for writes. */
  readonly consistency: string
  readonly times: LatencyHistogram
}

/** The latencies and failures of one listener's requests. */
export class ListenerTimes {
  readonly #histograms: (LatencyHistogram | null)[] = new Array<LatencyHistogram | null>(
    FIRST_WRITE_CATEGORY + WRITES.length,
  ).fill(null)
  readonly #failures = new Map<ErrorCode, number>()
  /** The categories of the requests answered in this iteration. */
  readonly #categories = new Uint8Array(ANSWERS_MAX)
  /** The start times of those requests (see `MICROS_MASK`). */
  readonly #stamps = new Int32Array(ANSWERS_MAX)
  /** Number of successful requests since the start. */
  answerCount = 0
  #bufferedCount = 0
  #stamp = 0
  #nowMs = 0

  /** Sets the start time of all requests that begin from now on. */
  arrived(nowMs: number): void {
    this.#nowMs = nowMs
    this.#stamp = (nowMs * 1000) & MICROS_MASK
  }

  /** The start time of a request that begins now. */
  get stamp(): number {
    return this.#stamp
  }

  /** @param stamp - the time that was noted when the request began. */
  answered(category: RequestLatencyCategory, stamp: number): void {
    if (this.#bufferedCount === ANSWERS_MAX) this.endIteration(this.#nowMs)
    this.#categories[this.#bufferedCount] = category
    this.#stamps[this.#bufferedCount] = stamp
    this.#bufferedCount++
  }

  failed(code: ErrorCode): void {
    this.#failures.set(code, (this.#failures.get(code) ?? 0) + 1)
  }

  /** Whether `endIteration` has anything to do. */
  get hasAnswers(): boolean {
    return this.#bufferedCount > 0
  }

  /** Adds the latencies of this iteration's answers to the histograms. */
  endIteration(nowMs: number): void {
    const endStamp = (nowMs * 1000) & MICROS_MASK
    const count = this.#bufferedCount
    this.answerCount += count
    for (let i = 0; i < count; ) {
      const from = i
      const category = this.#categories[i] ?? 0
      const stamp = this.#stamps[i] ?? 0
      // Add consecutive requests with the same category and start time in one call.
      do i++
      while (i < count && this.#categories[i] === category && this.#stamps[i] === stamp)
      this.#histogramFor(category).add(((endStamp - stamp) & MICROS_MASK) / 1000, i - from)
    }
    this.#bufferedCount = 0
  }

  #histogramFor(category: RequestLatencyCategory): LatencyHistogram {
    let times = this.#histograms[category]
    if (times === undefined || times === null) {
      times = new LatencyHistogram()
      this.#histograms[category] = times
    }
    return times
  }

  get failures(): ReadonlyMap<ErrorCode, number> {
    return this.#failures
  }

  /** The histogram of each category of request that has occurred. */
  get byCategory(): readonly OperationLatencies[] {
    return this.#histograms.flatMap((times, category) =>
      times === null ? [] : [{ ...describeCategory(category), times }],
    )
  }
}

/** Returns the latencies and failures of these listeners, for the server's status. */
export function collectLatenciesAndFailures(
  listeners: Readonly<Record<string, ListenerTimes>>,
): Pick<DataServerStatus, 'requests' | 'failures'> {
  const named = Object.entries(listeners)
  return {
    requests: named.flatMap(([listener, { byCategory }]) =>
      byCategory.map(({ operation, consistency, times }) => ({
        listener,
        operation,
        consistency,
        ...times.summary,
      })),
    ),
    failures: named.flatMap(([listener, { failures }]) =>
      [...failures].map(([code, count]) => ({ listener, code, count })),
    ),
  }
}

function describeCategory(category: RequestLatencyCategory): Omit<OperationLatencies, 'times'> {
  if (category >= FIRST_WRITE_CATEGORY)
    return { operation: WRITES[category - FIRST_WRITE_CATEGORY] ?? '', consistency: '' }
  return {
    operation: READS[Math.floor(category / CONSISTENCIES.length)] ?? '',
    consistency: CONSISTENCIES[category % CONSISTENCIES.length] ?? '',
  }
}
