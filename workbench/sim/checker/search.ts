/**
 * The linearizability search of Wing & Gong (1993) with Lowe's cache of configurations (2017), as in
 * Porcupine. It looks for an order of the operations that agrees with real time and with a sequential object.
 * It repeatedly takes an operation that was called before any remaining one returned, and backtracks if none
 * fits. A configuration (the taken operations and the state) is never visited twice.
 *
 * Three rules make it fast:
 * - A read that fits is taken at once, with no alternative, because taking it later is never better. This
 *   does not hold for a write that changes nothing here: later it might change something.
 * - Among open operations with the same input, the earliest is taken first.
 * - An open operation is taken only just before the operation that observes it.
 */

import { type IndexedHistory, NO_OPERATION, UnlinearizedEventList } from './event-list.ts'
import type { SearchBudget } from './limits.ts'
import { LinearizedOperationSet } from './linearized-set.ts'
import { ILLEGAL_MODEL_TRANSITION, type ModelStateMachine } from './machine.ts'
import type { LinearizabilityConclusion } from './verdict.ts'
import { VisitedStateCache } from './visited-state-cache.ts'

export interface LinearizationSearchResult {
  readonly conclusion: LinearizabilityConclusion
  /** If the conclusion is `unknown`, the limit that ended the search. */
  readonly limit: string | null
  /**
   * The longest valid order that was found, as indices into the history's operations. If the history is
   * linearizable, it includes all completed operations.
   */
  readonly path: readonly number[]
  /** The model's state at the end of `path`. */
  readonly stateAfter: number
  readonly configurations: number
}

/** Runs a search to its end. `partName` names the searched part of the history in progress reports. */
export function searchLinearization(
  indexedHistory: IndexedHistory,
  machine: ModelStateMachine,
  budget: SearchBudget,
  partName: string,
): LinearizationSearchResult {
  const search = new LinearizationSearch(indexedHistory, machine, budget, partName)
  for (;;) {
    const result = search.advance(Number.POSITIVE_INFINITY)
    if (result !== null) return result
  }
}

/** A search that can be paused and resumed, so that several searches can be interleaved. */
export class LinearizationSearch {
  readonly #indexedHistory: IndexedHistory
  readonly #machine: ModelStateMachine
  readonly #budget: SearchBudget
  readonly #partName: string
  readonly #list: UnlinearizedEventList
  readonly #cache = new VisitedStateCache()
  readonly #taken: LinearizedOperationSet

  // The search stack, with one entry for each taken operation. It is explicit, because a history of 100,000
  // operations would overflow the call stack.
  readonly #path: Int32Array
  readonly #states: Int32Array
  /** Holds 1 for each read that was taken at once. Backtracking tries no alternative to it. */
  readonly #isForced: Uint8Array
  /** The value of `#firstReturn` when each operation was taken. Backtracking restores it. */
  readonly #firstReturns: Int32Array
  /**
   * Where the search resumes. `#nextEvent` is the next event to try. `#firstReturn` is the first return event
   * in the list, or 0 until the search has reached it.
   */
  #nextEvent: number
  #firstReturn = 0
  #depth = 0
  #completedTaken = 0
  #configurations = 0
  /** The memory of this search that is charged to the budget, in bytes. */
  #chargedBytes = 0

  /**
   * The longest order of operations found so far, and the length of the prefix that it shares with the
   * current order. When the current order becomes the longest, only the part after that prefix is copied.
   */
  readonly #bestPath: Int32Array
  #bestDepth = 0
  #sharedPrefixLength = 0
  #bestCompleted = -1
  #bestState: number

  constructor(
    indexedHistory: IndexedHistory,
    machine: ModelStateMachine,
    budget: SearchBudget,
    partName: string,
  ) {
    const count = indexedHistory.operations.length
    this.#indexedHistory = indexedHistory
    this.#machine = machine
    this.#budget = budget
    this.#partName = partName
    this.#list = new UnlinearizedEventList(indexedHistory)
    this.#taken = new LinearizedOperationSet(indexedHistory)
    this.#path = new Int32Array(count)
    this.#states = new Int32Array(count + 1)
    this.#states[0] = machine.start
    this.#isForced = new Uint8Array(count)
    this.#firstReturns = new Int32Array(count)
    this.#bestPath = new Int32Array(count)
    this.#bestState = machine.start
    this.#nextEvent = this.#list.after(this.#list.completed)
  }

  /** Continues the search for at most this many configurations. Returns null if the search is not finished. */
  advance(configurationsMax: number): LinearizationSearchResult | null {
    const { events, completedCount } = this.#indexedHistory
    const pauseAt = this.#configurations + configurationsMax
    while (this.#completedTaken < completedCount) {
      // An operation may come next only if it was called before any remaining operation returned. So the
      // search walks the list of completed operations up to its first return, and then the list of open
      // operations up to the same moment. If no candidate is left, it backtracks.
      const isAtEndOfOpenList = this.#nextEvent === this.#list.open
      const isPastFirstReturn = this.#firstReturn > 0 && this.#nextEvent > this.#firstReturn
      if (isAtEndOfOpenList || isPastFirstReturn) {
        if (!this.#backtrack()) return this.#result('not-linearizable', null)
        continue
      }
      const event = events[this.#nextEvent] ?? 0
      const isReturn = event < 0 // a call is stored as the index of its operation
      if (isReturn) {
        this.#firstReturn = this.#nextEvent
        this.#nextEvent = this.#list.after(this.#list.open)
      } else if (this.#tryTake(event)) {
        this.#nextEvent = this.#list.after(this.#list.completed)
        this.#firstReturn = 0
        const limit = this.#spend()
        if (limit !== null) return this.#result('unknown', limit)
        if (this.#configurations >= pauseAt) return null
      } else this.#nextEvent = this.#list.after(this.#nextEvent)
    }
    return this.#result('linearizable', null)
  }

  /** Ends the search with the conclusion `unknown`. */
  giveUp(reason: string): LinearizationSearchResult {
    return this.#result('unknown', reason)
  }

  /** Charges one configuration and the caches to the budget. Returns the limit that was reached, or null. */
  #spend(): string | null {
    const bytes = this.#cache.bytes + this.#machine.bytes
    if (bytes !== this.#chargedBytes) this.#chargeCacheBytes(bytes)
    return this.#budget.spend(this.#progress)
  }

  #chargeCacheBytes(bytes: number): void {
    this.#budget.cacheBytes += bytes - this.#chargedBytes
    this.#chargedBytes = bytes
  }

  /**
   * Makes this operation the next one in the order. Returns false if another one must come first, if its
   * answer is impossible there, if a rule about open operations forbids it, or if the resulting configuration
   * was visited before.
   */
  #tryTake(operation: number): boolean {
    const { previousInProcess, twins, completedCount } = this.#indexedHistory
    if (this.#isUntaken(previousInProcess[operation] ?? NO_OPERATION)) return false
    if (this.#isUntaken(twins[operation] ?? NO_OPERATION)) return false
    if (this.#isUntaken(this.#machine.prerequisiteOf(operation))) return false
    if (
      this.#unobservedOpenOperation !== NO_OPERATION &&
      !this.#machine.mayObserve(operation, this.#unobservedOpenOperation)
    )
      return false
    const state = this.#states[this.#depth] ?? 0
    const next = this.#machine.step(state, operation)
    const isOpen = operation >= completedCount
    // An open operation that changes nothing can be left out, so taking it would only add configurations.
    if (next === ILLEGAL_MODEL_TRANSITION || (isOpen && next === state)) return false
    this.#list.lift(operation)
    this.#taken.add(operation)
    const isForced = next === state && this.#machine.isRead(operation)
    if (!isForced && !this.#markVisited(next, isOpen ? operation + 1 : 0)) {
      this.#taken.delete(operation)
      this.#list.unlift(operation)
      return false
    }
    this.#path[this.#depth] = operation
    this.#isForced[this.#depth] = isForced ? 1 : 0
    this.#firstReturns[this.#depth] = this.#firstReturn
    this.#depth++
    this.#states[this.#depth] = next
    if (!isOpen) this.#completedTaken++
    this.#configurations++
    return true
  }

  #isUntaken(operation: number): boolean {
    return operation !== NO_OPERATION && !this.#taken.has(operation)
  }

  /**
   * The last operation of the current order, if it is open; otherwise `NO_OPERATION`. The search may follow
   * it only with an operation that can observe its effect.
   */
  get #unobservedOpenOperation(): number {
    const last = this.#depth === 0 ? NO_OPERATION : (this.#path[this.#depth - 1] ?? NO_OPERATION)
    return last >= this.#indexedHistory.completedCount ? last : NO_OPERATION
  }

  /** Adds the current configuration to the cache. Returns false if it was visited before. */
  #markVisited(state: number, lastOpenPlusOne: number): boolean {
    const first = this.#list.after(this.#list.completed)
    const firstMissing =
      first === this.#list.completed
        ? this.#indexedHistory.completedCount
        : (this.#indexedHistory.events[first] ?? 0)
    const length = this.#taken.writeKey({ firstMissing, state, lastOpenPlusOne })
    return this.#cache.add(this.#taken.hash(state), this.#taken.key, length)
  }

  /** Undoes the newest choice and moves to the next candidate. Returns false if no choice is left. */
  #backtrack(): boolean {
    this.#keepBest()
    for (;;) {
      if (this.#depth === 0) return false
      this.#depth--
      if (this.#depth < this.#sharedPrefixLength) this.#sharedPrefixLength = this.#depth
      const operation = this.#path[this.#depth] ?? 0
      this.#list.unlift(operation)
      this.#taken.delete(operation)
      if (operation < this.#indexedHistory.completedCount) this.#completedTaken--
      if (this.#isForced[this.#depth] === 1) continue
      this.#nextEvent = this.#list.after(this.#indexedHistory.calls[operation] ?? 0)
      this.#firstReturn = this.#firstReturns[this.#depth] ?? 0
      return true
    }
  }

  #keepBest(): void {
    if (this.#completedTaken <= this.#bestCompleted) return
    this.#bestCompleted = this.#completedTaken
    this.#bestPath.set(this.#path.subarray(this.#sharedPrefixLength, this.#depth), this.#sharedPrefixLength)
    this.#bestDepth = this.#depth
    this.#sharedPrefixLength = this.#depth
    this.#bestState = this.#states[this.#depth] ?? 0
  }

  #result(conclusion: LinearizabilityConclusion, limit: string | null): LinearizationSearchResult {
    this.#keepBest()
    this.#chargeCacheBytes(0)
    const path = [...this.#bestPath.subarray(0, this.#bestDepth)]
    return { conclusion, limit, path, stateAfter: this.#bestState, configurations: this.#configurations }
  }

  readonly #progress = () => ({
    part: this.#partName,
    explained: Math.max(this.#bestCompleted, this.#completedTaken),
    operations: this.#indexedHistory.completedCount,
    configurations: this.#budget.configurations,
  })
}
