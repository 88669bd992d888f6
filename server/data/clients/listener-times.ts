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

const toTimestamp = (nowMs: number): number => (nowMs * 1000) & MICROS_MASK

/** The most answers that are buffered before they are added to the histograms. */
const BUFFERED_ANSWERS_MAX = 4096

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
// The casts are needed because `Object.fromEntries` loses the type of the keys. They are right as long as
// `WRITES` and `CONSISTENCIES` list every type.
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
  readonly #categories = new Uint8Array(BUFFERED_ANSWERS_MAX)
  /** The start times of those requests, as `toTimestamp` returns them. */
  readonly #timestamps = new Int32Array(BUFFERED_ANSWERS_MAX)
  /** The number of successful requests since the server started. */
  answerCount = 0
  #bufferedCount = 0
  #timestamp = 0
  /** When the latest batch arrived. */
  #arrivedAtMs = 0

  /** Sets the start time of all requests that begin from now on. */
  arrived(nowMs: number): void {
    this.#arrivedAtMs = nowMs
    this.#timestamp = toTimestamp(nowMs)
  }

  /** The start time of a request that begins now. */
  get timestamp(): number {
    return this.#timestamp
  }

  /**
   * Records a successful request. If the buffer is full, its requests count as finished at the latest
   * arrival.
   * @param timestamp - the value of `timestamp` when the request began.
   */
  answered(category: RequestLatencyCategory, timestamp: number): void {
    if (this.#bufferedCount === BUFFERED_ANSWERS_MAX) this.endIteration(this.#arrivedAtMs)
    this.#categories[this.#bufferedCount] = category
    this.#timestamps[this.#bufferedCount] = timestamp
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
    const endTimestamp = toTimestamp(nowMs)
    const count = this.#bufferedCount
    this.answerCount += count
    for (let i = 0; i < count;) {
      const from = i
      const category = this.#categories[i] ?? 0
      const timestamp = this.#timestamps[i] ?? 0
      // Add consecutive requests with the same category and start time in one call.
      do i++
      while (i < count && this.#categories[i] === category && this.#timestamps[i] === timestamp)
      this.#histogramFor(category).add(((endTimestamp - timestamp) & MICROS_MASK) / 1000, i - from)
    }
    this.#bufferedCount = 0
  }

  #histogramFor(category: RequestLatencyCategory): LatencyHistogram {
    const histogram = this.#histograms[category] ?? new LatencyHistogram()
    this.#histograms[category] = histogram
    return histogram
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

/** The number of successful writes since the server started, and the sum of their latencies. */
export interface WriteTotals {
  readonly count: number
  readonly sumMs: number
}

export function sumWriteLatencies(listeners: readonly ListenerTimes[]): WriteTotals {
  const totals = { count: 0, sumMs: 0 }
  for (const { consistency, times } of listeners.flatMap(({ byCategory }) => byCategory)) {
    if (consistency !== '') continue
    totals.count += times.count
    totals.sumMs += times.sumMs
  }
  return totals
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
