import { Violation } from '../rules/violation.ts'
import { Visited } from './visited.ts'

/** A promise that an action breaks. */
export class Broken extends Error {}

export interface Wrong {
  readonly message: string
  /** Actions after this state that make the mistake visible. */
  readonly after: readonly number[]
}

/** A world in which things happen one at a time, in any order. A state is a row of numbers. */
export interface Model {
  readonly width: number
  initial(): Int32Array
  /** Everything that can happen next, always in the same order. */
  actions(state: Int32Array): readonly number[]
  /**
   * Does one action. `lines` gets what that causes, for people.
   *
   * @throws {Broken} or a `Violation`, where the action breaks a promise.
   */
  act(state: Int32Array, action: number, lines: string[] | null): void
  /** The state after the last action; where that broke a promise, the state that was reached until then. */
  readonly after: Int32Array
  /** Checks what must hold in every state. @returns what does not hold, or null. */
  check(state: Int32Array): Wrong | null
  /**
   * Whether a state for which `isVisited` holds covers this one. Everything that can happen from here can
   * then happen from there, with the same consequences, after at most some steps that change nothing that is
   * checked, and `check` says the same of both. A covered state need not be visited. Absent: no state covers
   * another.
   */
  isCovered?(state: Int32Array, isVisited: (other: Int32Array) => boolean): boolean
  titleOf(action: number): string
}

/** Does one action. @returns the promise that it breaks, or null. */
export function brokenBy(
  model: Pick<Model, 'act'>,
  state: Int32Array,
  action: number,
  lines: string[] | null = null,
): string | null {
  try {
    model.act(state, action, lines)
    return null
  } catch (error) {
    if (error instanceof Broken || error instanceof Violation) return error.message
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
  /** The shortest way to the mistake, with one block of lines for each step. */
  readonly steps: readonly (readonly string[])[]
}

const CHUNK_STATES = 1 << 14

/** Rows of numbers, one after the other, stored in pieces so that none is ever copied. */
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

/** How each state was reached first: by one action from one parent. */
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

  /** Actions from the beginning to this state. */
  wayTo(state: number): number[] {
    const way: number[] = []
    for (let at = state; at !== 0; at = this.#parents[at] ?? 0) way.push(this.#actions[at] ?? 0)
    return way.reverse()
  }
}

/**
 * Visits every state of a model, nearest first. After the steps of one depth all states within it have been
 * seen, so a violation is found by a shortest way. The search knows no clock: `advance` does as much as it is
 * told.
 *
 * @example
 * const search = new Search(model, { depthMax: 40, statesMax: 1e6 })
 * while (!search.done) search.advance(10_000)
 */
export class Search {
  readonly #model: Model
  readonly #limits: SearchLimits
  readonly #visited = new Visited()
  readonly #origins = new Origins()
  readonly #state: Int32Array
  #level: Rows
  #next: Rows
  #at = 0
  #levelStart = 0
  transitions = 0
  /** Number of steps to states that were not visited because a visited one covers them. */
  covered = 0
  /** Every state that can be reached in this many steps has been visited. */
  completeDepth = 0
  violation: FoundViolation | null = null
  #stopped = false

  constructor(model: Model, limits: Partial<SearchLimits> = {}) {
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
   * Number of states that were found and whose consequences were not looked at. 0 at the end means that
   * nothing is left to visit.
   */
  get frontier(): number {
    return this.#level.count - this.#at + this.#next.count
  }

  get missChance(): number {
    return this.#visited.missChance
  }

  /** Nothing more will be visited: everything was, or a bound was reached, or a promise was broken. */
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

  /** Goes one step deeper. @returns false at the bound. */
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
      const message = brokenBy(this.#model, this.#state, action)
      let wrong: Wrong | null = message === null ? null : { message, after: [] }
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

  #found(way: readonly number[], { message, after }: Wrong): void {
    const steps: (readonly string[])[] = []
    let state = this.#model.initial()
    for (const action of [...way, ...after]) {
      const lines: string[] = []
      brokenBy(this.#model, state, action, lines)
      steps.push([this.#model.titleOf(action), ...lines.map((line) => `    ${line}`)])
      state = this.#model.after.slice()
    }
    this.violation = { message, steps }
  }
}
