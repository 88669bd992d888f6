import type { ModelName, Operation } from './operations.ts'

export type Conclusion = 'linearizable' | 'not-linearizable' | 'unknown'

/**
 * The conclusion on a whole: one violation outweighs everything else, and one doubt all parts without one.
 */
export function worstOf(parts: readonly { readonly conclusion: Conclusion }[]): Conclusion {
  const has = (wanted: Conclusion) => parts.some(({ conclusion }) => conclusion === wanted)
  return has('not-linearizable') ? 'not-linearizable' : has('unknown') ? 'unknown' : 'linearizable'
}

/** The result of a conclusion. It is `unknown` where a limit ended the search; `reason` names the limit. */
export interface Verdict {
  readonly conclusion: Conclusion
  readonly model: ModelName
  readonly operations: number
  /** The parts that were checked by themselves (a key, or the whole history), in order. */
  readonly parts: readonly PartVerdict[]
}

/** The verdict on several histories that have nothing in common. */
export const allOf = (model: ModelName, verdicts: readonly Verdict[]): Verdict => ({
  conclusion: worstOf(verdicts),
  model,
  operations: verdicts.reduce((sum, { operations }) => sum + operations, 0),
  parts: verdicts.flatMap(({ parts }) => parts),
})

/** The `reason` of a part that was left undecided, because another part had decided the whole verdict. */
export const NOT_CHECKED = 'not checked, because another part is not linearizable'

export interface PartVerdict {
  /** The key, or `all`. */
  readonly name: string
  readonly conclusion: Conclusion
  /**
   * The limit where the conclusion is `unknown`, the mistake in words where it is `not-linearizable`,
   * otherwise null.
   */
  readonly reason: string | null
  readonly operations: readonly Operation[]
  /**
   * Ids in an order that explains as many operations as possible: all of them, where the history is
   * linearizable.
   */
  readonly longestPrefix: readonly number[]
  /** The state after `longestPrefix`, in words. */
  readonly stateAfter: string
  /** The smallest history that was found which is not linearizable either; null where the history is. */
  readonly smallest: readonly Operation[] | null
  readonly configurationsVisited: number
}
