/**
 * Decides which of the waiting queues of one port runs next (`scheduler.ts`). Normally it is the one that has
 * used the least time: this is start-time fair queueing (Goyal, Vin and Cheng, 1996). Two lists have priority
 * over that order, each for at most half of the time:
 *
 * - When hundreds of connections begin long pieces together, none of them has used any time yet, and a short
 *   request would wait for all of them. So a queue that has been idle, and whose last run was short, is
 *   *sparse*, as in FQ-CoDel (RFC 8290).
 * - A garbage collection or a CPU quota can make a short run look a hundred times longer. Its queue would
 *   wait until all others have used as much, which may take many seconds. So a queue that has waited for long
 *   is *starved*, and these queues run oldest first.
 */

/** The time that client work may take in one event loop iteration. None starts after it is used up. */
export const BUDGET_MS = 20
/** The head start of an idle queue or port: it runs before the busy ones until it has used this much time. */
export const CREDIT_MS = 10
const STARVED_AFTER_MS = 250

export interface FairQueue {
  /** The time that this queue has used, in the virtual time of its port. */
  usedMs: number
  readonly lastRunMs: number
  /** Whether its next run is likely to be short. */
  readonly isShort: boolean
  /** When its wait began to count, by the scheduler's `backlogMs`. */
  readonly waitsSinceMs: number
}

/** The right to run once, and the list from which the queue was taken. */
export interface Turn<Queue> {
  readonly queue: Queue
  readonly list: 'sparse' | 'starved' | 'normal'
}

export class PortQueues<Queue extends FairQueue> {
  /** The time that all queues of this port have used, in the scheduler's virtual time. */
  usedMs = 0
  /** The time that a queue of this port would have used so far if it had always been busy. */
  virtualMs = 0
  // In each list, the last element runs next.
  #normal: Queue[] = []
  readonly #sparse: Queue[] = []
  #starved: Queue[] = []
  /** How much time the sparse queues may still use before the other queues run. */
  #sparseMs = BUDGET_MS
  /** How much time the starved queues may still use before the normal queues run. */
  #starvedMs = 0

  get hasWaiting(): boolean {
    return this.#normal.length > 0 || this.#sparse.length > 0 || this.#starved.length > 0
  }

  /** Adds a queue that has been idle. */
  add(queue: Queue): void {
    this.#insert(queue.isShort ? this.#sparse : this.#normal, queue)
  }

  /** Moves the normal queues that have waited for long to the starved ones. */
  findStarved(backlogMs: number): void {
    const isStarved = ({ waitsSinceMs }: Queue) => backlogMs - waitsSinceMs >= STARVED_AFTER_MS
    if (!this.#normal.some(isStarved)) return
    const found = this.#normal.filter(isStarved).sort((a, b) => b.waitsSinceMs - a.waitsSinceMs)
    this.#starved = found.concat(this.#starved)
    this.#normal = this.#normal.filter((queue) => !isStarved(queue))
  }

  /** Removes the queue that runs next. At least one must be waiting. */
  takeTurn(): Turn<Queue> {
    if (this.#normal.length === 0 && this.#starved.length === 0) this.#sparseMs = BUDGET_MS
    if (this.#sparse.length > 0 && this.#sparseMs > 0)
      return { queue: this.#sparse.pop() as Queue, list: 'sparse' }
    const oldest = this.#starved.at(-1)
    // A starved queue needs no priority if it is next by used time, too.
    const isOldestNext =
      oldest !== undefined && oldest.usedMs <= (this.#normal.at(-1)?.usedMs ?? oldest.usedMs)
    if (oldest !== undefined && !isOldestNext && this.#starvedMs >= 0)
      return { queue: this.#starved.pop() as Queue, list: 'starved' }
    const queue = (isOldestNext ? this.#starved : this.#normal).pop() as Queue
    this.virtualMs = Math.max(this.virtualMs, queue.usedMs)
    return { queue, list: 'normal' }
  }

  /** Lets an idle queue run while no other waits. @returns the list that it would have joined. */
  takeTurnAlone(queue: Queue): Turn<Queue>['list'] {
    this.#limitCredit(queue)
    if (queue.isShort) return 'sparse'
    this.virtualMs = Math.max(this.virtualMs, queue.usedMs)
    return 'normal'
  }

  /** Gives back the sparse time of a run for which no other queue has waited. */
  endTurnAlone(): void {
    this.#sparseMs = BUDGET_MS
  }

  /** Charges a queue for its last run, and lets it wait again if it has more work. */
  charge(queue: Queue, list: Turn<Queue>['list'], hasWork: boolean): void {
    const { lastRunMs } = queue
    const isSparse = list === 'sparse'
    this.usedMs += lastRunMs
    // A short run with priority is charged only to the shared `#sparseMs`, and not to the queue.
    if (!isSparse || !queue.isShort) queue.usedMs += lastRunMs
    this.#sparseMs = Math.min(BUDGET_MS, this.#sparseMs + (isSparse ? -lastRunMs : lastRunMs))
    if (!isSparse)
      this.#starvedMs = Math.min(BUDGET_MS, this.#starvedMs + (list === 'starved' ? -lastRunMs : lastRunMs))
    // The sparse queues have used up their share of the time. Move the remaining ones to the normal list.
    // They may turn out to be slow too, and would then delay short requests that arrive later.
    if (isSparse && this.#sparseMs <= 0)
      for (const other of this.#sparse.splice(0).reverse()) this.#insert(this.#normal, other)
    const shareMs = lastRunMs / (this.#normal.length + this.#starved.length + 1)
    if (hasWork) this.#insert(this.#normal, queue)
    // Advance the virtual time, but not beyond the time that the next waiting queue has used. An idle queue
    // that gets new work starts just below the virtual time, and should run before the busy queues. With a
    // higher virtual time, it would run after them.
    const nextMs = this.#normal.at(-1)?.usedMs ?? Number.POSITIVE_INFINITY
    if (nextMs > this.virtualMs) this.virtualMs = Math.min(nextMs, this.virtualMs + shareMs)
  }

  #limitCredit(queue: Queue): void {
    queue.usedMs = Math.max(queue.usedMs, this.virtualMs - CREDIT_MS)
  }

  /**
   * Inserts a queue into a list that is ordered by used time. It will run after all queues that have used
   * less time than it, or the same.
   */
  #insert(list: Queue[], queue: Queue): void {
    this.#limitCredit(queue)
    let low = 0
    let high = list.length
    while (low < high) {
      const middle = (low + high) >>> 1
      if ((list[middle] as Queue).usedMs > queue.usedMs) low = middle + 1
      else high = middle
    }
    list.splice(low, 0, queue)
  }
}
