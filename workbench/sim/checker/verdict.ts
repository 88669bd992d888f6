import type { CheckerModelName, HistoryOperation } from './operations.ts'

export type LinearizabilityConclusion = 'linearizable' | 'not-linearizable' | 'unknown'

/**
 * Returns the worst conclusion of several verdicts. `not-linearizable` is worse than `unknown`, which is
 * worse than `linearizable`.
 */
export function worstConclusion(
  verdicts: readonly { readonly conclusion: LinearizabilityConclusion }[],
): LinearizabilityConclusion {
  const has = (wanted: LinearizabilityConclusion) => verdicts.some(({ conclusion }) => conclusion === wanted)
  if (has('not-linearizable')) return 'not-linearizable'
  return has('unknown') ? 'unknown' : 'linearizable'
}

/**
 * The result of checking a history. The conclusion is `unknown` if a limit ended the search of a part, and no
 * part was found to be not linearizable. The `reason` of that part names the limit.
 */
export interface LinearizabilityVerdict {
  readonly conclusion: LinearizabilityConclusion
  readonly model: CheckerModelName
  /** The number of operations in the history. */
  readonly operations: number
  /** The verdicts of the independent parts of the history, such as single keys. */
  readonly parts: readonly HistoryPartVerdict[]
}

/** Combines the verdicts of several independent histories. */
export const combineVerdicts = (
  model: CheckerModelName,
  verdicts: readonly LinearizabilityVerdict[],
): LinearizabilityVerdict => ({
  conclusion: worstConclusion(verdicts),
  model,
  operations: verdicts.reduce((sum, { operations }) => sum + operations, 0),
  parts: verdicts.flatMap(({ parts }) => parts),
})

/** The `reason` of a skipped part. */
export const SKIPPED_PART_REASON = 'not checked, because another part is not linearizable'

/** Whether the check of this part was stopped, because another part had already failed. */
export const wasPartSkipped = ({ reason }: HistoryPartVerdict): boolean => reason === SKIPPED_PART_REASON

/** The `name` of the only part of a history that was not split. */
export const WHOLE_HISTORY_NAME = 'all'

/**
 * The result of checking one part of a history. `catenary check --json` prints these fields under these
 * names. That format has no field for a skipped part, so `wasPartSkipped` recognizes one by its `reason`.
 */
export interface HistoryPartVerdict {
  /** The keys or the subtree whose operations form this part, or `WHOLE_HISTORY_NAME`. */
  readonly name: string
  readonly conclusion: LinearizabilityConclusion
  /**
   * Explains the conclusion. For `unknown`, it names the limit that was reached, or is `SKIPPED_PART_REASON`.
   * For `not-linearizable`, it describes the violation. For `linearizable`, it is null.
   */
  readonly reason: string | null
  readonly operations: readonly HistoryOperation[]
  /**
   * The ids of the operations in the longest valid order that was found. If the part is linearizable, the
   * order includes all completed operations.
   */
  readonly longestPrefix: readonly number[]
  /** A description of the state after `longestPrefix`. */
  readonly stateAfter: string
  /** The smallest set of operations found that is not linearizable by itself, or null if none was found. */
  readonly smallest: readonly HistoryOperation[] | null
  /**
   * How much work the search did. A *configuration* here is a set of already ordered operations together with
   * the model's state after them, and not the configuration of a chain.
   */
  readonly configurationsVisited: number
}
