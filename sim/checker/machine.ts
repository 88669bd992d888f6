/** The result of `step` where the recorded answer is impossible. */
export const IMPOSSIBLE = -1

/**
 * A sequential object, made for the operations of one history. States are small whole numbers, the same for
 * equal states, so that the search compares and remembers them cheaply.
 */
export interface Machine {
  readonly start: number
  /** Approximate memory of the states that it has made, in bytes. */
  readonly bytes: number
  /**
   * The state after the operation with this index, or IMPOSSIBLE where its answer does not fit. The answer of
   * an open operation is unknown and always fits.
   */
  step(state: number, operation: number): number
  /** Whether the operation, with its recorded answer, changes nothing in any state. */
  isRead(operation: number): boolean
  /**
   * Whether `next`, taken right after an open operation, may have noticed it. An open operation need not be
   * taken before another one notices it, and not at all if none does.
   */
  mayNotice(next: number, open: number): boolean
  /**
   * An operation that comes before this one in every right order, according to their answers; -1: none is
   * known.
   */
  after(operation: number): number
  /** Describes a state. */
  describe(state: number): string
}

/** Remembers the steps of a machine until their slots in a small table are needed for others. */
export class StepCache {
  readonly #step: (state: number, operation: number) => number
  readonly #shift: number
  readonly #states: Int32Array
  readonly #operations: Int32Array
  readonly #results: Int32Array

  constructor(operationCount: number, step: (state: number, operation: number) => number) {
    const bits = Math.min(BITS_MAX, Math.max(BITS_MIN, Math.ceil(Math.log2(operationCount * 64 + 1))))
    this.#step = step
    this.#shift = 32 - bits
    this.#states = new Int32Array(1 << bits).fill(-1)
    this.#operations = new Int32Array(1 << bits)
    this.#results = new Int32Array(1 << bits)
  }

  step(state: number, operation: number): number {
    const at = (Math.imul(state, 0x9e3779b1) ^ Math.imul(operation, 0x85ebca6b)) >>> this.#shift
    if (this.#states[at] === state && this.#operations[at] === operation)
      return this.#results[at] ?? IMPOSSIBLE
    const result = this.#step(state, operation)
    this.#states[at] = state
    this.#operations[at] = operation
    this.#results[at] = result
    return result
  }
}

const BITS_MIN = 6
const BITS_MAX = 16
