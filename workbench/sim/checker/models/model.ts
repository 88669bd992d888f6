import type { ModelStateMachine } from '../machine.ts'
import type { HistoryOperation } from '../operations.ts'

/** Operations that are checked together: those of one key, of several connected keys, or all. */
export interface HistoryPart {
  readonly name: string
  readonly operations: readonly HistoryOperation[]
}

/**
 * A sequential specification. An order of operations is correct if running them one at a time in that order
 * gives the recorded answers.
 */
export interface SequentialModel {
  /**
   * Splits a history into parts without common state. The history is linearizable if each part is
   * (Herlihy & Wing 1990, locality).
   */
  partition(operations: readonly HistoryOperation[]): readonly HistoryPart[]
  /**
   * Builds the state machine for these operations.
   *
   * @param initial - the value before the first operation, or null for none.
   */
  machine(operations: readonly HistoryOperation[], initial: string | null): ModelStateMachine
}
