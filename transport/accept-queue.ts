import type { EventLoop } from '../protocol/timers.ts'

/** The length of the kernel's queue of connections that we have not accepted yet. */
export const BACKLOG = 1024

/** The first iteration may have begun before `mark`, so only the second shows that no connection waits. */
const QUIET_ITERATIONS = 2

/**
 * Tells which connections of a port already waited in the kernel's accept queue at some moment. The kernel
 * does not say that. But Node.js accepts at least one waiting connection in each iteration of the event loop,
 * the oldest first. So they are all gone after an iteration without one, or after a full queue's worth.
 * A connection that arrives before then is mistaken for one of them.
 */
export class AcceptQueueMark {
  readonly #loop: Pick<EventLoop, 'nextIteration'>
  /** The most connections that can still be ahead of the mark. */
  #aheadMax = 0
  #quietIterations = 0
  #isCounting = false

  constructor(loop: Pick<EventLoop, 'nextIteration'>) {
    this.#loop = loop
  }

  /** Marks the present end of the queue. */
  mark(): void {
    // A kernel may queue somewhat more than it was asked to.
    // Mutant: queued-connection-survives-pause
    this.#aheadMax = 2 * BACKLOG
    this.#quietIterations = 0
    if (!this.#isCounting) this.#loop.nextIteration(this.#onIteration)
    this.#isCounting = true
  }

  /** Counts an accepted connection. @returns whether it may have been ahead of the mark. */
  onAccepted(): boolean {
    if (this.#aheadMax === 0) return false
    this.#aheadMax--
    this.#quietIterations = 0
    return true
  }

  readonly #onIteration = (): void => {
    this.#isCounting = ++this.#quietIterations < QUIET_ITERATIONS
    if (this.#isCounting) this.#loop.nextIteration(this.#onIteration)
    else this.#aheadMax = 0
  }
}
