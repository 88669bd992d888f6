import type { ZnodeInput, ZnodeOutput } from '../checker/operations.ts'
import type { Rng } from '../kernel/rng.ts'

/**
 * Range of the number of operations after which a subtree is replaced. The checker's search gets slower with
 * every operation, especially with those of unknown outcome.
 */
const OPERATIONS_MAX_RANGE = [40, 160] as const
/** A subtree is also replaced after this many operations of unknown outcome. */
const UNKNOWN_OUTCOMES_MAX = 4
/** Clients work on at most this many sequential znodes: the newest ones. */
const SEQUENTIAL_MAX = 4

/**
 * A few znodes that all clients work on, below a common root. Subtrees with different roots are independent,
 * so the checker examines them separately. Creating and deleting the root are ordinary operations of the
 * history, and at first the root does not exist.
 */
export class WorkloadSubtree {
  readonly root: string
  /** Number of operations that have begun. */
  operationCount = 0
  unknownOutcomeCount = 0
  readonly #fixed: readonly string[]
  #sequential: string[] = []
  readonly #versions = new Map<string, number>()

  constructor(root: string) {
    this.root = root
    this.#fixed = [root, `${root}/a`, `${root}/b`, `${root}/a/x`]
  }

  /** Draws the path of the znode for the next operation. */
  pick(rng: Rng): string {
    // While the subtree's root does not exist, all requests for its children fail in the same way, which
    // tests little. So choose the root itself more often.
    if (!this.#versions.has(this.root) && rng.chance(0.5)) return this.root
    // A fixed znode is twice as likely as a sequential one.
    return rng.pick([...this.#fixed, ...this.#fixed, ...this.#sequential])
  }

  /** The data version of a znode that a client saw last, or 0 if none is known. */
  versionOf(path: string): number {
    return this.#versions.get(path) ?? 0
  }

  /** Notes the znodes and versions that an answer shows, so that later operations often succeed. */
  learn(input: ZnodeInput, { path, version, error }: Omit<ZnodeOutput, 'zxid'>): void {
    if (!('path' in input) || error !== null) return
    if (input.f === 'create') {
      this.#versions.set(path ?? input.path, 0)
      if (input.sequential === true && path !== undefined)
        this.#sequential = [...this.#sequential, path].slice(-SEQUENTIAL_MAX)
    }
    if (version !== undefined) this.#versions.set(input.path, version)
    if (input.f !== 'remove') return
    this.#versions.delete(input.path)
    this.#sequential = this.#sequential.filter((each) => each !== input.path)
  }
}

/** The subtrees of a run, one after the other. All clients share them. */
export class WorkloadSubtreeSequence {
  readonly #rng: Rng
  #count = 0
  #current: WorkloadSubtree
  #operationsMax: number

  constructor(rng: Rng) {
    this.#rng = rng
    this.#current = this.#next()
    this.#operationsMax = rng.scale(...OPERATIONS_MAX_RANGE)
  }

  /** Returns the subtree for the next operation. If the current one is used up, it is replaced first. */
  advanceIfUsedUp(): WorkloadSubtree {
    const { operationCount, unknownOutcomeCount } = this.#current
    const isUsedUp = operationCount >= this.#operationsMax || unknownOutcomeCount >= UNKNOWN_OUTCOMES_MAX
    if (isUsedUp) {
      this.#current = this.#next()
      this.#operationsMax = this.#rng.scale(...OPERATIONS_MAX_RANGE)
    }
    return this.#current
  }

  #next(): WorkloadSubtree {
    return new WorkloadSubtree(`/test${++this.#count}`)
  }
}
