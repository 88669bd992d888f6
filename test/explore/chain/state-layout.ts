/**
 * The exhaustive search stores each state of a chain as a row (array) of numbers. It has the servers, the
 * links, the coordinator, the checker, the number of faults that are left, and the delayed components.
 */

/**
 * One number stores how many faults of each kind (crashes, partitions and so on) may still happen. These are
 * the bit offsets of the counts, which have four bits each. The bits at offset `EXPIRED` and above mark the
 * servers whose lease has expired.
 */
export const CRASH_BUDGET_SHIFT = 0
export const PARTITION_BUDGET_SHIFT = 4
export const RESTART_BUDGET_SHIFT = 8
export const CLOCK_JUMP_BUDGET_SHIFT = 12
export const TIME_STEP_BUDGET_SHIFT = 16
export const FLIP_BUDGET_SHIFT = 20
export const EXPIRED_FLAGS_SHIFT = 24
export const remainingBudget = (budget: number, which: number): number => (budget >> which) & 15

/**
 * Greatest number of times that the model lets time pass, so that the servers retry. After that the chain
 * must have recovered.
 */
export const TIME_STEPS_MAX = 6

export const stateValueAt = (state: Int32Array, index: number): number => state[index] ?? 0

/** The positions of the parts of a state in its array of numbers. The state of server i is at index i. */
export class StateLayout {
  readonly servers: number
  readonly width: number
  readonly treeAt: number
  readonly checkAt: number
  readonly budgetAt: number
  /**
   * Index of the bit set of the components (links, disks and so on) that the search is currently delaying.
   */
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
    return ((stateValueAt(state, this.budgetAt) >> (EXPIRED_FLAGS_SHIFT + server)) & 1) === 1
  }
}
