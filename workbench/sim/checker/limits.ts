/** Limits on the cost of a search. Each has a default. */
export interface LinearizabilityCheckLimits {
  /**
   * Greatest number of search states (configurations) to visit, over all parts of a history. Default: no
   * limit.
   */
  readonly configurationsMax?: number
  /**
   * Greatest memory for the caches of visited search states, in bytes, summed over all parts of a history.
   * Default: 1 GiB.
   */
  readonly cacheBytesMax?: number
  /** Returns true when the time is over. The checker itself has no clock. */
  readonly expired?: () => boolean
  /** Receives the progress of the search, at most a few times a second. */
  readonly progress?: (now: LinearizabilityCheckProgress) => void
}

export interface LinearizabilityCheckProgress {
  readonly part: string
  /**
   * `explained`: the most completed operations that the search has put into a valid order so far. The next
   * field is the number of all completed operations.
   */
  readonly explained: number
  readonly operations: number
  readonly configurations: number
}

const CACHE_BYTES_MAX = 1024 ** 3
/**
 * The time limit is checked only once in this many search steps, because the check costs more than a step.
 */
const CONFIGURATIONS_PER_CHECK = 4096

/**
 * Tracks how much of the work and memory limits is left. The searches for all parts of a history share it.
 */
export class SearchBudget {
  configurations = 0
  /** Memory that all active searches use. */
  heldBytes = 0
  readonly #cacheBytesMax: number
  readonly #limits: LinearizabilityCheckLimits

  constructor(limits: LinearizabilityCheckLimits) {
    this.#limits = limits
    this.#cacheBytesMax = limits.cacheBytesMax ?? CACHE_BYTES_MAX
  }

  /**
   * Counts one more visited search state. @returns a description of the limit that was reached, or null to
   * continue.
   */
  spend(progress: () => LinearizabilityCheckProgress): string | null {
    this.configurations++
    const { configurationsMax = Number.POSITIVE_INFINITY, expired } = this.#limits
    if (this.configurations > configurationsMax)
      return `the limit of ${configurationsMax} configurations was reached`
    if (this.heldBytes > this.#cacheBytesMax)
      return `the limit of ${Math.round(this.#cacheBytesMax / 1024 ** 2)} MiB for what is remembered was reached`
    if (this.configurations % CONFIGURATIONS_PER_CHECK !== 0) return null
    this.#limits.progress?.(progress())
    return expired?.() === true ? 'the time was over' : null
  }

  get isOver(): boolean {
    return this.#limits.expired?.() === true
  }
}
