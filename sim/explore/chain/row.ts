/** The state of a chain as a row of numbers: servers, links, coordinator, checker, budgets and holds. */

/**
 * Bit offsets in the budget word: four bits for each remaining budget, then the servers whose lease has
 * expired.
 */
export const CRASHES = 0
export const PARTITIONS = 4
export const RESTARTS = 8
export const HASTES = 12
export const TIMES = 16
export const EXPIRED = 20
export const leftOf = (budget: number, which: number): number => (budget >> which) & 15

/** Number of rounds in which only time passes. After them the chain must have recovered. */
export const TIMES_MAX = 6

export const at = (state: Int32Array, index: number): number => state[index] ?? 0

/** The layout of the row. Server i is at index i. */
export class Row {
  readonly servers: number
  readonly width: number
  readonly treeAt: number
  readonly checkAt: number
  readonly budgetAt: number
  /** Index of the bit set of held components. */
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
