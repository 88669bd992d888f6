import type {
  HistoryEvent,
  HistoryOperation,
  KvInput,
  KvOutput,
  ZnodeInput,
  ZnodeOutput,
} from '../checker/operations.ts'

/** The gap between simultaneous events. It is a power of two, so that adding it causes no rounding. */
const TIE_BREAK_US = 1 / 1024

/** A clock in microseconds, either simulated or real. */
interface Clock {
  readonly nowUs: number
}

/** Identifies an operation in the history, so that its result can be recorded. */
type OperationId = number

/**
 * Records the calls of clients and their answers, in real-time order. Times are in microseconds. Simultaneous
 * events get different fractions of a microsecond, which preserves their order.
 */
export class HistoryRecorder {
  readonly events: HistoryEvent[] = []
  readonly #clock: Clock
  #lastTimeUs = -1
  #operationCount = 0
  readonly counts = { ok: 0, failed: 0, unknown: 0 }

  constructor(clock: Clock) {
    this.#clock = clock
  }

  #nextTimeUs(): number {
    const { nowUs } = this.#clock
    this.#lastTimeUs = nowUs > this.#lastTimeUs ? nowUs : this.#lastTimeUs + TIE_BREAK_US
    return this.#lastTimeUs
  }

  /** Number of operations that were called. */
  get operations(): number {
    return this.#operationCount
  }

  /** Records a call. `process` names a caller that runs one operation at a time. */
  invoke(process: string, input: KvInput | ZnodeInput): OperationId {
    const op = ++this.#operationCount
    this.events.push({ type: 'invoke', op, process, time: this.#nextTimeUs(), input })
    return op
  }

  ok(op: OperationId, output: KvOutput | ZnodeOutput): void {
    this.counts.ok++
    this.events.push({ type: 'ok', op, time: this.#nextTimeUs(), output })
  }

  /** Records that the operation did not happen, and never will. */
  fail(op: OperationId, reason: string): void {
    this.counts.failed++
    this.events.push({ type: 'fail', op, time: this.#nextTimeUs(), reason })
  }

  /** Records that the operation's outcome is unknown. Jepsen calls such an event `info`. */
  info(op: OperationId, reason: string): void {
    this.counts.unknown++
    this.events.push({ type: 'info', op, time: this.#nextTimeUs(), reason })
  }
}

/**
 * Pairs calls and answers for the checker. Operations that failed are left out; those without an answer stay
 * open.
 */
export function eventsToOperations(events: readonly HistoryEvent[]): HistoryOperation[] {
  const operations = new Map<number, HistoryOperation>()
  for (const event of events) {
    if (event.type === 'invoke') {
      const { op: id, process, input, time: call } = event
      operations.set(id, { id, process, input, output: null, call, return: Number.POSITIVE_INFINITY })
      continue
    }
    const open = operations.get(event.op)
    if (open === undefined)
      throw new Error(`operation ${event.op} has a result, but the history lacks its call`)
    if (event.type === 'ok') operations.set(event.op, { ...open, output: event.output, return: event.time })
    else if (event.type === 'fail') operations.delete(event.op)
  }
  return [...operations.values()]
}
