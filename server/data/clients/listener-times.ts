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
/** Most replies that are buffered before they are added to the histograms. */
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
] as const satisfies readonly WriteCommand['type'][]

/** A number for each write operation, and for each pair of a read operation and its consistency. */
export type RequestLatencyCategory = number

const WRITES_FROM = READS.length * CONSISTENCIES.length
const KIND_OF_WRITE = Object.fromEntries(WRITES.map((type, i) => [type, WRITES_FROM + i])) as Readonly<
  Record<WriteCommand['type'], RequestLatencyCategory>
>
const KIND_OF_CONSISTENCY = Object.fromEntries(CONSISTENCIES.map((type, i) => [type, i])) as Readonly<
  Record<Consistency['type'], number>
>

export const latencyCategoryOfRead = (
  command: ReadCommand,
  consistency: Consistency,
): RequestLatencyCategory =>
  READS.indexOf(command.type) * CONSISTENCIES.length + KIND_OF_CONSISTENCY[consistency.type]

/** The categories of the two reads that have a fast path. */
export const [STRONG_GET, STRONG_CALL] = (['get', 'call'] as const).map(
  (type) => READS.indexOf(type) * CONSISTENCIES.length,
) as [RequestLatencyCategory, RequestLatencyCategory]

export const isReadLatencyCategory = (kind: RequestLatencyCategory): boolean =>
  kind >= 0 && kind < WRITES_FROM

export const latencyCategoryOfWrite = (command: WriteCommand): RequestLatencyCategory =>
  KIND_OF_WRITE[command.type]

export interface OperationLatencies {
  readonly operation: string
  /** The consistency of reads; empty for writes. */
  readonly consistency: string
  readonly times: LatencyHistogram
}

export class ListenerLatenciesAndFailures {
  readonly #byKind: (LatencyHistogram | null)[] = new Array<LatencyHistogram | null>(
    WRITES_FROM + WRITES.length,
  ).fill(null)
  readonly #failures = new Map<ErrorCode, number>()
  /** Kinds of the requests answered in this iteration. */
  readonly #kinds = new Uint8Array(ANSWERS_MAX)
  readonly #stamps = new Int32Array(ANSWERS_MAX)
  /** Number of successful requests since the start. */
  answerCount = 0
  #answered = 0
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
  answered(kind: RequestLatencyCategory, stamp: number): void {
    if (this.#answered === ANSWERS_MAX) this.endIteration(this.#nowMs)
    this.#kinds[this.#answered] = kind
    this.#stamps[this.#answered] = stamp
    this.#answered++
  }

  failed(code: ErrorCode): void {
    this.#failures.set(code, (this.#failures.get(code) ?? 0) + 1)
  }

  /** Whether `endIteration` has anything to do. */
  get hasAnswers(): boolean {
    return this.#answered > 0
  }

  /** Adds the latencies of this iteration's replies to the histograms. */
  endIteration(nowMs: number): void {
    const now = (nowMs * 1000) & MICROS_MASK
    const answered = this.#answered
    this.answerCount += answered
    for (let i = 0; i < answered; ) {
      const from = i
      const kind = this.#kinds[i] ?? 0
      const stamp = this.#stamps[i] ?? 0
      // Add consecutive requests with the same kind and start time in one call.
      do i++
      while (i < answered && this.#kinds[i] === kind && this.#stamps[i] === stamp)
      this.#times(kind).add(((now - stamp) & MICROS_MASK) / 1000, i - from)
    }
    this.#answered = 0
  }

  #times(kind: RequestLatencyCategory): LatencyHistogram {
    let times = this.#byKind[kind]
    if (times === undefined || times === null) {
      times = new LatencyHistogram()
      this.#byKind[kind] = times
    }
    return times
  }

  get failures(): ReadonlyMap<ErrorCode, number> {
    return this.#failures
  }

  /** The histogram of each kind of request that has occurred. */
  get byKind(): readonly OperationLatencies[] {
    return this.#byKind.flatMap((times, kind) => (times === null ? [] : [{ ...nameOf(kind), times }]))
  }
}

/** Returns the latencies and failures of these listeners, for the server's status. */
export function collectLatenciesAndFailures(
  listeners: Readonly<Record<string, ListenerLatenciesAndFailures>>,
): Pick<DataServerStatus, 'requests' | 'failures'> {
  const named = Object.entries(listeners)
  return {
    requests: named.flatMap(([listener, { byKind }]) =>
      byKind.map(({ operation, consistency, times }) => ({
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

function nameOf(kind: RequestLatencyCategory): Omit<OperationLatencies, 'times'> {
  if (kind >= WRITES_FROM) return { operation: WRITES[kind - WRITES_FROM] ?? '', consistency: '' }
  return {
    operation: READS[Math.floor(kind / CONSISTENCIES.length)] ?? '',
    consistency: CONSISTENCIES[kind % CONSISTENCIES.length] ?? '',
  }
}
