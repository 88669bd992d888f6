import { Violation } from '../../workbench/sim/rules/violation.ts'
import { VisitedStates } from './visited.ts'

/** Thrown when an action violates a guarantee. */
export class GuaranteeViolationError extends Error {}

export interface StateViolation {
  readonly message: string
  /** The further actions that lead from the checked state to the violation. */
  readonly after: readonly number[]
}

/** A system whose actions happen one at a time, in any order. A state is a row of numbers. */
export interface ExplorableModel {
  readonly width: number
  initial(): Int32Array
  /** Everything that can happen next, always in the same order. */
  actions(state: Int32Array): readonly number[]
  /**
   * Performs one action, and appends a description of its effects to `lines`.
   *
   * @throws {Broken} or a `Violation`, if the action violates a guarantee.
   */
  act(state: Int32Array, action: number, lines: string[] | null): void
  /** The state after the last action. If that action threw, the state that it had reached by then. */
  readonly after: Int32Array
  /** Checks what must hold in every state. @returns what does not hold, or null. */
  check(state: Int32Array): StateViolation | null
  /**
   * Whether this state can be skipped, because a visited state covers it. State A covers state B if every run
   * from B is also possible from A, and `check` gives the same result for both. A's run may have extra steps
   * that change nothing that is checked. If this method is absent, no state is skipped.
   */
  isCovered?(state: Int32Array, isVisited: (other: Int32Array) => boolean): boolean
  titleOf(action: number): string
}

/** Performs one action. @returns the violation that it causes, or null. */
export function applyAndFindViolation(
  model: Pick<ExplorableModel, 'act'>,
  state: Int32Array,
  action: number,
  lines: string[] | null = null,
): string | null {
  try {
    model.act(state, action, lines)
    return null
  } catch (error) {
    if (error instanceof GuaranteeViolationError || error instanceof Violation) return error.message
    throw error
  }
}

export interface SearchLimits {
  /** Greatest number of steps from the beginning. */
  readonly depthMax: number
  readonly statesMax: number
}

interface FoundViolation {
  readonly message: string
  /** The shortest path to the violation, with one block of lines for each step. */
  readonly steps: readonly (readonly string[])[]
}

const CHUNK_STATES = 1 << 14

/** Rows of numbers, stored in chunks so that growing never copies them. */
class Rows {
  readonly #width: number
  #chunks: Int32Array[] = []
  count = 0

  constructor(width: number) {
    this.#width = width
  }

  push(row: Int32Array): void {
    const offset = this.count % CHUNK_STATES
    if (offset === 0) this.#chunks.push(new Int32Array(CHUNK_STATES * this.#width))
    this.#chunks.at(-1)?.set(row, offset * this.#width)
    this.count++
  }

  read(index: number, into: Int32Array): void {
    const offset = (index % CHUNK_STATES) * this.#width
    const chunk = this.#chunks[Math.floor(index / CHUNK_STATES)]
    if (chunk === undefined) throw new RangeError(`no row ${index}`)
    into.set(chunk.subarray(offset, offset + this.#width))
  }
}

/** Records for each state the parent state and the action by which the search first reached it. */
class Origins {
  #parents = new Uint32Array(1 << 12)
  #actions = new Int32Array(1 << 12)
  #count = 0

  push(parent: number, action: number): void {
    if (this.#count === this.#parents.length) {
      const [parents, actions] = [this.#parents, this.#actions]
      this.#parents = new Uint32Array(parents.length * 2)
      this.#actions = new Int32Array(actions.length * 2)
      this.#parents.set(parents)
      this.#actions.set(actions)
    }
    this.#parents[this.#count] = parent
    this.#actions[this.#count] = action
    this.#count++
  }

  /** The actions that lead from the initial state to this state. */
  wayTo(state: number): number[] {
    const way: number[] = []
    for (let at = state; at !== 0; at = this.#parents[at] ?? 0) way.push(this.#actions[at] ?? 0)
    return way.reverse()
  }
}

/**
 * Breadth-first search over all states of a model, so a violation is found by a shortest path. The search has
 * no clock: the caller decides how much work each call of `advance` does.
 *
 * @example
 * const search = new StateSpaceSearch(model, { depthMax: 40, statesMax: 1e6 })
 * while (!search.done) search.advance(10_000)
 */
export class StateSpaceSearch {
  readonly #model: ExplorableModel
  readonly #limits: SearchLimits
  readonly #visited = new VisitedStates()
  readonly #origins = new Origins()
  readonly #state: Int32Array
  #level: Rows
  #next: Rows
  #at = 0
  #levelStart = 0
  transitions = 0
  /**
   * Number of states that were skipped because a visited state allows all the same runs (see
   * `ExplorableModel.isCovered`).
   */
  covered = 0
  /**
   * The depth up to which the search is complete: it has visited every state that this many steps can reach.
   */
  completeDepth = 0
  violation: FoundViolation | null = null
  #stopped = false

  constructor(model: ExplorableModel, limits: Partial<SearchLimits> = {}) {
    this.#model = model
    this.#limits = { depthMax: Number.POSITIVE_INFINITY, statesMax: Number.POSITIVE_INFINITY, ...limits }
    this.#level = new Rows(model.width)
    this.#next = new Rows(model.width)
    this.#state = new Int32Array(model.width)
    const initial = model.initial()
    this.#visited.add(initial)
    this.#origins.push(0, 0)
    this.#level.push(initial)
    const wrong = model.check(initial)
    if (wrong !== null) this.#found([], wrong)
  }

  get states(): number {
    return this.#visited.size
  }

  /**
   * Number of states that were found but not yet expanded. If it is 0 at the end, the search was exhaustive.
   */
  get frontier(): number {
    return this.#level.count - this.#at + this.#next.count
  }

  get missChance(): number {
    return this.#visited.missChance
  }

  /** True once the search has ended: it visited all states, reached a bound, or found a violation. */
  get done(): boolean {
    return this.#stopped || this.violation !== null || this.frontier === 0
  }

  /** Visits this many states. */
  advance(count: number): void {
    for (let i = 0; i < count && !this.done; i++) {
      if (this.#at === this.#level.count && !this.#descend()) return
      const index = this.#at++
      this.#level.read(index, this.#state)
      this.#expand(this.#levelStart + index)
      if (this.states >= this.#limits.statesMax) this.#stopped = true
    }
    if (this.#at === this.#level.count && !this.done) this.#descend()
    if (this.frontier === 0 && this.violation === null) this.completeDepth = this.#depth
  }

  #depth = 0

  /** Moves on to the next depth. @returns false at the depth limit. */
  #descend(): boolean {
    this.#depth++
    this.completeDepth = this.#depth
    if (this.#depth >= this.#limits.depthMax) {
      this.#stopped = true
      return false
    }
    this.#levelStart += this.#level.count
    this.#level = this.#next
    this.#next = new Rows(this.#model.width)
    this.#at = 0
    return true
  }

  #expand(parent: number): void {
    const { after } = this.#model
    for (const action of this.#model.actions(this.#state)) {
      this.transitions++
      const message = applyAndFindViolation(this.#model, this.#state, action)
      let wrong: StateViolation | null = message === null ? null : { message, after: [] }
      if (wrong === null) {
        if (this.#isCovered(after) || !this.#visited.add(after)) continue
        this.#origins.push(parent, action)
        this.#next.push(after)
        wrong = this.#model.check(after)
      }
      if (wrong !== null) return this.#found([...this.#origins.wayTo(parent), action], wrong)
    }
  }

  readonly #isVisited = (state: Int32Array): boolean => this.#visited.has(state)

  #isCovered(state: Int32Array): boolean {
    if (this.#model.isCovered?.(state, this.#isVisited) !== true) return false
    this.covered++
    return true
  }

  #found(way: readonly number[], { message, after }: StateViolation): void {
    const steps: (readonly string[])[] = []
    let state = this.#model.initial()
    for (const action of [...way, ...after]) {
      const lines: string[] = []
      applyAndFindViolation(this.#model, state, action, lines)
      steps.push([this.#model.titleOf(action), ...lines.map((line) => `    ${line}`)])
      state = this.#model.after.slice()
    }
    this.violation = { message, steps }
  }
}
