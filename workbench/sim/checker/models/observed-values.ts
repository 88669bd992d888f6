import { extractOperationFacts } from '../explain/facts.ts'
import type { HistoryOperation, KvInput, KvOutput } from '../operations.ts'

/**
 * A placeholder for any value that no answer in the history returns, either whole or as a prefix. It cannot
 * collide with a real value, because real values consist of bytes and this character is above 0xff.
 */
export const UNOBSERVED_VALUE_PLACEHOLDER = '\uffff'

/**
 * The values that the answers and conditions of a history mention, for each key. The search merges two states
 * if no answer can tell their values apart. Otherwise ten concurrent appends that are never read would create
 * 10! states.
 */
export class ObservedValues {
  /** The values of each key, sorted. So all values that begin with a given prefix are next to each other. */
  readonly #valuesByKey = new Map<string, readonly string[]>()

  constructor(operations: readonly HistoryOperation<KvInput, KvOutput>[]) {
    const observed = new Map<string, Set<string>>()
    const incrementedKeys = new Set<string>()
    for (const operation of operations) {
      const { input } = operation
      // An increment reveals something about the old value without returning it, so this key's values must
      // not be merged.
      if (input.f === 'increment') incrementedKeys.add(input.key)
      const { observations, ruledOut } = extractOperationFacts(operation)
      for (const { key, value } of [...observations, ...ruledOut, ...conditionsOf(input)]) {
        if (value === null) continue
        const values = observed.get(key) ?? new Set()
        observed.set(key, values.add(value))
      }
    }
    for (const { input } of operations)
      if ('key' in input && !incrementedKeys.has(input.key)) this.#valuesByKey.set(input.key, [])
    for (const [key, values] of observed)
      if (!incrementedKeys.has(key)) this.#valuesByKey.set(key, [...values].sort())
  }

  /**
   * Returns `value` if some value of this key in the history begins with it, and otherwise
   * `UNOBSERVED_VALUE_PLACEHOLDER`.
   */
  canonicalValue(key: string, value: string): string {
    const observed = this.#valuesByKey.get(key)
    if (observed === undefined) return value
    let low = 0
    let high = observed.length
    while (low < high) {
      const middle = (low + high) >>> 1
      if ((observed[middle] ?? '') < value) low = middle + 1
      else high = middle
    }
    return observed[low]?.startsWith(value) === true ? value : UNOBSERVED_VALUE_PLACEHOLDER
  }
}

function conditionsOf(input: KvInput): readonly { readonly key: string; readonly value: string | null }[] {
  if (input.f !== 'txn') return []
  return input.compares.flatMap(({ key, expect }) =>
    'value' in expect ? [{ key, value: expect.value }] : [],
  )
}
