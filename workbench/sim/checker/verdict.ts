import type { CheckerModelName, HistoryOperation } from './operations.ts'

export type LinearizabilityConclusion = 'linearizable' | 'not-linearizable' | 'unknown'

/**
 * Combines the conclusions of several parts. `not-linearizable` outranks `unknown`, which outranks
 * `linearizable`.
 */
export function worstConclusion(
  parts: readonly { readonly conclusion: LinearizabilityConclusion }[],
): LinearizabilityConclusion {
  const has = (wanted: LinearizabilityConclusion) => parts.some(({ conclusion }) => conclusion === wanted)
  if (has('not-linearizable')) return 'not-linearizable'
  return has('unknown') ? 'unknown' : 'linearizable'
}

/**
 * The result of a check. Its conclusion is `unknown` if a limit ended the search; `reason` names the limit.
 */
export interface LinearizabilityVerdict {
  readonly conclusion: LinearizabilityConclusion
  readonly model: CheckerModelName
  readonly operations: number
  /** The parts that were checked separately (such as single keys), sorted by name. */
  readonly parts: readonly HistoryPartitionVerdict[]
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

/** The `reason` of a part of the history whose check was stopped, because another part had already failed. */
export const SKIPPED_PARTITION_REASON = 'not checked, because another part is not linearizable'

export interface HistoryPartitionVerdict {
  /** The keys or the subtree whose operations form this part, or `all` for the whole history. */
  readonly name: string
  readonly conclusion: LinearizabilityConclusion
  /**
   * The limit that was reached if the conclusion is `unknown`, an explanation if it is `not-linearizable`,
   * and otherwise null.
   */
  readonly reason: string | null
  readonly operations: readonly HistoryOperation[]
  /**
   * Operation ids in the longest valid order that was found. If the part is linearizable, the order includes
   * all completed operations.
   */
  readonly longestPrefix: readonly number[]
  /** A description of the state after `longestPrefix`. */
  readonly stateAfter: string
  /** The smallest failing sub-history that was found, or null if no violation was found. */
  readonly smallest: readonly HistoryOperation[] | null
  readonly configurationsVisited: number
}
