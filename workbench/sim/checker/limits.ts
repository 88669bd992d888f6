/**
 * Limits on the cost of a search. Its work is counted in configurations. A configuration is a set of
 * linearized operations together with the model's state after them (Lowe 2017).
 */
export interface LinearizabilityCheckLimits {
  /** Greatest number of configurations to visit, over all parts of a history. Default: no limit. */
  readonly configurationsMax?: number
  /** Greatest total size of the caches of visited configurations and model states. Default: 1 GiB. */
  readonly cacheBytesMax?: number
  /** Returns true when the time is up. The checker itself has no clock. */
  readonly expired?: () => boolean
  /** Receives the progress of the search, at most a few times a second. */
  readonly progress?: (progress: LinearizabilityCheckProgress) => void
}

export interface LinearizabilityCheckProgress {
  /** The name of the part of the history that is being searched. */
  readonly part: string
  /** The greatest number of completed operations that the search has put into a valid order so far. */
  readonly explained: number
  /** The number of completed operations in that part. */
  readonly operations: number
  /** The number of configurations visited so far, over all parts. */
  readonly configurations: number
}

const DEFAULT_CACHE_BYTES_MAX = 1024 ** 3
/** Checking the time costs more than visiting a configuration, so it is done only at this interval. */
const CONFIGURATIONS_PER_TIME_CHECK = 4096

/**
 * Tracks how much of the work and memory limits is left. The searches for all parts of a history share it.
 */
export class SearchBudget {
  configurations = 0
  /** The total size of the caches of all active searches. Each search keeps its own share up to date. */
  cacheBytes = 0
  readonly #cacheBytesMax: number
  readonly #limits: LinearizabilityCheckLimits

  constructor(limits: LinearizabilityCheckLimits) {
    this.#limits = limits
    this.#cacheBytesMax = limits.cacheBytesMax ?? DEFAULT_CACHE_BYTES_MAX
  }

  /**
   * Counts one more visited configuration.
   *
   * @returns a description of the limit that was reached, or null to continue.
   */
  spend(progress: () => LinearizabilityCheckProgress): string | null {
    this.configurations++
    const { configurationsMax = Number.POSITIVE_INFINITY, expired } = this.#limits
    if (this.configurations > configurationsMax)
      return `the limit of ${configurationsMax} configurations was reached`
    if (this.cacheBytes > this.#cacheBytesMax)
      return `the limit of ${Math.round(this.#cacheBytesMax / 1024 ** 2)} MiB for the caches was reached`
    if (this.configurations % CONFIGURATIONS_PER_TIME_CHECK !== 0) return null
    this.#limits.progress?.(progress())
    return expired?.() === true ? 'the time limit was reached' : null
  }

  get isTimeUp(): boolean {
    return this.#limits.expired?.() === true
  }
}
