/**
 * The state of a chain as a row of numbers: servers, links, coordinator, checker, budgets, and held things.
 */

/** The budgets that are left, in four bits each, and the servers that have lost their lease. */
export const CRASHES = 0
export const PARTITIONS = 4
export const RESTARTS = 8
export const HASTES = 12
export const TIMES = 16
export const EXPIRED = 20
export const leftOf = (budget: number, which: number): number => (budget >> which) & 15

/** Number of rounds in which nothing but time passes. After them everything must be well again. */
export const TIMES_MAX = 6

export const at = (state: Int32Array, index: number): number => state[index] ?? 0

/** Positions of everything in the row. Server i is at position i. */
export class Row {
  readonly servers: number
  readonly width: number
  readonly treeAt: number
  readonly checkAt: number
  readonly budgetAt: number
  /** Position of the held things, with a bit for each. */
  readonly heldAt: number
  readonly holdsLeftAt: number

  constructor(servers: number) {
    this.servers = servers
    this.treeAt = servers + servers * servers
    this.checkAt = this.treeAt + 1
    this.budgetAt = this.treeAt + 2
    this.heldAt = this.treeAt + 3
    this.holdsLeftAt = this.treeAt + 4
    this.width = this.treeAt + 5
  }

  link(from: number, to: number): number {
    return this.servers * (1 + from) + to
  }

  isExpired(state: Int32Array, server: number): boolean {
    return ((at(state, this.budgetAt) >> (EXPIRED + server)) & 1) === 1
  }
}
