import type { ModelName, Operation } from './operations.ts'

export type Conclusion = 'linearizable' | 'not-linearizable' | 'unknown'

/**
 * Combines the conclusions of several parts. `not-linearizable` outranks `unknown`, which outranks success.
 */
export function worstConclusion(parts: readonly { readonly conclusion: Conclusion }[]): Conclusion {
  const has = (wanted: Conclusion) => parts.some(({ conclusion }) => conclusion === wanted)
  return has('not-linearizable') ? 'not-linearizable' : has('unknown') ? 'unknown' : 'linearizable'
}

/**
 * The result of a check. Its conclusion is `unknown` if a limit ended the search; `reason` names the limit.
 */
export interface Verdict {
  readonly conclusion: Conclusion
  readonly model: ModelName
  readonly operations: number
  /** The parts that were checked separately (each a key, or the whole history), in order. */
  readonly parts: readonly PartitionVerdict[]
}

/** Combines the verdicts of several independent histories. */
export const combineVerdicts = (model: ModelName, verdicts: readonly Verdict[]): Verdict => ({
  conclusion: worstConclusion(verdicts),
  model,
  operations: verdicts.reduce((sum, { operations }) => sum + operations, 0),
  parts: verdicts.flatMap(({ parts }) => parts),
})

/** The `reason` of a part of the history whose check was stopped, because another part had already failed. */
export const NOT_CHECKED_REASON = 'not checked, because another part is not linearizable'

export interface PartitionVerdict {
  /** The key whose operations form this part of the history, or `all` for the whole history. */
  readonly name: string
  readonly conclusion: Conclusion
  /** For `unknown`, the limit that was reached. For `not-linearizable`, an explanation. Otherwise null. */
  readonly reason: string | null
  readonly operations: readonly Operation[]
  /**
   * Operation ids in the longest valid order that was found. It has all ids if the history is linearizable.
   */
  readonly longestPrefix: readonly number[]
  /** A description of the state after `longestPrefix`. */
  readonly stateAfter: string
  /** The smallest failing sub-history that was found, or null if the history is linearizable. */
  readonly smallest: readonly Operation[] | null
  readonly configurationsVisited: number
}
