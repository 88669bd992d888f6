import type { HistoryOperation } from './operations.ts'

/**
 * A history in the form that the linearizability search needs. Completed operations come first, in the order
 * of their calls. Open operations (those with an unknown outcome) follow. Each call and each return is an
 * event, and events are numbered from 1 in the order of time.
 */
export interface IndexedHistory {
  readonly operations: readonly HistoryOperation[]
  readonly completedCount: number
  /** The event numbers of each operation's call and return, or `NO_EVENT`. */
  readonly calls: Int32Array
  readonly returns: Int32Array
  /** Maps each event to the index of its operation. A return event is stored as `-1 - index`. */
  readonly events: Int32Array
  /**
   * Maps each operation to the operation of the same process that returned at exactly the time of its call,
   * or to `NO_OPERATION`. Equal times normally mean "concurrent", but the operations of one process must keep
   * their order.
   */
  readonly previousInProcess: Int32Array
  /**
   * Maps each open operation to its twin, or `NO_OPERATION`. A twin is an earlier open operation with the
   * same input. Twins are interchangeable, so the search may assume that the earlier one takes effect first.
   */
  readonly twins: Int32Array
}

const NO_EVENT = 0
export const NO_OPERATION = -1

interface TimedEvent {
  readonly time: number
  readonly isReturn: boolean
  readonly operation: number
}

/**
 * Prepares a history for the search. Events with the same time count as concurrent, so calls are sorted
 * before returns. `previousInProcess` keeps the operations of one process in order.
 */
export function indexHistory(history: readonly HistoryOperation[]): IndexedHistory {
  const byCall = [...history].sort((a, b) => a.call - b.call || a.id - b.id)
  const completed = byCall.filter(isOperationCompleted)
  const operations = [...completed, ...byCall.filter((operation) => !isOperationCompleted(operation))]
  const timed: TimedEvent[] = operations.map(({ call }, i) => ({ time: call, isReturn: false, operation: i }))
  for (const [i, operation] of completed.entries())
    timed.push({ time: operation.return, isReturn: true, operation: i })
  timed.sort(
    (a, b) => a.time - b.time || Number(a.isReturn) - Number(b.isReturn) || a.operation - b.operation,
  )
  const calls = new Int32Array(operations.length)
  const returns = new Int32Array(operations.length)
  const events = new Int32Array(timed.length + 1)
  for (const [i, { isReturn, operation }] of timed.entries()) {
    if (isReturn) returns[operation] = i + 1
    else calls[operation] = i + 1
    events[i + 1] = isReturn ? -1 - operation : operation
  }
  return {
    operations,
    completedCount: completed.length,
    calls,
    returns,
    events,
    previousInProcess: findPreviousInProcess(operations),
    twins: findTwins(operations),
  }
}

export const isOperationCompleted = (operation: HistoryOperation): boolean =>
  operation.return !== Number.POSITIVE_INFINITY

function findPreviousInProcess(operations: readonly HistoryOperation[]): Int32Array {
  const indexByReturn = new Map<string, number>()
  for (const [i, operation] of operations.entries())
    if (operation.call < operation.return) indexByReturn.set(processTimeKey(operation, operation.return), i)
  return Int32Array.from(
    operations,
    (operation) => indexByReturn.get(processTimeKey(operation, operation.call)) ?? NO_OPERATION,
  )
}

const processTimeKey = (operation: HistoryOperation, time: number): string => `${time} ${operation.process}`

function findTwins(operations: readonly HistoryOperation[]): Int32Array {
  const lastIndexByInput = new Map<string, number>()
  return Int32Array.from(operations, (operation, i) => {
    if (isOperationCompleted(operation)) return NO_OPERATION
    const inputJson = JSON.stringify(operation.input)
    const twin = lastIndexByInput.get(inputJson) ?? NO_OPERATION
    lastIndexByInput.set(inputJson, i)
    return twin
  })
}

/**
 * The calls and returns that the search has not ordered yet, in two circular linked lists. One list holds the
 * calls and returns of completed operations. The other holds the calls of open operations.
 */
export class UnlinearizedEventList {
  /** Positions of the sentinel nodes of the two lists. */
  readonly completed = 0
  readonly open: number
  readonly #next: Int32Array
  readonly #previous: Int32Array
  readonly #indexedHistory: IndexedHistory

  constructor(indexedHistory: IndexedHistory) {
    const size = indexedHistory.events.length + 1
    this.#indexedHistory = indexedHistory
    this.open = indexedHistory.events.length
    this.#next = new Int32Array(size)
    this.#previous = new Int32Array(size)
    let completed = this.completed
    let open = this.open
    for (let event = 1; event < indexedHistory.events.length; event++) {
      const operation = indexedHistory.events[event] ?? 0
      if (operation >= indexedHistory.completedCount) open = this.#link(open, event)
      else completed = this.#link(completed, event)
    }
    this.#link(completed, this.completed)
    this.#link(open, this.open)
  }

  after(event: number): number {
    return this.#next[event] ?? 0
  }

  /** Unlinks the events of an operation. They keep their own links, so that `unlift` can put them back. */
  lift(operation: number): void {
    this.#unlink(this.#indexedHistory.calls[operation] ?? NO_EVENT)
    const returnEvent = this.#indexedHistory.returns[operation] ?? NO_EVENT
    if (returnEvent !== NO_EVENT) this.#unlink(returnEvent)
  }

  /** Undoes the most recent `lift`: puts the operation's events back into their list. */
  unlift(operation: number): void {
    const returnEvent = this.#indexedHistory.returns[operation] ?? NO_EVENT
    if (returnEvent !== NO_EVENT) this.#relink(returnEvent)
    this.#relink(this.#indexedHistory.calls[operation] ?? NO_EVENT)
  }

  #link(from: number, to: number): number {
    this.#next[from] = to
    this.#previous[to] = from
    return to
  }

  #unlink(event: number): void {
    this.#link(this.#previous[event] ?? 0, this.#next[event] ?? 0)
  }

  #relink(event: number): void {
    this.#next[this.#previous[event] ?? 0] = event
    this.#previous[this.#next[event] ?? 0] = event
  }
}
