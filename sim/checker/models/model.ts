import type { Machine } from '../machine.ts'
import type { Operation } from '../operations.ts'

/** Operations that are checked together: the operations of one key, or all. */
export interface Part {
  readonly name: string
  readonly operations: readonly Operation[]
}

/**
 * A sequential object. An order of operations is right if this object can produce it, one operation after the
 * other.
 */
export interface Model {
  /**
   * Splits a history into parts without common state. It is linearizable if each of them is (Herlihy & Wing
   * 1990, locality).
   */
  partition(operations: readonly Operation[]): readonly Part[]
  /** @param initial - content before the first operation; null: nothing. */
  machine(operations: readonly Operation[], initial: string | null): Machine
}
