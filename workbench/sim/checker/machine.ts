/** The result of `step` if the recorded answer is impossible. */
export const ILLEGAL_MODEL_TRANSITION = -1

/**
 * A sequential state machine, built for the operations of one history. Each distinct state is a small
 * integer, so the search can compare and cache states cheaply.
 */
export interface ModelStateMachine {
  readonly start: number
  /** Approximate memory of the states created so far, in bytes. */
  readonly bytes: number
  /**
   * Returns the state after the operation with this index, or `ILLEGAL_MODEL_TRANSITION` if its recorded
   * answer cannot occur in `state`. An operation without a recorded answer is always possible.
   */
  step(state: number, operation: number): number
  /** Whether the operation is read-only: given its recorded answer, it cannot change any state. */
  isRead(operation: number): boolean
  /**
   * Whether the operation `next` may observe the effect of `open`, if `next` runs directly after `open`.
   * `open` has an unknown outcome, and the search tries it only where its effect can matter.
   */
  mayObserve(next: number, open: number): boolean
  /**
   * Returns an operation that must come before this one, or `NO_OPERATION`. For example, the write of
   * version 5 of a key comes before that of version 7.
   */
  prerequisiteOf(operation: number): number
  /** Describes a state in words, for a report. */
  describe(state: number): string
}

/** The cache has between 2 ** BITS_MIN and 2 ** BITS_MAX buckets. */
const BITS_MIN = 6
const BITS_MAX = 16
const BUCKETS_PER_OPERATION = 64
const EMPTY_BUCKET = -1

/**
 * A small cache of the results of `ModelStateMachine.step`. A new result overwrites the one that has the same
 * bucket.
 */
export class ModelTransitionCache {
  readonly #step: (state: number, operation: number) => number
  readonly #shift: number
  readonly #states: Int32Array
  readonly #operations: Int32Array
  readonly #results: Int32Array

  constructor(operationCount: number, step: (state: number, operation: number) => number) {
    const bits = Math.min(
      BITS_MAX,
      Math.max(BITS_MIN, Math.ceil(Math.log2(operationCount * BUCKETS_PER_OPERATION + 1))),
    )
    this.#step = step
    this.#shift = 32 - bits
    this.#states = new Int32Array(1 << bits).fill(EMPTY_BUCKET)
    this.#operations = new Int32Array(1 << bits)
    this.#results = new Int32Array(1 << bits)
  }

  step(state: number, operation: number): number {
    // Multiplicative hashing: large odd factors mix both numbers into the top bits, which select the bucket.
    const bucket = (Math.imul(state, 0x9e3779b1) ^ Math.imul(operation, 0x85ebca6b)) >>> this.#shift
    if (this.#states[bucket] === state && this.#operations[bucket] === operation)
      return this.#results[bucket] ?? ILLEGAL_MODEL_TRANSITION
    const result = this.#step(state, operation)
    this.#states[bucket] = state
    this.#operations[bucket] = operation
    this.#results[bucket] = result
    return result
  }
}
